//! How a statement fails.

use crate::fail::Failure;
use wellhead::{Code, Error};

pub type Outcome<T = ()> = Result<T, Mistake>;

/// What a statement ended by: something that was written, which has a place, or something that
/// happened.
pub enum Mistake {
    Sql(Error),
    Other(Failure),
}
impl From<Error> for Mistake {
    fn from(e: Error) -> Mistake {
        if e.code == Code::INVALID_ARG { Mistake::Sql(e) } else { Mistake::Other(e.into()) }
    }
}
impl From<Failure> for Mistake {
    fn from(f: Failure) -> Mistake {
        Mistake::Other(f)
    }
}
