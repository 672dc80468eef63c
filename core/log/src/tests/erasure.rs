//! Erasure of a key: what reads withhold, what leaves the files, and what stays as it was.

use super::key_index::read_pages;
use super::util::*;
use crate::sim::SimDisk;
use crate::*;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_record::layout::ATTR_ERASURE;
use wellhead_record::partitioner::Partitioner;
use wellhead_record::patch::add_attributes;
use wellhead_record::{BatchBuilder, BuilderOptions, Codec, ERASURE_HEADER};

type Failure = Box<dyn std::error::Error>;

fn fixture() -> (SimDisk, Fixture) {
    let (disk, commit) = (SimDisk::new(), CommitMode::Manual);
    let options = LogDirOptions { commit, ..LogDirOptions::default() };
    (disk.clone(), Fixture::on(disk.disk(), "/data".into(), options, None))
}

fn store(segment_bytes: u64) -> LogConfig {
    let key_placement = Some(KeyPlacement { partitioner: Partitioner::Consistent, partitions: 1 });
    LogConfig { key_index: true, key_placement, segment_bytes, ..LogConfig::default() }
}

fn marker(key: &str) -> Vec<u8> {
    let (mut batch, header) = (BatchBuilder::new(BuilderOptions::default()), ERASURE_HEADER);
    batch.append(NOW, Some(key.as_bytes()), None, [(header.as_bytes(), None)].into_iter()).unwrap();
    batch.finish().unwrap()
}

fn events(records: &[(&str, &str)]) -> Vec<u8> {
    let records: Vec<_> = records.iter().map(|(key, value)| (Some(*key), Some(*value))).collect();
    batch_of(BuilderOptions::default(), NOW, &records)
}

fn append_if(
    log: &PartitionLog,
    key: &str,
    mut batch: Vec<u8>,
    expected: Expected,
) -> Result<AppendIfOutcome, AppendError> {
    let condition = AppendCondition { key: key.as_bytes(), expected, max_examined_bytes: u64::MAX };
    log.append_if(&mut batch, info(), condition)
}

fn erase(log: &PartitionLog, key: &str) -> Result<(), Failure> {
    append_if(log, key, marker(key), Expected::Erase).map_err(|e| e.message)?;
    Ok(log.flush()?)
}

fn remove_erased(log: &PartitionLog) -> Result<(), LogError> {
    let removed = log.remove_erased(log.seal_erased(NOW)?, NOW)?;
    assert!(removed.is_some() && !log.has_pending_erasures());
    Ok(())
}

fn read(log: &PartitionLog, key: &str, last: Option<usize>) -> (Vec<i64>, KeyVersion) {
    let (key, offsets) = (key.as_bytes(), 0..i64::MAX);
    let read = KeyRead { key, offsets, last, max_bytes: 1, max_examined_bytes: u64::MAX };
    let (events, version) = read_pages(log, read).unwrap();
    (events.iter().map(|event| event.offset).collect(), version)
}

/// The names of the files that have this text.
fn files_with(disk: &SimDisk, text: &str) -> Vec<String> {
    let has_text = |bytes: Vec<u8>| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    let files = disk.files().into_iter().filter(|path| disk.content(path).is_some_and(has_text));
    files.map(|path| path.file_name().unwrap().to_string_lossy().into_owned()).collect()
}

/// Commits the records together with another partition's, which takes the journal.
fn journal(dir: &LogDir, log: &PartitionLog, records: &[(&str, &str)]) -> Result<(), Failure> {
    let other = dir.partition("other", 0, ID, LogConfig::default())?;
    other.append(&mut batch(&["x"]), info()).map_err(|e| e.message)?;
    log.append(&mut events(records), info()).map_err(|e| e.message)?;
    Ok(log.flush()?)
}

