//! The transactions that are open where a restore ends, after chunks have been replaced.

use super::restore::{copy, lose_chunk};
use super::*;
use crate::restore::{CatchUp, Extent, Goal, PartitionCut};
use wellhead_record::EndTxnMarker;

const PRODUCER: i64 = 7;

/// Begins a transaction with a batch of about 1,000 bytes.
fn begin(log: &PartitionLog) {
    let mut batch = BatchBuilder::new(BuilderOptions {
        producer_id: PRODUCER,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..BuilderOptions::default()
    });
    batch.append(0, None, Some(&[0; 930]), std::iter::empty()).unwrap();
    let guard = log.verification_guard(PRODUCER, 0, 0).unwrap();
    let origin = AppendOrigin::TransactionalClient { guard, v2: false };
    let info = AppendInfo { leader_epoch: 0, origin, now_ms: 1 };
    log.append(&mut batch.finish().unwrap(), info).unwrap();
}

fn commit(log: &PartitionLog, leader_epoch: i32) {
    let mut marker = EndTxnMarker { commit: true, coordinator_epoch: 0 }.to_batch(PRODUCER, 0, 0);
    let origin = AppendOrigin::Marker { v2: false, only_if_open_at: None };
    log.append(&mut marker, AppendInfo { leader_epoch, origin, now_ms: 1 }).unwrap();
    log.flush().unwrap();
}

/// A chunk has 4 batches, and one more with the marker. The transaction has the offsets 5 and 14.
async fn source(f: &Fixture) -> (Arc<PartitionLog>, Writer) {
    let log = f.log("t", 0);
    append(&log, 0, 5);
    begin(&log);
    append(&log, 0, 8);
    commit(&log, 0);
    append(&log, 0, 6);
    let mut writer = f.writer(&log, 0).await;
    f.upload_all(&mut writer, &log).await;
    (log, writer)
}

async fn repair(f: &Fixture, writer: &mut Writer, offset: i64) {
    writer.suspect([offset]);
    writer.repair(&f.settings).await.unwrap();
}

/// Whether a restore that ends at `end` has the record at offset 5 as a committed one.
async fn restores_record(f: &Fixture, end: i64) -> bool {
    let cut = Some(PartitionCut { start: 0, end, manifest: 0, unstable_from: None });
    let goal = Goal { cut, ends_at_cut: true, ..Goal::default() };
    let extent = Extent::of(&f.store, ID, 0, goal).await.unwrap();
    let archive = copy(f, &extent, false).await;
    let manifest = archive.manifest().unwrap();
    assert!(manifest.aborted.iter().all(|txn| txn.producer_id == PRODUCER));
    let chunk = reader::wait_for(|| archive.reader(end).unwrap().chunk_at(5)).await.unwrap();
    let (_, footer) = archive.try_read_chunk(&chunk).await.unwrap().unwrap();
    let mut aborted = manifest.aborted.iter().chain(&footer.aborted);

    let folder = archive.path();
    f.bucket.objects.lock().retain(|name, _| !name.starts_with(&folder));
    !aborted.any(|txn| (txn.first..=txn.last).contains(&5))
}

async fn assert_commits_at_14(f: &Fixture) {
    for end in 6..=21 {
        assert_eq!(restores_record(f, end).await, end > 14, "a restore that ends at {end}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_chunk_that_is_uploaded_again_from_its_middle_keeps_the_open_transactions() {
    // The transaction begins in that chunk, or before it.
    for log_start in [6, 10, 13] {
        let f = Fixture::new(1 << 20, 4000);
        let (log, mut writer) = source(&f).await;
        log.delete_records(log_start).unwrap();
        let (_, name, content) = lose_chunk(&f, log_start).await;
        assert_eq!(writer.verify(&f.settings, 21).await.unwrap(), log_start);

        f.bucket.objects.lock().insert(name, content);
        assert_commits_at_14(&f).await;
    }
}

#[tokio::test(start_paused = true)]
async fn chunks_that_are_uploaded_again_after_lost_ones_keep_the_open_transactions() {
    for is_put_back in [false, true] {
        let f = Fixture::new(1 << 20, 4000);
        let (log, mut writer) = source(&f).await;
        let (_, name, content) = lose_chunk(&f, 4).await;
        lose_chunk(&f, 8).await;
        lose_chunk(&f, 12).await;
        log.delete_records(if is_put_back { 8 } else { 0 }).unwrap();
        for offset in [12, 8, 4] {
            repair(&f, &mut writer, offset).await;
        }

        assert_eq!(writer.loss().is_some(), is_put_back);
        f.bucket.objects.lock().extend(is_put_back.then_some((name, content)));
        assert_commits_at_14(&f).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_is_open_again_if_its_marker_has_diverged() {
    let mut f = Fixture::new(1 << 20, 4000);
    let (old, _) = source(&f).await;
    let new = f.log("new", 0);
    let shared = old.read(0, 8000, wellhead_log::ReadUpTo::LogEnd, true).unwrap();
    new.append_as_follower(&mut shared.to_bytes().unwrap().to_vec(), 0).unwrap();
    append(&new, 1, 6);
    commit(&new, 1);
    append(&new, 1, 6);

    f.settings.unclean_epoch = 1;
    f.upload_all(&mut f.writer(&new, 1).await, &new).await;
    assert_commits_at_14(&f).await;
}

#[tokio::test(start_paused = true)]
async fn a_chunk_from_a_log_without_its_markers_aborts_no_committed_record() {
    let f = Fixture::new(1 << 20, 4000);
    source(&f).await;
    let (log, reader) = (f.log("replaced", 0), f.reader(0).await);
    let catch_up = CatchUp::plan(&reader.archive, &reader.manifest, &log).await.unwrap().unwrap();
    catch_up.run(1, u64::MAX).await.unwrap();
    let mut writer = f.writer(&log, 1).await;
    writer.claim(&f.settings).await.unwrap();

    lose_chunk(&f, 14).await;
    repair(&f, &mut writer, 14).await;
    for end in 15..=21 {
        assert!(restores_record(&f, end).await, "a restore that ends at {end}");
    }
}
