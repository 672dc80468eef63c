//! Tests legacy messages written by Kafka (tests/interop/java/src/OldMessages.java), and malformed
//! ones.

use crate::consumer::RecordSet;
use crate::consumer::records::AbortedTransactions;
use crate::types::TimestampType;
use bytes::Bytes;
use serde_json::Value;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_record::{Codec, compress};

type Row = (i64, i64, &'static str, Option<Vec<u8>>, Option<Vec<u8>>);

fn bytes(v: &Value) -> Option<Vec<u8>> {
    let hex = v.as_str()?;
    Some(
        (0..hex.len())
            .step_by(2)
            .map(|i| u8::from_str_radix(&hex[i..i + 2], 16).expect("hex digits"))
            .collect(),
    )
}
fn vectors() -> Vec<(String, Vec<u8>, Vec<Row>)> {
    let row = |r: &Value| {
        let kind = match r["type"].as_str() {
            Some("CreateTime") => "CreateTime",
            Some("LogAppendTime") => "LogAppendTime",
            _ => "NotAvailable",
        };
        (
            r["offset"].as_i64().expect("an offset"),
            r["timestamp"].as_i64().expect("a time"),
            kind,
            bytes(&r["key"]),
            bytes(&r["value"]),
        )
    };
    let line = |l: &str| {
        let v: Value = serde_json::from_str(l).expect("a JSON line");
        let rows = v["records"].as_array().expect("records").iter().map(row).collect();
        (v["what"].as_str().expect("a name").to_owned(), bytes(&v["hex"]).expect("bytes"), rows)
    };
    include_str!("../../../../../tests/vectors/old_messages.jsonl").lines().map(line).collect()
}
fn rows(sets: &[RecordSet]) -> Vec<Row> {
    let kind = |t| match t {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
        TimestampType::NotAvailable => "NotAvailable",
    };
    let all = sets.iter().flat_map(RecordSet::iter);
    all.map(|r| {
        (
            r.offset,
            r.timestamp,
            kind(r.timestamp_type),
            r.key.map(<[u8]>::to_vec),
            r.value.map(<[u8]>::to_vec),
        )
    })
    .collect()
}
fn read(set: Vec<u8>) -> Result<Vec<Row>, Code> {
    RecordSet::from_batches("t", 0, Bytes::from(set)).map(|sets| rows(&sets)).map_err(|e| e.code)
}

#[test]
fn legacy_messages_decode_as_in_kafka() {
    let all = vectors();
    assert!(all.len() > 30);
    for (what, set, expected) in all {
        assert_eq!(read(set), Ok(expected), "{what}");
    }
}

/// Whatever a broker sends: an end with an error, or records. The seed is in the message.
#[test]
fn corrupt_messages_end_in_an_error_or_in_records() {
    let seed = 7;
    let mut rng = Rng::seeded(seed);
    for (what, set, _) in vectors().into_iter().filter(|v| v.1.len() < 2000) {
        for _ in 0..200 {
            let mut harmed = set.clone();
            for _ in 0..=rng.below(3) {
                let at = rng.below(harmed.len() as u64) as usize;
                harmed[at] = rng.below(256) as u8;
            }
            harmed.truncate(harmed.len() - rng.below(20) as usize);
            // Without the sums, which would find most of it at once.
            let share = super::super::records::FetchedBatches {
                topic: "t".into(),
                partition: 0,
                offset: 0,
                records: harmed.into(),
                aborted: AbortedTransactions::default(),
                check_crcs: false,
                transactions: super::super::records::TransactionState::default(),
            };
            let _ = share.extent();
            let given = share.decode().sets;
            assert!(rows(&given).iter().all(|r| r.0 >= 0), "{what}, seed {seed}");
        }
    }
}

/// A message of format 1 with a right sum.
fn message(codec: Codec, offset: i64, value: Option<&[u8]>) -> Vec<u8> {
    let mut rest = vec![1, codec.bits()];
    rest.extend(5i64.to_be_bytes());
    rest.extend((-1i32).to_be_bytes());
    rest.extend(value.map_or(-1, |v| v.len() as i32).to_be_bytes());
    rest.extend(value.unwrap_or_default());
    let mut sum = flate2::Crc::new();
    sum.update(&rest);
    [
        &offset.to_be_bytes()[..],
        &(rest.len() as i32 + 4).to_be_bytes(),
        &sum.sum().to_be_bytes(),
        &rest,
    ]
    .concat()
}
fn wrapper(offset: i64, set: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    compress(Codec::Gzip, -1, set, &mut out).expect("a small set");
    message(Codec::Gzip, offset, Some(&out))
}

#[test]
fn inconsistent_wrappers_are_rejected() {
    let one = message(Codec::None, 0, Some(b"x"));
    assert_eq!(read(wrapper(9, &one)).map(|r| r[0].0), Ok(9));
    let (late, cut) = (message(Codec::None, 10, Some(b"x")), &one[..one.len() - 1]);
    let cases: [(&str, Vec<u8>); 6] = [
        ("its offset is below that of its last message", wrapper(9, &late)),
        ("no messages", wrapper(9, b"")),
        ("no value", message(Codec::Gzip, 9, None)),
        ("not compressed", message(Codec::Gzip, 9, Some(b"plain"))),
        ("a message that is cut off", wrapper(9, cut)),
        ("offsets that go back", wrapper(9, &[&late[..], &one[..]].concat())),
    ];
    for (what, set) in cases {
        assert_eq!(read(set), Err(Code::BAD_MSG), "{what}");
    }
    let mut deep = one;
    for _ in 0..4 {
        deep = wrapper(0, &deep);
        assert!(read(deep.clone()).is_ok_and(|r| r.len() == 1));
    }
    assert_eq!(read(wrapper(0, &deep)), Err(Code::BAD_MSG), "wrappers without end");
}
