//! `replica.incomplete`, the file in a replica's folder that records damage which the log itself
//! no longer shows. It holds the first offset that is missing, or nothing when the log's end is
//! unknown.

use crate::error::LogError;
use crate::files::{read_derived, remove_if_exists, replace};
use std::path::Path;
use wellhead_base::env::Disk;

const NAME: &str = "replica.incomplete";

pub(crate) fn write(disk: &dyn Disk, folder: &Path, from: Option<i64>) -> Result<(), LogError> {
    let text = from.map_or_default(|offset| offset.to_string());
    replace(disk, &folder.join(NAME), text.as_bytes(), true)
}

/// The first offset that is missing, if any; an error when the log's end is unknown.
pub(crate) fn read(disk: &dyn Disk, folder: &Path) -> Result<Option<i64>, LogError> {
    let Some(text) = read_derived(disk, &folder.join(NAME), 64)? else { return Ok(None) };
    String::from_utf8_lossy(&text).parse().map(Some).map_err(|_| {
        let what = format!(
            "its newest records may have been lost with a damaged commit journal (to use it as it \
             is, remove its file {NAME})"
        );
        LogError::corrupt(folder, what)
    })
}

pub(crate) fn remove(disk: &dyn Disk, folder: &Path) -> Result<(), LogError> {
    remove_if_exists(disk, &folder.join(NAME))
}
