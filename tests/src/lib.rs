//! Runs the Rust examples of the manual as doc tests. The other tests of this crate are in
//! `tidy.rs`, `it/` and `hostile/`.

#[cfg(doctest)]
#[doc = include_str!("../../docs/tutorial.md")]
mod tutorial {}

#[cfg(doctest)]
#[doc = include_str!("../../docs/guides/rust.md")]
mod rust_guide {}
