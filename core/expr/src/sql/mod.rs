//! SQL's rules for names, and positions in its text. The front end is `wellhead-sql`.

pub mod names;
mod position;

pub use position::Position;