#[test]
fn reads_withhold_a_key_at_once_and_the_same_after_its_bytes_have_left() {
    let (disk, f) = fixture();
    let dir = f.open();
    let log = log(&dir, store(300));
    for _ in 0..3 {
        journal(&dir, &log, &[("ann", "secret"), ("bob", "kept"), ("ann", "secret")]).unwrap();
    }
    let zstd = BuilderOptions { codec: Codec::Zstd, ..BuilderOptions::default() };
    let records = [(Some("bob"), Some("kept")), (Some("ann"), Some("secret"))];
    log.append(&mut batch_of(zstd, NOW, &records), info()).unwrap();
    log.flush().unwrap();
    let [ann, bob] = ["ann", "bob"].map(|key| read(&log, key, None).1);
    assert!(files_with(&disk, "secret").contains(&"wellhead-journal-0".to_owned()));

    erase(&log, "ann").unwrap();
    for is_removed in [false, true] {
        assert_eq!(files_with(&disk, "secret").is_empty(), is_removed);
        let fetched: Vec<_> = scan(&log).into_iter().map(|(at, _, value)| (at, value)).collect();
        let kept = [1, 4, 7, 9].map(|offset| (offset, Some("kept".to_owned())));
        assert_eq!(fetched, [&kept[..], &[(11, None)]].concat());
        assert_eq!((read(&log, "ann", None).0, read(&log, "ann", Some(5)).0), (vec![], vec![]));
        assert_eq!(read(&log, "bob", None).0, [1, 4, 7, 9]);

        // The batch before bob's version is one that the erasure rewrites.
        assert_eq!(log.check_version(bob).unwrap(), None);
        let late = append_if(&log, "ann", events(&[("ann", "x")]), Expected::Version(ann));
        assert_eq!(late.unwrap(), AppendIfOutcome::Conflict { offset: 11 });
        remove_erased(&log).unwrap();
    }

    let new = || append_if(&log, "ann", events(&[("ann", "new")]), Expected::NewFrom(0)).unwrap();
    assert!(matches!(new(), AppendIfOutcome::Appended(..)));
    log.flush().unwrap();
    assert_eq!(new(), AppendIfOutcome::Conflict { offset: 12 });
    assert_eq!(read(&log, "ann", None).0, [12]);
}

#[test]
fn the_journal_forgets_the_events_of_a_replica_that_will_miss_their_marker() {
    let discards: [fn(&PartitionLog); 2] =
        [|log| log.delete().unwrap(), |log| log.truncate_to(0).unwrap()];
    for discard in discards {
        let (disk, f) = fixture();
        let dir = f.open();
        let log = log(&dir, store(1 << 20));
        journal(&dir, &log, &[("ann", "secret")]).unwrap();
        let is_journaled = || files_with(&disk, "secret").contains(&"wellhead-journal-0".into());

        dir.wipe_discarded_events().unwrap();
        assert!(is_journaled(), "the log still has the event");
        discard(&log);
        assert!(is_journaled());
        dir.wipe_discarded_events().unwrap();
        assert!(!is_journaled());
    }
}

#[test]
fn a_marker_from_the_journal_is_pending_in_a_folder_that_was_put_back() {
    let (disk, f) = fixture();
    let dir = f.open();
    let (first, other) =
        (log(&dir, store(1 << 20)), dir.partition("other", 0, ID, LogConfig::default()));
    journal(&dir, &first, &[("ann", "secret")]).unwrap();
    other.unwrap().append(&mut events(&[("bob", "x")]), info()).unwrap();
    erase(&first, "ann").unwrap();
    let file = first.path().join("wellhead-erasures");
    disk.kill();
    drop((first, dir));
    disk.damage(&file, |bytes| *bytes = b"settled\n".to_vec());

    let dir = f.open();
    let log = log(&dir, store(1 << 20));
    assert_eq!(read(&log, "ann", None).0, []);
    remove_erased(&log).unwrap();
    assert_eq!(files_with(&disk, "secret"), Vec::<String>::new());
}

#[test]
fn only_an_erasure_writes_a_marker() {
    let (_, f) = fixture();
    let dir = f.open();
    let log = log(&dir, store(1 << 20));
    let mut flagged = marker("ann");
    add_attributes(&mut flagged, ATTR_ERASURE);
    for mut forged in [marker("ann"), flagged] {
        assert_eq!(log.append(&mut forged, info()).unwrap_err().code, Code::INVALID_RECORD);
    }
    let with_value = append_if(&log, "ann", events(&[("ann", "x")]), Expected::Erase);
    assert_eq!(with_value.unwrap_err().code, Code::INVALID_RECORD);
    assert_eq!(log.log_end_offset(), 0);
}

