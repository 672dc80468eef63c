//! Buffered and streaming validation of produced batches, and rewriting of nonstandard ones.

use super::bounds::ANY;
use super::{Owned, build, read};
use crate::*;
use wellhead_base::limits::BUFFERED_VALIDATION_BYTES_MAX;

/// Records of this many bytes together, some larger than any buffer on the way.
fn large(codec: Codec, bytes: usize) -> Vec<u8> {
    let mut b = BatchBuilder::new(BuilderOptions { codec, ..BuilderOptions::default() });
    let (mut left, mut i) = (bytes, 0);
    while left > 0 {
        let len = left.min(if i % 3 == 0 { 300_000 } else { 50 + i % 900 });
        let headers: [(&[u8], Option<&[u8]>); 2] = [(b"h", Some(b"1")), (b"", None)];
        b.append(1000 + i as i64, Some(b"key"), Some(&vec![i as u8; len]), headers.into_iter())
            .unwrap();
        (left, i) = (left - len, i + 1);
    }
    b.finish().unwrap()
}

#[test]
fn a_batch_of_much_content_is_opened_in_pieces() {
    for codec in Codec::ALL {
        let batch = large(codec, BUFFERED_VALIDATION_BYTES_MAX + 100_000);
        let b = BatchRef::parse(&batch).unwrap();
        let sum = b.validate_produced(&ANY).unwrap();
        assert_eq!(sum.max_timestamp, 999 + i64::from(b.record_count()), "{codec:?}");
        assert!(
            sum.plain_bytes > BUFFERED_VALIDATION_BYTES_MAX as u64
                && !sum.needs_rewrite
                && sum.violations.is_empty(),
            "{codec:?}"
        );
        if codec == Codec::None {
            continue;
        }
        let small = ValidationRules { bytes_max: BUFFERED_VALIDATION_BYTES_MAX + 50_000, ..ANY };
        let opened = b.validate_produced(&small);
        assert!(
            matches!(opened, Err((BatchError::TooLarge { max }, None)) if max == small.bytes_max),
            "{codec:?}"
        );
        // One record more than there are, found at the end of the last piece.
        let mut more = batch.clone();
        let count = b.record_count() + 1;
        more[23..27].copy_from_slice(&(count - 1).to_be_bytes());
        more[57..61].copy_from_slice(&count.to_be_bytes());
        patch::set_crc(&mut more);
        let e = BatchRef::parse(&more).unwrap().validate_produced(&ANY).unwrap_err();
        assert_eq!(
            (e.0.code().bare_name(), e.1),
            ("INVALID_RECORD", Some(count as u32 - 1)),
            "{codec:?}"
        );
    }
}

#[test]
fn records_of_every_length_are_walked() {
    // Lengths around those where a varint grows, null and empty parts, times that go back, more
    // than 8,192 records.
    let lengths = [
        None,
        Some(0),
        Some(1),
        Some(63),
        Some(64),
        Some(120),
        Some(8_190),
        Some(8_191),
        Some(8_192),
        Some(9_000),
    ];

    let mut b = BatchBuilder::new(BuilderOptions::default());
    let pairs = lengths.iter().flat_map(|k| lengths.iter().map(move |v| (k, v))).cycle();
    for (i, (key, value)) in (0_i64..8_500).zip(pairs) {
        let part = |n: &Option<usize>| n.map(|n| vec![0x80; if i < 200 { n } else { n.min(3) }]);
        let headers: [(&[u8], Option<&[u8]>); 1] = [(b"h", None)];
        let time = 1_000_000 - i * (i % 7);
        b.append(
            time,
            part(key).as_deref(),
            part(value).as_deref(),
            headers.into_iter().take(usize::from(i % 50 == 0)),
        )
        .unwrap();
    }
    let batch = b.finish().unwrap();

    let b = BatchRef::parse(&batch).unwrap();
    let sum = b.validate_produced(&ValidationRules { keys_required: true, ..ANY }).unwrap();
    let keyless: Vec<u32> = read(&batch)
        .unwrap()
        .iter()
        .filter(|r| r.1.key.is_none())
        .map(|r| r.0 as u32)
        .take(100)
        .collect();
    assert_eq!(
        (
            sum.max_timestamp,
            sum.needs_rewrite,
            sum.violations.iter().map(|b| b.0).collect::<Vec<_>>()
        ),
        (1_000_000, false, keyless)
    );
}

