//! Validates the acknowledgement batches of ShareFetch and ShareAcknowledge.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// A longer reason is truncated.
const REASON_BYTES_MAX: usize = 512;
/// More than a partition can have locks.
const RANGES_MAX: usize = 50_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap = 0,
    Accept = 1,
    Release = 2,
    Reject = 3,
    Renew = 4,
}

/// One request's acknowledgements for one partition, in offset order.
#[derive(Debug, Default)]
pub struct Acknowledgements {
    pub(super) ranges: Vec<Acknowledgement>,
    /// They name all records that the member holds.
    pub reclaim: bool,
}

/// The queue protocol's additions to an acknowledgement.
#[derive(Debug, Clone, Copy, Default)]
pub struct AcknowledgeFlags {
    /// A release of records that the application never received.
    pub unprocessed: bool,
    /// A release that counts like an expired lock.
    pub interrupted: bool,
    /// A renewal for a job that now runs alone.
    pub isolated: bool,
}

#[derive(Debug)]
pub(super) struct Acknowledgement {
    pub offsets: Range<i64>,
    pub kind: AcknowledgeType,
    pub reason: Option<Arc<str>>,
    pub flags: AcknowledgeFlags,
}

impl Acknowledgements {
    /// Adds a batch, which has one type for all offsets or one for each.
    pub fn push(
        &mut self,
        offsets: RangeInclusive<i64>,
        types: &[i8],
        reason: Option<&str>,
        flags: AcknowledgeFlags,
        is_renew_request: bool,
    ) -> Result<()> {
        let (first, last) = offsets.into_inner();
        let invalid = |problem: &str| {
            let message = format!("The acknowledgement of offsets {first} to {last} {problem}.");
            Err(Error::new(Code::INVALID_REQUEST, message))
        };

        if first < self.ranges.last().map_or(0, |a| a.offsets.end)
            || last < first
            || last == i64::MAX
        {
            return invalid("is out of range or out of order");
        }
        if types.len() != 1 && types.len() as i64 != last - first + 1 {
            return invalid("needs one type, or one per offset");
        }

        let reason = reason.map(|text| Arc::from(crate::clip(text, REASON_BYTES_MAX)));
        let mut start = first;
        for run in types.chunk_by(i8::eq) {
            let kind = match run[0] {
                _ if self.ranges.len() >= RANGES_MAX => return invalid("has too many ranges"),
                0 => AcknowledgeType::Gap,
                1 => AcknowledgeType::Accept,
                2 => AcknowledgeType::Release,
                3 => AcknowledgeType::Reject,
                4 if is_renew_request => AcknowledgeType::Renew,
                4 => return invalid("renews a lock without IsRenewAck"),
                _ => return invalid("has an unknown type"),
            };

            let end = if types.len() == 1 { last + 1 } else { start + run.len() as i64 };
            self.ranges.push(Acknowledgement {
                offsets: start..end,
                kind,
                reason: reason.clone(),
                flags,
            });
            start = end;
        }
        Ok(())
    }
}
