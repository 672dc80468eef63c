//! Tests of the whole log, on the real disk and on the simulated one.

mod basic;
mod case_folding;
mod compaction;
mod concurrent;
mod corrupt_files;
mod crash;
mod directory;
mod disk_full;
mod drive_flush;
mod erasure;
mod faults;
mod format;
mod journal;
mod key_index;
mod key_model;
mod moves;
mod regressions;
mod repair;
mod replica;
mod retention;
mod transactions;
mod util;
mod validation;
