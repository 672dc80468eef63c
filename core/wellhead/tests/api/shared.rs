//! Shared directories within one process. Python's `test_sharing.py` has several.

use std::path::Path;
use std::time::Duration;
use wellhead::{Broker, Code, Producer, ProducerRecord, Result, SharedBroker};

const LONG: Duration = Duration::from_secs(60);

fn producer(address: &str) -> Producer {
    Producer::new([("bootstrap.servers", address)]).unwrap()
}

/// Returns the record's offset.
fn append(producer: &Producer) -> Result<i64> {
    producer.send(&ProducerRecord::to("t").partition(0).value(b"v").token(0))?;
    assert_eq!(producer.flush(LONG), 0);
    let report = producer.poll_reports(1, LONG).remove(0);
    report.error.map_or(Ok(report.base_offset), Err)
}

#[test]
fn the_last_handle_or_client_closes_the_directory() {
    let dir = tempfile::tempdir().unwrap();
    let exclusive = Broker::open(dir.path(), &[]).unwrap();
    let shared = SharedBroker::open(dir.path(), &[]).unwrap();
    let client = producer(&format!("embedded://{}", dir.path().display()));
    assert_eq!(append(&client).unwrap(), 0);
    exclusive.close().unwrap();
    shared.close().unwrap();
    assert_eq!(append(&client).unwrap(), 1);
    let e = Broker::open(dir.path(), &[]).unwrap_err();
    assert!(e.code == Code::CONFLICT && e.message().contains("(this one)"), "{e}");
    client.close(LONG);
    assert!(dir.path().join(".kafka_cleanshutdown").exists());
    Broker::open(dir.path(), &[]).unwrap();
}

#[test]
fn a_removed_directory_acknowledges_nothing_and_reopens_empty() {
    let removals: [fn(&Path); 3] = [
        |dir| std::fs::remove_dir_all(dir).unwrap(),
        |dir| std::fs::rename(dir, dir.with_extension("old")).unwrap(),
        // `rm -r DIR/*` spares the lock file.
        |dir| {
            let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
            for path in entries.filter(|path| !path.ends_with(".lock")) {
                std::fs::remove_dir_all(&path).or_else(|_| std::fs::remove_file(&path)).unwrap();
            }
        },
    ];
    for (remove, durability) in removals.iter().flat_map(|r| [(r, "fsync"), (r, "page-cache")]) {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("data");
        let old = Broker::start(&dir, [("wellhead.durability", durability)]).unwrap();
        let address = old.bootstrap_servers();
        assert_eq!(append(&producer(&address)).unwrap(), 0);
        remove(&dir);
        // The interval between the checks of unsynced writes.
        std::thread::sleep(Duration::from_millis(1));
        let once = [("enable.idempotence", "false"), ("retries", "0")];
        let client = Producer::new(once.into_iter().chain([("bootstrap.servers", &*address)]));
        assert_eq!(append(&client.unwrap()).unwrap_err().code, Code::KAFKA_STORAGE_ERROR);
        let _new = Broker::open(&dir, &[]).unwrap();
        assert_eq!(append(&producer(&address)).unwrap(), 0);
    }
}
