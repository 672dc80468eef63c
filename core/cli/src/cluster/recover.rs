//! `wellhead cluster recover`.

use crate::args::recover::Recover;
use crate::fail::{Done, Failure};
use crate::output::Out;

pub fn run(_out: &mut Out, _args: Recover) -> Done {
    Err(Failure::told(1))
}
