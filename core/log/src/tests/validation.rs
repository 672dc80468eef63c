//! Unusual client batches and corrupt stored ones. Accepted batches are readable; unreadable ones
//! are reported and skipped.

use super::util::*;
use crate::*;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_record::{Batches, BuilderOptions, Codec, HEADER_LEN, patch};

const DAY: i64 = 86_400_000;

/// Puts `value` into a batch's header and its checksum right.
fn with(mut batch: Vec<u8>, at: usize, value: &[u8]) -> Vec<u8> {
    batch[at..at + value.len()].copy_from_slice(value);
    patch::set_crc(&mut batch);
    batch
}
/// A batch whose producer left the greatest time at -1, as many did for years.
fn without_max(ts: i64, value: &str) -> Vec<u8> {
    with(
        batch_of(BuilderOptions::default(), ts, &[(None, Some(value))]),
        35,
        &(-1i64).to_be_bytes(),
    )
}
fn stored(p: &PartitionLog, offset: i64) -> (i64, i16) {
    let bytes = p.read(offset, 1, ReadUpTo::LogEnd, true).unwrap().to_bytes().unwrap();
    let b = Batches::new(&bytes).next().unwrap().unwrap();
    b.verify_crc().unwrap();
    (b.max_timestamp(), b.attributes())
}

#[test]
fn retention_counts_from_the_records_whatever_the_header_says() {
    let f = Fixture::real();
    let dir = f.open();
    let p = log(&dir, LogConfig { retention_ms: 8_000, ..LogConfig::default() });
    let at = |now_ms| AppendInfo { now_ms, ..info() };
    p.append(&mut without_max(NOW, "old"), at(NOW)).unwrap();
    p.append(&mut without_max(NOW + 6_000, "new"), at(NOW + 6_000)).unwrap();
    p.flush().unwrap();
    assert_eq!(p.retain(NOW + 10_000).unwrap().segments_deleted, 0);
    assert_eq!(values(&p), ["old", "new"]);
    assert_eq!(stored(&p, 1).0, NOW + 6_000);
    assert_eq!(p.offset_for_timestamp(NOW + 1).unwrap().unwrap().offset, 1);
    assert_eq!(p.retain(NOW + 14_001).unwrap().segments_deleted, 1);

    // Records without any time are as old as their segment's last write.
    let p = dir
        .partition("timeless", 0, ID, LogConfig { retention_ms: 8_000, ..LogConfig::default() })
        .unwrap();
    for now in [NOW, NOW + 6_000] {
        p.append(&mut batch_of(BuilderOptions::default(), -1, &[(None, Some("x"))]), at(now))
            .unwrap();
    }
    p.flush().unwrap();
    assert_eq!(p.retain(NOW + 10_000).unwrap().segments_deleted, 0);
    assert_eq!(p.retain(NOW + 14_001).unwrap().segments_deleted, 1);
}

#[test]
fn a_future_timestamp_blocks_retention_with_a_warning() {
    let f = Fixture::real();
    let dir = f.open();
    let p = log(
        &dir,
        LogConfig {
            retention_ms: 1_000,
            segment_bytes: 200,
            timestamp_after_max_ms: i64::MAX,
            ..LogConfig::default()
        },
    );
    for ts in [NOW, NOW + 365 * DAY, NOW, NOW] {
        p.append(
            &mut batch_of(BuilderOptions::default(), ts, &[(None, Some(&"x".repeat(100)))]),
            info(),
        )
        .unwrap();
    }
    p.flush().unwrap();
    assert_eq!(p.retain(NOW + 5_000).unwrap().segments_deleted, 1);
    assert_eq!(p.log_start_offset(), 1);
    assert!(!p.future_timestamp_warnings().is_first(1), "it was already reported");
    // The way out that it names.
    p.set_config(LogConfig { retention_bytes: 200, ..(*p.config()).clone() });
    assert!(p.retain(NOW + 5_000).unwrap().segments_deleted > 0);
}

