//! The web console: an HTTP server that is an ordinary Kafka client with the signed-in user's
//! credentials, so the brokers enforce the ACLs. It is not a stable interface.
//!
//! | module | responsibility |
//! |---|---|
//! | `server` | the listener, static files, and a thread for each API request |
//! | `guard` | the Host, Origin and content type checks; security headers |
//! | `session` | sign-in, and each user's clients |
//! | `slots` | the limits on concurrent requests |
//! | `output`, `download` | response bodies with backpressure and cancellation |
//! | `csv` | the delimiters and escapes of CSV downloads |
//! | `polling` | long responses in short requests, with leases |
//! | `routes` | the route table |
//! | `request`, `offsets`, `failure` | what the handlers share |
//! | `api` | the views of metadata |
//! | `records` | searching, decoding and producing records |
//! | `sql` | the SQL editor and its downloads |
//!
//! The front end is in `ui/`. Its bundle is committed, so this crate builds without Node.

mod api;
mod csv;
mod download;
mod failure;
mod guard;
mod offsets;
mod options;
mod output;
mod polling;
mod records;
mod request;
mod routes;
mod server;
mod session;
mod slots;
mod sql;

pub use options::{Access, Options, Properties};
pub use server::Console;
