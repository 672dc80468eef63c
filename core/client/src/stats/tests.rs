//! Counters and windows; the JSON against the keys that librdkafka's STATISTICS.md documents.

use super::*;
use serde_json::Value;

#[test]
fn round_trips_are_those_since_the_last_look() {
    let c = Arc::new(BrokerCounters::default());
    for _ in 0..3 {
        c.track(c.sent(&[0, 3, 0, 1], 10)).answered(20);
    }
    c.track(c.sent(&[0, 1, 0, 1], 10)).failed();
    drop(c.track(c.sent(&[0, 1, 0, 1], 10)));
    let open = c.track(c.sent(&[0, 1, 0, 1], 10));
    let s = c.snapshot("a:1".into(), 0, true);
    assert_eq!((s.tx, s.tx_bytes, s.rx, s.rx_bytes), (6, 60, 3, 60));
    assert_eq!((s.tx_errors, s.timeouts, s.under_way), (1, 1, 1));
    assert_eq!(s.requests, [(1, 3), (3, 3)]);
    assert_eq!((s.round_trips.count, s.answers.count, s.tx_idle.is_some()), (3, 3, true));
    open.answered(20);
    let s = c.snapshot("a:1".into(), 0, true);
    assert_eq!((s.rx, s.round_trips.count, s.under_way), (4, 1, 0));
}

#[test]
fn a_wait_for_a_quota_is_reported_and_so_is_its_end() {
    let c = BrokerCounters::default();
    assert!(!c.throttled(0) && c.throttled(250) && c.throttled(250));
    assert!(c.throttled(0) && !c.throttled(0), "the end is reported once");
    assert!(!c.throttled(-5));
    let w = c.snapshot("a:1".into(), 0, false).throttled;
    assert_eq!((w.count, w.sum), (2, 500));
}

/// The paths of all keys; the names of brokers, topics and partitions are `*`.
fn paths(v: &Value, path: &str, out: &mut std::collections::BTreeSet<String>) {
    let Value::Object(map) = v else { return };
    for (key, inner) in map {
        let named = matches!(path, ".brokers" | ".topics")
            || path.ends_with(".partitions")
            || path.ends_with(".toppars");
        let here = format!("{path}.{}", if named { "*" } else { key });
        out.insert(here.clone());
        if key != "req" {
            paths(inner, &here, out);
        }
    }
}

#[test]
fn each_documented_key_is_there() {
    let broker = Arc::new(BrokerCounters::default());
    broker.track(broker.sent(&[0, 0], 100)).answered(50);
    let stats = Stats {
        client_id: "it's \"mine\"".into(),
        number: 7,
        brokers: vec![broker.snapshot("h:1".into(), 1, true)],
        partitions: vec![PartitionStats {
            high: 10,
            committed: 4,
            stored: 6,
            last_stable: 9,
            ..PartitionStats::new("t".into(), 0, 1)
        }],
        group: Some(GroupStats { state: "up", join_state: "steady", ..GroupStats::default() }),
        producer_id: Some(ProducerIdStats { id: 5, epoch: 0, age: Duration::ZERO, count: 1 }),
        fatal: Some(Error::code(wellhead_base::Code::GAPLESS_GUARANTEE)),
        read_committed: true,
        ..Stats::default()
    };

    let window = [
        "min",
        "max",
        "avg",
        "sum",
        "stddev",
        "p50",
        "p75",
        "p90",
        "p95",
        "p99",
        "p99_99",
        "outofrange",
        "hdrsize",
        "cnt",
    ];
    let documented = include_str!("documented.txt");

    for kind in ["producer", "consumer"] {
        let v: Value = serde_json::from_str(&stats.json(kind, 1_700_000_000_500)).expect("JSON");
        let mut there = std::collections::BTreeSet::new();
        paths(&v, "", &mut there);
        for key in documented.split_whitespace() {
            let windows =
                key.strip_suffix(".{}").map(|k| window.map(|w| format!("{k}.{w}")).to_vec());
            for key in windows.unwrap_or_else(|| vec![key.to_owned()]) {
                assert!(there.contains(&key), "{kind}: {key} is missing");
            }
        }

        assert_eq!(v["name"], format!("it's \"mine\"#{kind}-7"));
        let requested = &v["brokers"]["h:1/1"]["req"];
        assert_eq!(
            (&v["time"], &requested["Produce"], &requested["ApiVersion"]),
            (&Value::from(1_700_000_000), &Value::from(1), &Value::from(0))
        );
    }

    let v: Value = serde_json::from_str(&stats.json("consumer", 0)).expect("JSON");
    let p = &v["topics"]["t"]["partitions"]["0"];
    assert_eq!(
        (&p["consumer_lag"], &p["consumer_lag_stored"]),
        (&Value::from(5), &Value::from(3)),
        "behind what is decided"
    );
}
