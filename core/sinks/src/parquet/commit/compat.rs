//! Tells a path that release 0.3 has written from a newer one, and locates the log of each.

use super::{METADATA, ParquetTarget, latest_version, manifest_name};
use crate::parquet::file::Layout;
use crate::target::conflict;
use wellhead_base::{Error, Result};

impl ParquetTarget {
    pub(super) fn log_of(&self, layout: Layout) -> String {
        let (parent, name) = self.path.split_at(self.path.rfind('/').map_or(0, |at| at + 1));
        match layout {
            Layout::V1 => format!("{parent}{name}/{METADATA}"),
            Layout::V2 => format!("{parent}{METADATA}/{name}"),
        }
    }

    /// Both layouts begin by creating the same manifest, so only one of them can claim a new path.
    pub(super) fn find_layout(&mut self) -> Result<Layout> {
        let [inner, outer] = [Layout::V1, Layout::V2].map(|layout| self.log_of(layout));
        let mut latest = latest_version(&self.folder.list(&inner)?);
        if latest.is_none() {
            if latest_version(&self.folder.list(&outer)?).is_some() {
                return Err(Error::invalid_arg(format!(
                    "{inner} is missing: restore it, or delete the files and {outer} to write them \
                     again"
                )));
            }
            self.check_has_no_files(&inner)?;
            if self.layout == Layout::V1 {
                return Ok(Layout::V1);
            }
            self.folder.create(&manifest_name(&inner, 1), Vec::new())?;
            latest = latest_version(&self.folder.list(&inner)?);
        }
        match latest.ok_or_else(conflict)? {
            1 if self.folder.get(&manifest_name(&inner, 1))?.is_empty() => Ok(Layout::V2),
            _ => Ok(Layout::V1),
        }
    }
}
