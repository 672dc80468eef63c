//! What the session keeps for earlier releases.

mod client;

mod unrecorded;
