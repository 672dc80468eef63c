//! Copies and downloads of archives.

use super::*;
use crate::restore::{CopyTarget, Extent, Goal, PartitionCut};
use wellhead_base::env::Clock;

const COPY: TopicId = TopicId([8; 16]);

/// An archive of the offsets from 5 to 100, with pages.
async fn source(f: &Fixture) -> Writer {
    let log = f.log("t", 0);
    append(&log, 3, 100);
    f.clock.advance(10_000);
    let mut writer = f.writer(&log, 4).await;
    f.upload_all(&mut writer, &log).await;
    writer.raise_start(&f.settings, 5).await.unwrap();
    writer
}

fn until(ms: i64) -> Goal {
    Goal { until_ms: Some(ms), ..Goal::default() }
}

fn target<'a>(f: &Fixture, keeps_local: bool, copied_bytes: &'a AtomicU64) -> CopyTarget<'a> {
    CopyTarget {
        archive: Archive::unobserved(&f.store, COPY, 0),
        is_resumed: false,
        first: Manifest::first(TopicDescription::default(), 0),
        leader_epoch: 9,
        keeps_local,
        has_key_index: true,
        editor: None,
        copied_bytes,
    }
}

pub(super) async fn copy(f: &Fixture, extent: &Extent, keeps_local: bool) -> Arc<Archive> {
    let copied_bytes = AtomicU64::new(0);
    let target = target(f, keeps_local, &copied_bytes);
    extent.copy(&target, Rng::seeded(2)).await.unwrap();
    target.archive.load().await.unwrap();
    target.archive
}

/// Removes the chunk with this offset from the bucket, and returns it.
pub(super) async fn lose_chunk(f: &Fixture, offset: i64) -> (Range<i64>, String, Bytes) {
    let reader = f.reader(0).await;
    let chunk = reader::wait_for(|| reader.chunk_at(offset)).await.unwrap();
    let name = reader.archive.chunk_path(&chunk);
    let content = f.bucket.objects.lock().remove(&name).unwrap();
    (chunk.offsets, name, content)
}