#[test]
fn the_attribute_alone_erases_nothing() {
    let (_, f) = fixture();
    let dir = f.open();
    let log = log(&dir, store(1 << 20));
    // The second origin stores the attribute, as release 0.4 did for a producer.
    for origin in [AppendOrigin::Client, AppendOrigin::Coordinator] {
        let mut flagged = events(&[("ann", "kept")]);
        add_attributes(&mut flagged, ATTR_ERASURE);
        log.append(&mut flagged, AppendInfo { origin, ..info() }).unwrap();
        log.flush().unwrap();
        assert!(origin != AppendOrigin::Client || !log.has_pending_erasures());
    }
    assert_eq!(read(&log, "ann", None).0, [0, 1]);
    remove_erased(&log).unwrap();
    assert_eq!(read(&log, "ann", None).0, [0, 1]);
}

#[test]
fn a_marker_erases_nothing_until_it_is_committed() {
    let (disk, f) = fixture();
    let dir = f.open();
    let log = log(&dir, store(1 << 20));
    journal(&dir, &log, &[("ann", "secret")]).unwrap();
    log.set_high_watermark(1).unwrap();
    erase(&log, "ann").unwrap();
    assert_eq!(log.remove_erased(log.seal_erased(NOW).unwrap(), NOW).unwrap(), Some(0));
    assert!(log.has_pending_erasures());
    assert_eq!(values(&log), ["secret"]);

    log.truncate_to(1).unwrap();
    journal(&dir, &log, &[("bob", "kept"), ("bob", "kept")]).unwrap();
    log.set_high_watermark(3).unwrap();
    remove_erased(&log).unwrap();
    assert_eq!(values(&log), ["secret", "kept", "kept"]);
    assert!(!files_with(&disk, "secret").is_empty());
}

#[test]
fn records_below_the_log_start_leave_too() {
    let (disk, f) = fixture();
    let dir = f.open();
    let log = log(&dir, store(1 << 20));
    journal(&dir, &log, &[("ann", "secret")]).unwrap();
    journal(&dir, &log, &[("bob", "kept")]).unwrap();
    log.delete_records(1).unwrap();
    erase(&log, "ann").unwrap();
    remove_erased(&log).unwrap();
    assert_eq!(files_with(&disk, "secret"), [""; 0]);
}

#[test]
fn many_runs_leave_few_segments() {
    let (disk, f) = fixture();
    let dir = f.open();
    let log = log(&dir, store(1 << 20));
    for n in 0..64 {
        let key = n.to_string();
        journal(&dir, &log, &[(&key, "secret"), ("bob", "kept")]).unwrap();
        erase(&log, &key).unwrap();
        remove_erased(&log).unwrap();
    }
    assert_eq!(read(&log, "bob", None).0.len(), 64);
    assert!(files_with(&disk, "kept").len() <= 7, "{:?}", files_with(&disk, "kept"));
}

#[test]
fn a_power_cut_at_any_step_leaves_a_key_whole_or_erased() {
    let open = |f: &Fixture| -> Result<(LogDir, Arc<PartitionLog>), LogError> {
        let dir = f.try_open()?;
        let log = dir.partition("t", 0, ID, store(250))?;
        log.load().map(|()| (dir, log))
    };
    let run = |off_after: u64| {
        let (disk, f) = fixture();
        let (dir, log) = open(&f).unwrap();
        for _ in 0..4 {
            journal(&dir, &log, &[("ann", "secret"), ("bob", "kept")]).unwrap();
        }
        let before = disk.changes();
        disk.power_off_at(before.saturating_add(off_after));
        let is_acknowledged = erase(&log, "ann").is_ok();
        assert!(remove_erased(&log).is_ok() || disk.is_off());
        let changes = disk.changes() - before;
        disk.power_cut(off_after);
        drop((log, dir));

        let (_dir, log) = open(&f).unwrap();
        let is_erased = log.log_end_offset() == 9;
        assert!(is_erased || !is_acknowledged, "after {off_after} changes");
        let ann = if is_erased { vec![] } else { vec![0, 2, 4, 6] };
        assert_eq!((read(&log, "ann", None).0, read(&log, "bob", None).0), (ann, vec![1, 3, 5, 7]));
        remove_erased(&log).unwrap();
        assert_eq!(files_with(&disk, "secret").is_empty(), is_erased, "after {off_after} changes");
        changes
    };
    for off_after in 0..run(u64::MAX) {
        run(off_after);
    }
}