#[test]
fn a_rewritten_batch_respects_the_size_limit() {
    let f = Fixture::real_manual();
    let dir = f.open();
    let text = "y".repeat(3_000);
    let p = log(
        &dir,
        LogConfig {
            max_message_bytes: 2_000,
            compression: Compression::Uncompressed,
            ..LogConfig::default()
        },
    );
    let e = p.append(&mut compressed(Codec::Gzip, &[&text]), info()).unwrap_err();
    assert_eq!(e.code, Code::MESSAGE_TOO_LARGE);
    assert!(
        e.message.contains("max.message.bytes is 2000") && e.message.contains("compression.type"),
        "{e}"
    );
    // Bytes that no codec makes smaller grow.
    let noise: String = (0..1_900u32)
        .map(|i| char::from(33 + (i.wrapping_mul(2_654_435_761) >> 16) as u8 % 90))
        .collect();
    let one = batch(&[&noise]);
    p.set_config(LogConfig {
        max_message_bytes: one.len() as u64,
        compression: Compression::Snappy,
        ..LogConfig::default()
    });
    let done = p.append(&mut one.clone(), info());
    assert!(done.is_ok() || done.unwrap_err().message.contains("after re-encoding"));
}

#[test]
fn a_corrupt_record_is_rejected_with_its_index() {
    let f = Fixture::real_manual();
    let dir = f.open();
    let p = log(&dir, LogConfig::default());
    let good = batch(&["a", "b", "c"]);
    // The second record's length.
    let at = HEADER_LEN + (good.len() - HEADER_LEN) / 3;
    let e = p.append(&mut with(good.clone(), at, &[good[at] + 2]), info()).unwrap_err();
    assert_eq!(e.code, Code::INVALID_RECORD);
    assert!(e.message.starts_with("record 1 of the batch cannot be read"), "{e}");
    // Marked as gzip but is not: the error code must not be retriable.
    let e = p.append(&mut with(good.clone(), 22, &[1]), info()).unwrap_err();
    assert_eq!(e.code, Code::INVALID_RECORD);
    assert_eq!(p.log_end_offset(), 0);
    // All offsets are 0 and the delete horizon flag is set: accepted and corrected.
    let mut odd = with(good.clone(), 22, &[0x40]);
    for i in 0..3 {
        odd[HEADER_LEN + (good.len() - HEADER_LEN) / 3 * i + 3] = 0;
    }
    patch::set_crc(&mut odd);
    p.append(&mut odd, info()).unwrap();
    p.flush().unwrap();
    assert_eq!(scan(&p).iter().map(|r| r.0).collect::<Vec<_>>(), [0, 1, 2]);
    assert_eq!(stored(&p, 0), (NOW + 2, 0));
}

/// Five one-record batches in a closed segment, and some after it, with undetected damage: `spoil`
/// changes the segment's bytes, given each batch's position.
fn found(
    config: &LogConfig,
    spoil: impl Fn(&mut [u8], &[usize]),
) -> (Fixture, LogDir, Arc<PartitionLog>) {
    let f = Fixture::real();
    let one = |i: i64| {
        batch_of(BuilderOptions::default(), NOW + i, &[(Some("k"), Some(&format!("value {i}")))])
    };
    let config = LogConfig { segment_bytes: one(0).len() as u64 * 5, ..config.clone() };
    let dir = f.open();
    let p = log(&dir, config.clone());
    for i in 0..7 {
        p.append(&mut one(i), info()).unwrap();
    }
    p.flush().unwrap();
    drop(p);
    dir.close().unwrap();
    drop(dir);
    let path = f.file("00000000000000000000.log");
    let mut bytes = std::fs::read(&path).unwrap();
    let begins: Vec<usize> = (0..5).map(|i| i * one(0).len()).collect();
    spoil(&mut bytes, &begins);
    std::fs::write(&path, bytes).unwrap();
    let dir = f.open();
    let p = log(&dir, config);
    (f, dir, p)
}
/// A bit of the third batch's value.
fn flip(bytes: &mut [u8], begins: &[usize]) {
    bytes[begins[3] - 3] ^= 1;
}

