//! A streams program whose configuration has a `group.id`. It commits to its own group, and resumes
//! from the offsets that release 0.1.0 committed to the configured one.

use super::embedded::{WAIT, open};
use std::time::{Duration, Instant};
use wellhead::streams::array::{AsArray, Int64Type};
use wellhead::streams::build::{Builder, Source, count};
use wellhead::streams::ops::Functions;
use wellhead::streams::run::{App, Config};
use wellhead::{Admin, OFFSET_END, Producer, ProducerRecord, TopicPartition};

const APPLICATION: &str = "counts";
const NAMED: &str = "service";

/// Runs the program until it has counted so many, and stops it.
fn run(bootstrap: &str, group: Option<&str>, want: i64) {
    let b = Builder::new();
    let counts = b.stream(Source::text("in")).group_by(&["value"]).agg(&[count("n")]);
    let mut config = Config::new(APPLICATION, bootstrap);
    config.create_sources = true;
    config.client.extend(group.map(|g| ("group.id".to_owned(), g.to_owned())));
    config.client.push(("enable.auto.commit".to_owned(), "true".to_owned()));
    let app =
        App::start(&b.plan().expect("a plan"), Functions::default(), config).expect("it starts");
    app.wait_running(WAIT).expect("it runs");
    app.catch_up(WAIT).expect("it counts");
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        let table = app.table(counts.node(), WAIT).expect("the table");
        let n = table
            .column("n")
            .expect("its count")
            .as_primitive::<Int64Type>()
            .values()
            .iter()
            .sum::<i64>();
        if n == want {
            break;
        }
        assert!(Instant::now() < end, "{n}, not {want}");
        std::thread::sleep(Duration::from_millis(10));
    }
    app.stop(WAIT).expect("it stops");
}

fn produce(bootstrap: &str, records: usize) {
    let p = Producer::new([("bootstrap.servers", bootstrap)]).expect("a producer");
    for _ in 0..records {
        p.send(&ProducerRecord::to("in").value(b"ann")).expect("send");
    }
    assert_eq!(p.flush(WAIT), 0);
}

#[test]
fn an_application_resumes_from_its_legacy_group() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = open(dir.path());
    let bootstrap = broker.bootstrap_servers();
    produce(&bootstrap, 60);
    run(&bootstrap, None, 60);
    // As an earlier release left it: all offsets in the group that was named. The counted records
    // are gone by now.
    let admin = Admin::new([("bootstrap.servers", bootstrap.as_str())]).expect("an admin");
    let left = admin.list_group_offsets(APPLICATION, None, true, WAIT).expect("its offsets");
    assert!(left.iter().any(|o| o.topic.ends_with("-changelog")), "{left:?}");
    let moved = admin.alter_group_offsets(NAMED, &left, WAIT).expect("they are taken");
    assert!(moved.iter().all(|o| o.error.is_none()), "{moved:?}");
    admin.delete_groups(&[APPLICATION], WAIT).expect("an answer")[0].1.as_ref().expect("it goes");
    let partitions =
        admin.metadata(Some("in"), WAIT).expect("metadata").topics[0].partitions.len() as i32;
    let all: Vec<_> =
        (0..partitions).map(|p| TopicPartition::new("in", p).at(OFFSET_END)).collect();
    admin.delete_records(&all, WAIT).expect("they go");

    run(&bootstrap, Some(NAMED), 60);
    produce(&bootstrap, 1);
    run(&bootstrap, Some(NAMED), 61);
    // From its first commit on it is the application's group that counts.
    run(&bootstrap, None, 61);
    broker.close().expect("a clean stop");
}
