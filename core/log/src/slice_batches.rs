//! Lists the batches of a read by their headers, for readers that send only some of them.

use crate::batch::{HeaderScan, ScanError};
use crate::error::LogError;
use crate::read::{FileRange, ReadSlice};
use std::ops::Range;
use std::path::Path;

/// Where a batch is stored.
#[derive(Debug, Clone)]
pub struct BatchLocation {
    pub offsets: Range<i64>,
    pub bytes: FileRange,
    pub crc: u32,
    /// False for control batches, empty batches, and those of [`ReadSlice::aborted`].
    pub is_deliverable: bool,
}

impl ReadSlice {
    /// Reads the headers lazily. The caller must stop at the first error, which names `log_path`.
    pub fn batches(
        &self,
        log_path: &Path,
    ) -> impl Iterator<Item = Result<BatchLocation, LogError>> {
        let mut aborted = self.aborted.clone();
        let headers = self.parts.iter().flat_map(|part| {
            let mut scan = HeaderScan::new(&*part.file, part.position, part.position + part.len, 0);
            std::iter::from_fn(move || {
                let next = scan.next().transpose()?;
                Some((part, next.map(|(position, header)| (position, header, scan.crc(position)))))
            })
        });
        headers.map(move |(part, header)| {
            let (position, header, crc) = header.map_err(|error| match error {
                ScanError::Io(e) => LogError::io("reading a batch of", log_path, e),
                ScanError::Corrupt(at) => {
                    LogError::corrupt(log_path, format!("invalid batch header at position {at}"))
                }
            })?;
            let covers = |&(producer_id, first_offset): &(i64, i64)| {
                producer_id == header.producer_id && first_offset <= header.base_offset
            };
            if header.is_marker() {
                aborted.retain(|transaction| !covers(transaction));
            }
            let is_aborted = header.is_transactional() && aborted.iter().any(covers);
            Ok(BatchLocation {
                offsets: header.base_offset..header.next_offset(),
                bytes: FileRange { file: part.file.clone(), position, len: header.len },
                crc,
                is_deliverable: !header.is_control() && header.record_count > 0 && !is_aborted,
            })
        })
    }
}
