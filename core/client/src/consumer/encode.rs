//! Encodes a record set for another process, which decodes it with `RecordSet::from_batches`.

use super::records::RecordSet;
use crate::types::TimestampType;
use wellhead_base::{Code, Error, Result};
use wellhead_record::{BatchBuilder, BuilderOptions, TimestampType as Stamps};

/// The target batch size.
const PACKED_BATCH_BYTES: usize = 16 << 20;

impl RecordSet {
    /// These records as whole batches (magic 2), with their offsets, times and headers.
    pub fn to_batches(&self) -> Result<Vec<u8>> {
        let failed = |e: wellhead_record::BatchError| {
            Error::new(Code::FAIL, format!("cannot encode the records as a batch: {e}"))
        };

        let (mut out, mut batch): (_, Option<BatchBuilder>) = (Vec::new(), None);
        for r in self.iter() {
            // `LogAppendTime` is stored per batch, not per record.
            let appended = r.timestamp_type == TimestampType::LogAppendTime;
            let fits = |b: &BatchBuilder| {
                let o = b.options();
                b.size_estimate() < PACKED_BATCH_BYTES
                    && i32::try_from(r.offset - o.base_offset).is_ok()
                    && (!appended || o.log_append_time_ms == r.timestamp)
            };
            if let Some(mut full) = batch.take_if(|b| !fits(b)) {
                full.finish_into(&mut out).map_err(failed)?;
            }

            let batch = batch.get_or_insert_with(|| {
                BatchBuilder::new(BuilderOptions {
                    timestamp_type: if appended {
                        Stamps::LogAppendTime
                    } else {
                        Stamps::CreateTime
                    },
                    log_append_time_ms: r.timestamp,
                    leader_epoch: self.leader_epoch,
                    base_offset: r.offset,
                    ..BuilderOptions::default()
                })
            });

            let delta = (r.offset - batch.options().base_offset) as i32;
            let headers: Vec<_> = r.headers().map(|(k, v)| (k.as_bytes(), v)).collect();
            batch
                .append_at(delta, r.timestamp, r.key, r.value, headers.iter().copied())
                .map_err(failed)?;
        }

        if let Some(mut last) = batch {
            last.finish_into(&mut out).map_err(failed)?;
        }
        Ok(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn they_come_back_as_they_were() {
        let mut log = Vec::new();
        for (stamps, base) in [
            (Stamps::CreateTime, 5),
            (Stamps::LogAppendTime, 5_000_000_000),
            (Stamps::LogAppendTime, 5_000_000_100),
        ] {
            let mut b = BatchBuilder::new(BuilderOptions {
                timestamp_type: stamps,
                log_append_time_ms: base,
                leader_epoch: 7,
                base_offset: base,
                ..BuilderOptions::default()
            });

            // Compaction leaves gaps.
            for (delta, key, value) in [
                (0, Some(&b"k"[..]), None),
                (3, None, Some(&b"v"[..])),
                (9, Some(&b""[..]), Some(&b""[..])),
            ] {
                b.append_at(
                    delta,
                    100 + i64::from(delta),
                    key,
                    value,
                    [(&b"h"[..], Some(&b"1"[..])), (b"h", None)].into_iter(),
                )
                .expect("a record");
            }
            b.finish_into(&mut log).expect("a batch");
        }

        let read = |bytes: Vec<u8>| {
            RecordSet::from_batches("t", 3, Bytes::from(bytes)).expect("whole batches")
        };
        let response = |sets: &[RecordSet]| -> Vec<String> {
            let one = |s: &RecordSet| {
                let (topic, partition, epoch) = (s.topic.clone(), s.partition, s.leader_epoch);
                s.iter()
                    .map(|r| {
                        format!(
                            "{topic} {partition} {epoch} {r:?} {:?}",
                            r.headers().collect::<Vec<_>>()
                        )
                    })
                    .collect::<Vec<_>>()
            };
            sets.iter().flat_map(one).collect()
        };

        let sets = read(log);
        let again: Vec<_> =
            sets.iter().flat_map(|s| read(s.to_batches().expect("packed"))).collect();
        assert_eq!(response(&sets).len(), 9);
        assert_eq!(response(&again), response(&sets));

        let middle = sets[0].slice(1..2);
        assert_eq!(response(&read(middle.to_batches().expect("packed"))), response(&[middle]));
    }
}
