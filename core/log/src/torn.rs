//! Distinguishes a torn write from later corruption, for [`crate::recover`]. Read-only.

use crate::batch::{BatchHeader, CrcScan, crcs, has_magic};
use crate::error::LogError;
use crate::segment::Segment;
use std::io;
use std::sync::Arc;
use wellhead_base::env::DiskFile;
use wellhead_record::{BatchRef, HEADER_LEN, LOG_OVERHEAD};

const SECTOR: usize = 512;

/// Returns a reason if the invalid batch at `pos` was fully written, or None if it is torn.
pub(crate) fn damaged_not_torn(
    segments: &[Arc<Segment>],
    file: &dyn DiskFile,
    pos: u64,
    offset: i64,
) -> Result<Option<String>, LogError> {
    let segment = &segments[0];
    let mut rest = vec![0; (segment.size() - pos) as usize];
    let got = read_up_to(file, &mut rest, pos)
        .map_err(|e| LogError::io("reading", segment.log.path(), e))?;
    rest.truncate(got);

    let later = later_batch(&rest, offset);
    let mut hole_end = later.unwrap_or(rest.len());
    if later.is_none() {
        // Perhaps the next segment goes on.
        let mut goes_on = false;
        for s in &segments[1..] {
            let f = s.log.open()?;
            let mut scan = CrcScan::new(&*f, 0, s.size());
            goes_on |= matches!(scan.next(s.base), Ok(Some(_)));
        }
        if !goes_on {
            return Ok(None);
        }
        hole_end = rest.len();
        // The end of this file may never have been written at all: then there is no whole header,
        // or its batch is cut off.
        if BatchHeader::parse(&rest).is_none_or(|h| h.len > rest.len() as u64) {
            return Ok(None);
        }
    }

    // A sector that was never written reads as zeros. The one that the batch begins in may hold the
    // end of the batch before it, and then what is missing are the first bytes of this one: its
    // offset, which is known, and its length, which is not 0.
    let first = pos.next_multiple_of(SECTOR as u64);
    let head = &rest[..((first - pos) as usize).min(hole_end)];
    let zeros = |b: &[u8]| b.iter().all(|&b| b == 0);
    let known = offset.to_be_bytes();
    if !head.is_empty()
        && zeros(head)
        && (head.len() >= LOG_OVERHEAD || !zeros(&known[..head.len().min(8)]))
    {
        return Ok(None);
    }

    let mut at = (first - pos) as usize;
    while at < hole_end {
        // The last one may have the first bytes of the batch that follows, which are zeros anyhow:
        // those of its offset.
        let sector = &rest[at..(at + SECTOR).min(rest.len())];
        // A partial sector at the end of the file may be unwritten. A complete batch can also end
        // in a few zeros; they count as unwritten only if other bytes would satisfy the CRC.
        let torn = sector.len() == SECTOR
            || (later.is_none() && (sector.len() >= 4 || completes(&rest[..at], sector.len())));
        if zeros(sector) && torn {
            return Ok(None);
        }
        at += SECTOR;
    }

    Ok(Some("is damaged, and valid batches follow it".into()))
}

/// Whether some `missing` bytes (at most three) after `head` would satisfy the batch's CRC.
fn completes(head: &[u8], missing: usize) -> bool {
    let known = BatchHeader::parse(head)
        .is_some_and(|h| h.len == (head.len() + missing) as u64 && head.len() >= HEADER_LEN);
    if !known {
        return false;
    }
    let (crc, wanted) = crcs(head);
    crc32c_completes(crc, missing, wanted)
}

/// Whether some `missing` bytes (at most four) turn `crc` into `wanted`. Runs the CRC table
/// backwards, then compares the bits that the unknown bytes cannot affect.
fn crc32c_completes(crc: u32, missing: usize, wanted: u32) -> bool {
    const POLYNOMIAL: u32 = 0x82f6_3b78;
    let entry =
        |i: u32| (0..8).fold(i, |c, _| if c & 1 == 1 { c >> 1 ^ POLYNOMIAL } else { c >> 1 });
    let mut state = !wanted;
    for _ in 0..missing {
        let index = (0..256)
            .find(|i| entry(*i) >> 24 == state >> 24)
            .expect("each top byte stands in the table once");
        state = (state ^ entry(index)) << 8;
    }
    // The lower bits are the unknown bytes'.
    (!crc ^ state).checked_shr(8 * missing as u32).unwrap_or(0) == 0
}

/// Where a whole batch at or after `offset` begins in `bytes`, beyond the first one.
fn later_batch(bytes: &[u8], offset: i64) -> Option<usize> {
    (1..bytes.len().saturating_sub(HEADER_LEN)).find(|&at| {
        has_magic(&bytes[at..])
            && BatchHeader::parse(&bytes[at..]).is_some_and(|h| {
                h.base_offset >= offset && h.base_offset - offset <= i64::from(i32::MAX)
            })
            && BatchRef::parse(&bytes[at..]).is_ok_and(|b| b.verify_crc().is_ok())
    })
}

fn read_up_to(file: &dyn DiskFile, buf: &mut [u8], pos: u64) -> io::Result<usize> {
    let mut got = 0;
    while got < buf.len() {
        match file.read_at(&mut buf[got..], pos + got as u64) {
            Ok(0) => break,
            Ok(n) => got += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(got)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::env::Rng;
    use wellhead_record::crc32c;

    #[test]
    fn missing_bytes_are_found_where_there_are_some_and_nowhere_else() {
        let mut rng = Rng::seeded(1);
        for missing in 1..=4usize {
            let mut found = 0;
            for _ in 0..2_000 {
                let bytes: Vec<u8> = (0..20).map(|_| rng.next_u64() as u8).collect();
                let (head, wanted) = (crc32c(&bytes[..20 - missing]), crc32c(&bytes));
                assert!(crc32c_completes(head, missing, wanted));
                found += usize::from(crc32c_completes(head, missing, rng.next_u64() as u32));
            }
            // Of three bytes one CRC in 256 has some, of four every one.
            assert!(if missing == 4 { found == 2_000 } else { found < 40 }, "{missing}: {found}");
        }
    }
}
