//! Loads the partners of a join's row. A small key is loaded whole, and a hot one in parts.

use super::layout::{Partners, changelog_key};
use super::loader::decoded_bytes;
use super::pager::Pager;
use std::ops::RangeInclusive;
use wellhead_base::Result;

/// Follows every header. After a prefix, it marks the key as hot among the resident groups.
const LAST: [u8; 32] = [0xff; 32];

impl Pager {
    /// Adds their size to `bytes`, and stops once that exceeds a batch. It then returns the
    /// changelog key of the next partner.
    pub fn load_partners(
        &mut self,
        partners: &Partners,
        bytes: &mut usize,
    ) -> Result<Option<Vec<u8>>> {
        let (prefix, batch_bytes) = (&partners.prefix[..], self.tier.budget().batch_bytes());
        if self.is_resident(prefix) {
            return Ok(None);
        }
        let hot = [prefix, &LAST].concat();
        if !self.is_resident(&hot) {
            let (all, bytes_max) = (Vec::new()..=LAST.into(), *bytes + batch_bytes / 4);
            let is_whole = self.load_range(prefix, &all, bytes, bytes_max)?.is_none();
            self.resident.insert(if is_whole { prefix } else { &hot });
            if is_whole {
                return Ok(None);
            }
        }
        for range in &partners.ranges {
            if let Some(next) = self.load_range(prefix, range, bytes, batch_bytes.max(*bytes))? {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }

    fn load_range(
        &mut self,
        prefix: &[u8],
        range: &RangeInclusive<Vec<u8>>,
        bytes: &mut usize,
        bytes_max: usize,
    ) -> Result<Option<Vec<u8>>> {
        let mut next = None;
        self.tier.entries.scan(&[prefix, range.start()].concat(), &mut |at, value| {
            if at.strip_prefix(prefix).is_none_or(|header| *header > **range.end()) {
                return Ok(false);
            } else if *bytes > bytes_max {
                next = Some(changelog_key(at));
                return Ok(false);
            }
            let entry_bytes = decoded_bytes(at.len() + value.len());
            *bytes += entry_bytes;
            if self.resident.insert(at).1 {
                self.unmeasured_bytes += entry_bytes;
                self.operator.load(&changelog_key(at), value)?;
            }
            Ok(true)
        })?;
        Ok(next)
    }
}