#[test]
fn an_uncompressed_batch_is_summed_while_it_is_walked() {
    let batch = large(Codec::None, 1_000_000);
    let mut damaged = batch.clone();
    // A length within the first piece, and a value's byte in the last one.
    for at in [HEADER_LEN, batch.len() - 20] {
        damaged[at] ^= 0x10;
        let e = BatchRef::parse(&damaged).unwrap().validate_produced(&ANY).unwrap_err();
        assert!(matches!(e, (BatchError::BadCrc { .. }, None)), "byte {at}: {e:?}");
        damaged[at] ^= 0x10;
    }
    // Wrong records under a right checksum are the producer's.
    damaged[HEADER_LEN] ^= 0x10;
    patch::set_crc(&mut damaged);
    assert!(matches!(
        BatchRef::parse(&damaged).unwrap().validate_produced(&ANY),
        Err((BatchError::BadRecord(_), Some(0)))
    ));
}

#[test]
fn nonstandard_batches_are_rewritten() {
    let records = [Owned::value(b"a"), Owned::value(b"b"), Owned::value(b"c")];
    for codec in Codec::ALL {
        let plain = build(BuilderOptions::default(), &records);
        // Each record has 10 bytes: length, attributes, two deltas, null key, value with its
        // length, no headers; all deltas become 0.
        let mut body = plain[HEADER_LEN..].to_vec();
        let len = body.len() / 3;
        for i in 0..3 {
            assert_eq!(body[i * len + 3], i as u8 * 2, "the test's premise");
            body[i * len + 3] = 0;
            // Null is any length below 0.
            body[i * len + 4] = 5;
        }
        let mut packed = plain[..HEADER_LEN].to_vec();
        packed[22] = codec.bits() | 0x40;
        compress(codec, LEVEL_DEFAULT, &body, &mut packed).unwrap();
        let length = (packed.len() - LOG_OVERHEAD) as i32;
        packed[8..12].copy_from_slice(&length.to_be_bytes());
        patch::set_crc(&mut packed);
        let b = BatchRef::parse(&packed).unwrap();
        assert!(
            b.validate_produced(&ANY).unwrap().needs_rewrite && read(&packed).is_err(),
            "{codec:?}"
        );
        let new = b.rewritten(codec, LEVEL_DEFAULT, 1 << 20).unwrap();
        assert!(!BatchRef::parse(&new).unwrap().validate_produced(&ANY).unwrap().needs_rewrite);
        let want: Vec<_> =
            records.iter().cloned().enumerate().map(|(i, r)| (i as i64, r)).collect();
        assert_eq!(read(&new).unwrap(), want, "{codec:?}");
    }
}

#[test]
fn an_lz4_frame_without_its_end_is_refused() {
    // Our readers accept it and Java's do not.
    let good = build(
        BuilderOptions { codec: Codec::Lz4, ..BuilderOptions::default() },
        &[Owned::value(&vec![7; 200_000])],
    );
    BatchRef::parse(&good).unwrap().validate_produced(&ANY).unwrap();
    let mut cut = good[..good.len() - 4].to_vec();
    let length = (cut.len() - LOG_OVERHEAD) as i32;
    cut[8..12].copy_from_slice(&length.to_be_bytes());
    patch::set_crc(&mut cut);
    assert_eq!(
        BatchRef::parse(&cut).unwrap().validate_produced(&ANY),
        Err((BatchError::BadCompression("lz4"), None))
    );
}
