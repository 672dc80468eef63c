//! Damaged objects, late writes and replicas that differ from their predecessor.

use super::*;

#[tokio::test(start_paused = true)]
async fn the_archive_serves_nothing_that_the_log_should_have() {
    let f = Fixture::new(1 << 20, 100_000);
    let log = f.log("t", 0);
    append(&log, 0, 10);
    f.upload_all(&mut f.writer(&log, 0).await, &log).await;
    let reader = f.reader(0).await.archive.reader(4).unwrap();
    assert_eq!(reader.read(1, 100_000).await.unwrap().next_offset, 4);
    assert_eq!(reader.offset_for_timestamp(35, false).await.unwrap(), None);
    assert_eq!(reader.max_timestamp_offset(0).await.unwrap().unwrap().offset, 3);
}

#[tokio::test(start_paused = true)]
async fn a_missing_chunk_is_replaced_and_the_later_ones_stay() {
    let f = Fixture::new(1 << 20, 2000);
    let log = f.log("t", 0);
    append(&log, 0, 20);
    let mut writer = f.writer(&log, 0).await;
    f.upload_all(&mut writer, &log).await;
    let reader = f.reader(0).await;
    let lost = reader.archive.object_name(reader.manifest.entries[1].object);
    f.bucket.objects.lock().remove(&f.store.path(&lost)).unwrap();

    assert_eq!(writer.verify(&f.settings, 10).await.unwrap(), 2);
    assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 0..20));
    assert_eq!(writer.verify(&f.settings, 10).await.unwrap(), 10);
}

#[tokio::test(start_paused = true)]
async fn a_page_is_read_back_before_it_replaces_its_chunks() {
    let f = Fixture::new(1 << 20, 2000);
    let log = f.log("t", 0);
    append(&log, 0, 12);
    let mut writer = f.writer(&log, 0).await;
    f.upload_all(&mut writer, &log).await;
    append(&log, 0, 2);
    f.bucket.damages_pages.store(true, Relaxed);
    let error = writer.upload(&f.settings, false).await.unwrap_err();
    assert!(error.message().contains("is damaged"), "{error}");
    f.bucket.damages_pages.store(false, Relaxed);
    f.upload_all(&mut writer, &log).await;
    assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 0..14));
}

#[tokio::test(start_paused = true)]
async fn a_failed_commit_cannot_arrive_after_the_next_claim() {
    let f = Fixture::new(1 << 20, 2000);
    let log = f.log("t", 0);
    append(&log, 0, 4);
    let mut writer = f.writer(&log, 0).await;
    f.upload_all(&mut writer, &log).await;
    let before = f.reader(0).await.manifest;
    f.bucket.stalls.store(true, Relaxed);
    let error = writer.raise_start(&f.settings, 2).await.unwrap_err();
    assert!(error.message().contains("no response"), "{error}");
    f.bucket.stalls.store(false, Relaxed);
    let after = writer.claim(&f.settings).await.unwrap();
    assert_eq!((after.number, after.start), (before.number + 1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_backup_is_rewritten_from_a_log_that_another_replica_has_compacted() {
    let mut f = Fixture::new(1 << 20, 2000);
    f.settings.keeps_local = true;
    let (old, copy) = (f.log("old", 0), f.log("copy", 0));
    append(&old, 0, 4);
    f.upload_all(&mut f.writer(&old, 0).await, &old).await;
    append(&old, 0, 4);
    for offset in [0, 1, 2, 3, 4, 6, 7] {
        let slice = old.read(offset, 1, wellhead_log::ReadUpTo::LogEnd, true).unwrap();
        copy.append_as_follower(&mut slice.to_bytes().unwrap().to_vec(), 0).unwrap();
    }
    for (log, epoch, rewrites) in [(&old, 1, false), (&copy, 2, true)] {
        let mut writer = f.writer(log, epoch).await;
        writer.claim(&f.settings).await.unwrap();
        assert_eq!(writer.rewrites(&f.settings), rewrites);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_is_cancelled_at_any_point_leaks_nothing() {
    for calls in 0..4 {
        let f = Fixture::new(1 << 20, 2000);
        let log = f.log("t", 0);
        append(&log, 0, 6);
        let mut writer = f.writer(&log, 0).await;
        f.upload_all(&mut writer, &log).await;
        writer.sweep(&f.settings).await.unwrap();
        let deadline = LATENCY * calls + LATENCY / 2;
        let _ = tokio::time::timeout(deadline, writer.raise_start(&f.settings, 4)).await;
        writer.sweep(&f.settings).await.unwrap();
        assert_eq!(f.bucket.count("/data/"), f.reader(0).await.manifest.entries.len(), "{calls}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_upload_leaks_nothing_if_no_other_follows() {
    let f = Fixture::new(1 << 20, 2000);
    let log = f.log("t", 0);
    append(&log, 0, 12);
    let mut writer = f.writer(&log, 0).await;
    f.upload_all(&mut writer, &log).await;
    writer.sweep(&f.settings).await.unwrap();
    let objects = f.bucket.count("/data/");

    append(&log, 0, 2);
    f.bucket.damages_pages.store(true, Relaxed);
    let error = writer.upload(&f.settings, false).await.unwrap_err();
    assert!(error.message().contains("is damaged"), "{error}");
    assert!(f.bucket.count("/data/") > objects);
    writer.sweep(&f.settings).await.unwrap();
    assert_eq!(f.bucket.count("/data/"), objects);
}

#[tokio::test(start_paused = true)]
async fn records_that_are_deleted_before_or_during_their_upload_cause_no_error() {
    for is_during in [false, true] {
        let mut f = Fixture::new(1 << 20, 2000);
        f.settings.keeps_local = true;
        let log = f.log("t", 0);
        append(&log, 0, 2);
        let mut writer = f.writer(&log, 0).await;
        f.upload_all(&mut writer, &log).await;
        append(&log, 0, 10);

        let delete = async {
            if is_during {
                sleep(LATENCY / 2).await;
            }
            log.delete_records(8).unwrap();
        };
        let ((), uploaded) = tokio::join!(biased; delete, writer.upload(&f.settings, is_during));
        assert_eq!(uploaded, Ok(()));
        assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 0..2));

        assert!(writer.rewrites(&f.settings));
        writer.upload(&f.settings, true).await.unwrap();
        assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 8..12));
    }
}
