//! Keeps a line that exceeds a size limit from blocking a follower.

use std::collections::BTreeSet;
use std::time::Duration;
use wellhead::{Code, Error, Producer};

/// The sizes of the lines that were rejected as too large, which the next attempt skips. Reading
/// the topic's limit instead would need another ACL, and would not account for compression.
#[derive(Default)]
pub struct OversizedLines(BTreeSet<u64>);

impl OversizedLines {
    pub fn size_of(path: &str, line: &[u8]) -> u64 {
        (path.len() + line.len()) as u64
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// With compression, a longer line may still fit.
    pub fn contains(&self, size: u64, is_compressed: bool) -> bool {
        if is_compressed { self.0.contains(&size) } else { self.0.range(..=size).next().is_some() }
    }

    /// A record's token is its size, or zero for a position.
    pub fn observe(&mut self, error: Option<&Error>, tokens: &[u64]) {
        if let (Some(error), &[size]) = (error, tokens)
            && size > 0
            && matches!(error.code, Code::MSG_SIZE_TOO_LARGE | Code::RECORD_LIST_TOO_LARGE)
        {
            self.0.insert(size);
        }
    }

    /// The commit reports every other failure.
    pub fn drain_reports(&mut self, producer: &Producer) {
        while let reports @ [_, ..] = &producer.poll_reports(1024, Duration::ZERO)[..] {
            reports.iter().for_each(|report| self.observe(report.error.as_ref(), &report.tokens));
        }
    }
}
