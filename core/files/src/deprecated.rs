//! The names of release 0.2.0, as aliases.

use crate::{FileSet, Finding, HivePartitioning, ParquetInfo, Reader, UnreadableRows};
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

// Unlike a type alias, a re-export keeps `use Enum::*` working.
#[doc(hidden)]
pub use crate::{Compression as Packing, DeclaredType as As};

#[deprecated(since = "0.3.0", note = "use `ParquetInfo`")]
pub type About = ParquetInfo;
#[deprecated(since = "0.3.0", note = "use `HivePartitioning`")]
pub type Folders = HivePartitioning;
#[deprecated(since = "0.3.0", note = "use `Finding`")]
pub type Found = Finding;
#[deprecated(since = "0.3.0", note = "use `FileSet`")]
pub type Together = FileSet;
#[deprecated(since = "0.3.0", note = "use `UnreadableRows`")]
pub type Told = UnreadableRows;

#[deprecated(since = "0.3.0", note = "use `parquet_info`")]
pub fn about(path: &Path) -> wellhead_base::Result<ParquetInfo> {
    crate::parquet_info(path)
}

#[deprecated(since = "0.3.0", note = "use `strip_bom`")]
pub fn unmarked(from: Box<dyn BufRead>) -> io::Result<Box<dyn BufRead>> {
    crate::strip_bom(from)
}

impl Reader {
    #[deprecated(since = "0.3.0", note = "use `findings`")]
    pub fn understood(&self) -> &[Finding] {
        self.findings()
    }
}

impl FileSet {
    #[deprecated(since = "0.3.0", note = "use `findings`")]
    pub fn understood(&self) -> &[(PathBuf, Finding)] {
        self.findings()
    }
}