#[tokio::test(start_paused = true)]
async fn a_cut_lies_before_the_first_later_batch() {
    let f = Fixture::new(1 << 20, 4000);
    source(&f).await;
    for until_ms in (0..1020).step_by(10) {
        let extent = Extent::of(&f.store, ID, 0, until(until_ms)).await.unwrap();
        assert_eq!(extent.offsets, 5..(until_ms / 10 + 1).clamp(5, 100));
        assert_eq!(extent.last_ms(), (until_ms >= 50).then_some(until_ms.min(990)), "{until_ms}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_has_pages_and_epochs_and_omits_what_has_expired_meanwhile() {
    let f = Fixture::new(1 << 20, 4000);
    let mut writer = source(&f).await;
    let extent = Extent::of(&f.store, ID, 0, until(815)).await.unwrap();
    assert_eq!((extent.leader_epoch, extent.expired_bytes(0, u64::MAX)), (4, 0));
    assert_eq!(extent.expired_bytes(811, u64::MAX), extent.bytes());
    writer.raise_start(&f.settings, 18).await.unwrap();
    writer.sweep(&f.settings).await.unwrap();

    let reader = copy(&f, &extent, false).await.reader(i64::MAX).unwrap();
    assert_eq!(read_all(&reader).await, in_epoch(3, 18..82));
    assert!(reader.manifest.entries.iter().any(|e| e.is_page && !e.key_table().is_empty()));
    assert_eq!(reader.manifest.data_end, Some(82));
    assert_eq!(reader.manifest.epoch_end(3).map(|end| end.end_offset), Some(82));
    assert_eq!(reader.max_timestamp_offset(0).await.unwrap().unwrap().offset, 81);
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_download_continues_where_the_log_ends() {
    let f = Fixture::new(1 << 20, 4000);
    source(&f).await;
    let archive =
        copy(&f, &Extent::of(&f.store, ID, 0, Goal::default()).await.unwrap(), true).await;
    let last = archive.manifest().unwrap().entries.last().unwrap().clone();
    let name = f.store.path(&archive.object_name(last.object));
    let content = f.bucket.objects.lock().remove(&name).unwrap();
    let log = f.log("restored", 0);
    let error = archive.download_into(&log, 100).await.unwrap_err();
    assert!(error.message().contains(&name), "{error}");
    assert_eq!(log.log_end_offset(), last.offsets.start);

    let before = f.store.metrics.downloaded_bytes.get();
    f.bucket.objects.lock().insert(name, content);
    archive.download_into(&log, 100).await.unwrap();
    assert!(f.store.metrics.downloaded_bytes.get() - before < 10_000);
    assert_eq!((log.log_start_offset(), log.high_watermark(), log.epoch_of(99)), (5, 100, 3));
    assert!(!log.ends_below(100));
}

#[tokio::test(start_paused = true)]
async fn an_earlier_time_ends_by_arrival_also_in_merged_chunks() {
    let f = Fixture::new(1 << 20, 1 << 20);
    let log = f.log("t", 0);
    let mut writer = f.writer(&log, 0).await;
    f.clock.advance(99_999);
    writer.arrivals.lock().observe(0, 100_000, 0);
    // The timestamps are all much older.
    for _ in 0..20 {
        f.clock.advance(1_000);
        append(&log, 0, 2);
        writer.arrivals.lock().observe(
            log.log_end_offset(),
            f.clock.wall_ms(),
            log.log_end_offset() - 2,
        );
        f.upload_all(&mut writer, &log).await;
    }

    assert!(f.bucket.count("/data/") <= 3);
    assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 0..40));
    for second in 0..=20 {
        let extent = Extent::of(&f.store, ID, 0, until(100_500 + second * 1_000)).await.unwrap();
        assert_eq!((extent.offsets, extent.is_cut_by_timestamp), (0..2 * second, false));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pinned_manifest_keeps_its_objects_until_the_next_point() {
    let f = Fixture::new(1 << 20, 4000);
    let mut writer = source(&f).await;
    let manifest = writer.claim(&f.settings).await.unwrap().number;
    writer.pins.lock().add(manifest);
    for start in [30, 60, 90] {
        writer.raise_start(&f.settings, start).await.unwrap();
        writer.sweep(&f.settings).await.unwrap();
    }

    let cut = Some(PartitionCut { start: 5, end: 50, manifest, unstable_from: None });
    let goal = Goal { cut, ends_at_cut: true, needs_start: true, ..Goal::default() };
    let extent = Extent::of(&f.store, ID, 0, goal).await.unwrap();
    assert!(extent.has_cut);
    let reader = copy(&f, &extent, true).await.reader(i64::MAX).unwrap();
    assert_eq!(read_all(&reader).await, in_epoch(3, 5..50));

    let objects = f.bucket.count("/data/");
    writer.pins.lock().release_before(manifest + 3);
    writer.collect_garbage().await.unwrap();
    assert!(f.bucket.count("/data/") < objects - 20);
    assert!(!Extent::of(&f.store, ID, 0, goal).await.unwrap().has_cut);
}

#[tokio::test(start_paused = true)]
async fn a_sweep_finds_lost_chunks_and_the_log_replaces_them() {
    let f = Fixture::new(1 << 20, 4000);
    let mut writer = source(&f).await;
    for offset in [10, 50, 99] {
        lose_chunk(&f, offset).await;
    }
    writer.request_sweep();
    writer.sweep(&f.settings).await.unwrap();
    writer.repair(&f.settings).await.unwrap();

    assert!(!writer.needs_repair() && writer.loss().is_none());
    assert_eq!(read_all(&f.reader(0).await).await, in_epoch(3, 5..100));
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_salvages_keeps_the_offsets_of_the_intact_chunks() {
    let f = Fixture::new(1 << 20, 4000);
    source(&f).await;
    let (lost, name, _) = lose_chunk(&f, 50).await;
    let goal = Goal { salvages: true, ..Goal::default() };
    let mut extent = Extent::of(&f.store, ID, 0, goal).await.unwrap();
    extent.verify(Some(&AtomicU64::new(0))).await.unwrap();
    let [damage] = &extent.damage[..] else { panic!("{:?}", extent.damage) };
    assert!(damage.offsets == lost && damage.error.message().contains(&name), "{damage:?}");

    let reader = copy(&f, &extent, false).await.reader(i64::MAX).unwrap();
    // An empty batch ends the lost offsets.
    let expected = [in_epoch(3, 5..lost.start), in_epoch(3, lost.end - 1..100)].concat();
    assert_eq!(read_all(&reader).await, expected);
}

/// Together they need more uploads than the store admits, also while they record their progress.
#[tokio::test(start_paused = true)]
async fn concurrent_copies_do_not_block_each_other() {
    let f = Fixture::new(1 << 20, 4000);
    source(&f).await;
    let extent = Extent::of(&f.store, ID, 0, Goal::default()).await.unwrap();
    *f.bucket.jitter.lock() = Some(Rng::seeded(1));
    let copied_bytes = AtomicU64::new(0);
    for round in 0..4 {
        let target = |n| CopyTarget {
            archive: Archive::unobserved(&f.store, COPY, 8 * round + n),
            ..target(&f, false, &copied_bytes)
        };
        let targets: Vec<_> = (0..8).map(target).collect();

        let copies = targets.iter().map(|target| extent.copy(target, Rng::seeded(2)));
        let all = futures_util::future::try_join_all(copies);
        tokio::time::timeout(Duration::from_hours(1), all).await.expect("a deadlock").unwrap();
        for CopyTarget { archive, .. } in targets {
            assert_eq!(read_all(&archive.reader(i64::MAX).unwrap()).await, in_epoch(3, 5..100));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_copy_continues_at_its_recorded_progress() {
    let f = Fixture::new(1 << 20, 4000);
    source(&f).await;
    let extent = Extent::of(&f.store, ID, 0, Goal::default()).await.unwrap();
    let (_, name, content) = lose_chunk(&f, 90).await;
    let copied_bytes = AtomicU64::new(0);
    let first = target(&f, false, &copied_bytes);
    let error = extent.copy(&first, Rng::seeded(2)).await.unwrap_err();
    assert!(error.message().contains(&name), "{error}");

    f.bucket.objects.lock().insert(name, content);
    let before = f.store.metrics.uploaded_bytes.get();
    let second = CopyTarget { is_resumed: true, ..first };
    extent.copy(&second, Rng::seeded(3)).await.unwrap();
    assert!(f.store.metrics.uploaded_bytes.get() - before < extent.bytes() * 2 / 3);
    assert_eq!(f.bucket.count("/progress/"), 0);
    second.archive.load().await.unwrap();
    assert_eq!(read_all(&second.archive.reader(i64::MAX).unwrap()).await, in_epoch(3, 5..100));
}

#[tokio::test(start_paused = true)]
async fn a_copy_reads_back_its_pages_and_its_manifest_and_can_be_repeated() {
    let f = Fixture::new(1 << 20, 4000);
    source(&f).await;
    let extent = Extent::of(&f.store, ID, 0, Goal::default()).await.unwrap();
    let copied_bytes = AtomicU64::new(0);
    let target = CopyTarget { is_resumed: true, ..target(&f, false, &copied_bytes) };
    let (bucket, mut rng) = (&f.bucket, Rng::seeded(2));
    for (fault, folder) in
        [(&bucket.damages_page_tables, "/data/"), (&bucket.damages_manifests, "/manifests/")]
    {
        fault.store(true, Relaxed);
        let error = extent.copy(&target, Rng::seeded(rng.next_u64())).await.unwrap_err();
        let message = error.message();
        assert!(message.contains(folder) && message.contains("is damaged"), "{error}");
        fault.store(false, Relaxed);
    }

    extent.copy(&target, rng).await.unwrap();
    assert_eq!(read_all(&target.archive.reader(i64::MAX).unwrap()).await, in_epoch(3, 5..100));
}