#[test]
fn a_bit_that_flipped_on_the_disk_is_not_served() {
    let (_f, _dir, p) = found(&LogConfig::default(), flip);
    for _ in 0..2 {
        // One read returns the batches before the damage, the next reports it, then the rest
        // follows.
        let before = p.read(0, 1 << 20, ReadUpTo::HighWatermark, true).unwrap();
        let bytes = before.to_bytes().unwrap();
        assert_eq!(
            Batches::new(&bytes).map(|b| b.unwrap().last_offset()).collect::<Vec<_>>(),
            [0, 1]
        );
        let e = p.read(2, 1 << 20, ReadUpTo::HighWatermark, true).unwrap_err();
        let text = e.to_string();
        assert!(
            text.contains("t-0/")
                && text.contains("offset 2 cannot be read")
                && text.contains("the next batch starts at offset 3"),
            "{text}"
        );
        assert_eq!(scan_from(&p, 3, 1 << 20).len(), 4);
    }
    // A lookup by time does not skip the damaged batch, but finds the records around it.
    let e = p.offset_for_timestamp(NOW + 2).unwrap_err().to_string();
    assert!(e.contains("offset 2 cannot be read"), "{e}");
    assert_eq!(p.offset_for_timestamp(NOW + 3).unwrap().unwrap().offset, 3);
    assert_eq!(p.offset_for_timestamp(NOW + 1).unwrap().unwrap().offset, 1);
}

#[test]
fn unreadable_data_does_not_stop_retention_or_compaction() {
    let wreck = |bytes: &mut [u8], begins: &[usize]| bytes[begins[2]..begins[2] + 20].fill(0xff);
    let (_f, _dir, p) = found(&LogConfig { retention_ms: 1_000, ..LogConfig::default() }, wreck);
    p.retain(NOW + 500).unwrap();
    assert_eq!(p.log_start_offset(), 0);
    p.retain(NOW + 10_000).unwrap();
    assert_eq!(p.log_start_offset(), 7);

    let compact = LogConfig {
        cleanup: CleanupPolicy { delete: false, compact: true },
        min_cleanable_dirty_ratio: 0.0,
        ..LogConfig::default()
    };
    let (_f, _dir, p) = found(&compact, flip);
    let done = p.compact(NOW).unwrap();
    // Of five records with one key, the last and the unreadable one remain.
    assert!(done.ran && done.records_removed == 3, "{done:?}");
    assert!(p.read(2, 1 << 20, ReadUpTo::HighWatermark, true).is_err());
    assert_eq!(scan_from(&p, 3, 1 << 20).iter().map(|r| r.0).collect::<Vec<_>>(), [4, 5, 6]);
    assert!(!p.compact(NOW).unwrap().ran, "not again and again");

    let (_f, _dir, p) = found(&compact, wreck);
    assert!(p.compact(NOW).is_ok());
    assert_eq!(scan_from(&p, 5, 1 << 20).len(), 2);
}

#[test]
fn records_without_a_key_are_counted_when_compaction_takes_them() {
    let f = Fixture::real();
    let dir = f.open();
    let p = log(&dir, LogConfig { segment_bytes: 400, ..LogConfig::default() });
    for i in 0..20 {
        p.append(
            &mut batch_of(
                BuilderOptions::default(),
                NOW,
                &[(None, Some(&"x".repeat(50))), (Some(&i.to_string()), Some("v"))],
            ),
            info(),
        )
        .unwrap();
    }
    p.flush().unwrap();
    let compact = CleanupPolicy { delete: false, compact: true };
    p.set_config(LogConfig {
        segment_bytes: 400,
        cleanup: compact,
        min_cleanable_dirty_ratio: 0.0,
        ..LogConfig::default()
    });
    let done = p.compact(NOW).unwrap();
    assert!(done.keyless_removed > 10 && done.keyless_removed == done.records_removed, "{done:?}");
}
