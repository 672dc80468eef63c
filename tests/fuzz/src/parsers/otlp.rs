//! OTLP export requests. Each accepted item must be a bounded JSON object with an event time.

use wellhead_broker::otlp_rows;
use wellhead_registry::protobuf_wire::Writer;

const PATHS: [&str; 3] = ["/v1/logs", "/v1/traces", "/v1/metrics"];
const RECORD_BYTES: usize = 2_000;
const JSON_SEEDS: [&str; 3] = [
    r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":1.7e18,"later":[{}],
        "body":{"arrayValue":{"values":[{"bytesValue":"_w"},{"stringValue":"\ud83d"}]}}}]}]}]}"#,
    r#"{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"0aFF","kind":2,"status":null,
        "attributes":[{"key":"a","value":{"intValue":"-7"}}]}]}]}]}"#,
    r#"{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"histogram":{"dataPoints":[
        {"sum":"NaN","bucketCounts":["1",2],"explicitBounds":[0.5]}]}}]}]}]}"#,
];

pub fn otlp(data: &[u8]) {
    // A mutation rarely keeps the enclosing lengths valid, so the input is also tried as an item
    // and as a data point of each kind.
    let metrics = [5, 7, 9, 10, 11].map(|kind| request(&nest(&[kind, 1], data)));
    for body in [data.to_vec(), request(data)].iter().chain(&metrics) {
        for row in PATHS.iter().filter_map(|path| otlp_rows(path, body, RECORD_BYTES)).flatten() {
            assert!(row.len() <= RECORD_BYTES);
            let row: serde_json::Value = serde_json::from_slice(&row).expect("valid JSON");
            assert!(row["time"].is_i64(), "{row}");
        }
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let values = [&b"\x0a\x02hi"[..], b"\x10\x01", b"\x18\x07", b"\x3a\x01\xff"];
    let array = nest(&[5], &values.map(|value| nest(&[1], value)).concat());
    let attribute = [nest(&[1], b"service.name"), nest(&[2], &array)].concat();
    let nan = f64::NAN.to_le_bytes();
    let log = [nest(&[5, 6, 1], &attribute), nest(&[6], &attribute), nest(&[9], &[1; 16])].concat();
    let span = [nest(&[5], b"GET"), nest(&[11, 3], &attribute), nest(&[15, 2], b"no")].concat();
    let point = [nest(&[6], &[0xff; 16]), nest(&[7], &nan), nest(&[8, 7], &attribute)].concat();
    let mut seeds = [&log, &span, &nest(&[9, 1], &point)].map(|item| request(item)).to_vec();
    for (path, seed) in PATHS.iter().zip(&seeds) {
        assert_eq!(otlp_rows(path, seed, RECORD_BYTES).map(|rows| rows.len()), Some(1), "{path}");
    }
    seeds.push(nest(&[1], &[nest(&[1, 1], &attribute), nest(&[2, 2], b"")].concat()));
    seeds.extend([log, span, point, [&[0x21][..], &nan].concat(), nest(&[8, 2], b"\x01\x80\x01")]);
    seeds.extend(JSON_SEEDS.map(|seed| seed.as_bytes().to_vec()));
    for (path, seed) in PATHS.iter().zip(JSON_SEEDS) {
        let rows = otlp_rows(path, seed.as_bytes(), RECORD_BYTES);
        assert_eq!(rows.map(|rows| rows.len()), Some(1), "{path}");
    }
    seeds
}

fn request(item: &[u8]) -> Vec<u8> {
    nest(&[1, 2, 2], item)
}

/// Wraps the bytes in these fields, the first of which is outermost.
fn nest(fields: &[u32], bytes: &[u8]) -> Vec<u8> {
    fields.iter().rfold(bytes.to_vec(), |inner, field| {
        let mut outer = Writer::default();
        outer.bytes(*field, &inner);
        outer.0
    })
}
