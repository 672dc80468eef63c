//! Tests of the whole log, on the real disk and on the simulated one.

mod basic;
mod compaction;
mod concurrent;
mod crash;
mod directory;
mod faults;
mod format;
mod regressions;
mod corrupt_files;
mod journal;
mod validation;
mod repair;
mod replica;
mod retention;
mod util;
