//! Queries read the records that tiered storage has moved to a bucket.

use crate::common::{Session, WAIT};
use std::time::{Duration, Instant};
use wellhead_client::admin::{NewTopic, OffsetSpec};
use wellhead_client::{ProducerRecord, TopicPartition};
use wellhead_query::cache::ScanCache;

#[test]
fn a_query_reads_a_topic_from_the_bucket() {
    let (bucket, cache) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let url = format!("file://{}", bucket.path().display());
    let properties = [
        ("wellhead.connection.bucket.url", &*url),
        ("wellhead.tier.connection", "bucket"),
        ("log.remote.storage.enable", "false"),
        ("wellhead.tier.interval.ms", "1"),
        ("log.retention.check.interval.ms", "20"),
    ];
    let mut s = Session::open().restart(&properties, |_| ());
    s.engine = s.engine.with_cache(Some(ScanCache::new(cache.path().join("cache"), 16 << 20)));
    let configs = [
        ("remote.storage.enable", "true"),
        ("local.retention.ms", "0"),
        ("wellhead.key.index", "true"),
    ];
    let configs = configs.iter().map(|&(name, value)| (name.into(), value.into())).collect();
    let topic =
        NewTopic { name: "t".into(), partitions: 1, replication: 1, configs, ..Default::default() };
    s.admin.create_topics(&[topic], WAIT, false).unwrap().remove(0).1.unwrap();
    s.is("CREATE STREAM t (k string KEY, n int) WITH (key_format = 'text')", &[]);
    for n in 0..2000 {
        let (key, value) = (format!("k{}", n % 1000), format!(r#"{{"n":{n}}}"#));
        s.producer.send(&ProducerRecord::text("t", &key, &value)).unwrap();
    }
    assert_eq!(s.producer.flush(WAIT), 0);

    let local_start = [(TopicPartition::new("t", 0), OffsetSpec::EarliestLocal)];
    let deadline = Instant::now() + WAIT;
    while s.admin.list_offsets(&local_start, false, WAIT).unwrap().remove(0).1.unwrap().offset
        < 2000
    {
        assert!(Instant::now() < deadline, "the records were not deleted locally");
        std::thread::sleep(Duration::from_millis(5));
    }
    s.is("SELECT n FROM t WHERE k = 'k7' ORDER BY n", &[r#"{"n":7}"#, r#"{"n":1007}"#]);
    for _ in 0..2 {
        s.is("SELECT count(*) AS c, sum(n) AS n FROM t", &[r#"{"c":2000,"n":1999000}"#]);
    }
}
