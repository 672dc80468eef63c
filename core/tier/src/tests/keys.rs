//! Searches by key, compared with those of the log that was uploaded.

use super::*;
use wellhead_log::{AppendCondition, Expected, KeyPage, KeyPlacement, KeyRead};
use wellhead_record::partitioner::Partitioner;
use wellhead_record::{Codec, ERASURE_HEADER};

const KEYS: u64 = 40;

fn far() -> Instant {
    Instant::now() + Duration::from_secs(3600)
}

fn keyed_log(f: &Fixture, key_index: bool) -> Arc<PartitionLog> {
    f.dir.partition("t", 0, ID, LogConfig { key_index, ..LogConfig::default() }).unwrap()
}

/// Low keys are frequent, and high ones rare.
fn append_keys(log: &PartitionLog, rng: &mut Rng, batches: usize) {
    for _ in 0..batches {
        let codec = if rng.below(4) == 0 { Codec::Lz4 } else { Codec::None };
        let mut batch = BatchBuilder::new(BuilderOptions { codec, ..BuilderOptions::default() });
        for _ in 0..=rng.below(6) {
            let bound = 1 + rng.below(KEYS);
            let key = (rng.below(10) > 0).then(|| rng.below(bound).to_string());
            batch
                .append(1, key.as_deref().map(str::as_bytes), Some(&[7; 200]), std::iter::empty())
                .unwrap();
        }
        let info = AppendInfo { leader_epoch: 0, origin: AppendOrigin::Client, now_ms: 1 };
        log.append(&mut batch.finish().unwrap(), info).unwrap();
    }
    log.flush().unwrap();
}

async fn uploaded(f: &Fixture, key_index: bool, batches: usize) -> (Arc<PartitionLog>, Writer) {
    let log = keyed_log(f, key_index);
    append_keys(&log, &mut Rng::seeded(2), batches);
    let mut writer = f.writer(&log, 0).await;
    f.upload_all(&mut writer, &log).await;
    (log, writer)
}

fn whole(key: &[u8], offsets: Range<i64>) -> KeyRead<'_> {
    KeyRead { key, offsets, last: None, max_bytes: 1 << 20, max_examined_bytes: u64::MAX }
}

async fn all_pages(reader: &Reader, mut read: KeyRead<'_>) -> Vec<u8> {
    let mut pages = Vec::new();
    loop {
        let KeyPage { batches, records, remaining, .. } =
            reader.read_key(&read, far()).await.unwrap();
        assert!(records <= 1 || batches.len() <= read.max_bytes);
        pages.insert(if read.last.is_some() { 0 } else { pages.len() }, batches);
        let Some(remaining) = remaining else { return pages.concat() };
        assert_ne!(remaining, read.offsets, "no progress");
        (read.offsets, read.last) = (remaining, read.last.map(|last| last - records));
    }
}

#[tokio::test(start_paused = true)]
async fn any_read_by_key_matches_the_log_with_and_without_tables() {
    for key_index in [true, false] {
        let (f, mut rng) = (Fixture::new(1 << 20, 6000), Rng::seeded(3));
        let (log, mut writer) = uploaded(&f, key_index, 150).await;
        let (start, end) = (31, log.high_watermark());
        writer.raise_start(&f.settings, start).await.unwrap();
        let reader = f.reader(0).await;
        let pages = || reader.manifest.entries.iter().filter(|entry| entry.is_page);
        assert!(
            pages().count() > 2 && pages().all(|page| page.key_table().is_empty() != key_index)
        );
        for _ in 0..80 {
            let key = rng.below(KEYS + 1).to_string().into_bytes();
            let [a, b] = [(); 2].map(|()| rng.below(end as u64 + 1) as i64);
            let offsets = if rng.below(3) == 0 { 0..end } else { a.min(b)..a.max(b) };
            let last = (rng.below(2) == 0).then(|| 1 + rng.below(30) as usize);
            let retained = whole(&key, offsets.start.max(start)..offsets.end.max(start));
            let first = log.read_key(&retained).unwrap().batches;
            let first = Batches::new(&first).next().map(|batch| batch.unwrap().base_offset());
            let found = reader.first_record(&key, offsets.clone(), u64::MAX, far()).await;
            assert_eq!(found.unwrap(), (first, None));

            let expected = log.read_key(&KeyRead { last, ..retained }).unwrap();
            let max_bytes = [1, 700, 1 << 20][rng.below(3) as usize];
            let max_examined_bytes = [0, 20_000, u64::MAX][rng.below(3) as usize];
            let read = KeyRead { key: &key, offsets, last, max_bytes, max_examined_bytes };
            assert!(all_pages(&reader, read.clone()).await == expected.batches, "{read:?}");
            if expected.version.offset > start {
                let version = reader.exact_version_at(expected.version.offset).await;
                assert_eq!(version.unwrap(), expected.version);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_key_takes_one_request_for_each_page_and_then_none() {
    let f = Fixture::new(1 << 20, 1);
    let (log, _) = uploaded(&f, true, 100).await;
    let reader = f.reader(0).await;
    assert!(reader.manifest.entries.len() < 40);
    for (key, requests) in [("new", reader.manifest.entries.len() as u64), ("another", 0)] {
        let (before, started) = (f.store.metrics.requests.get(), Instant::now());
        let found = reader.first_record(key.as_bytes(), 0..log.high_watermark(), u64::MAX, far());
        assert_eq!(found.await.unwrap(), (None, None));
        assert_eq!(f.store.metrics.requests.get() - before, requests);
        assert!(started.elapsed() < 4 * LATENCY, "the requests were not concurrent");
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_condition_continues_although_the_cache_is_too_small() {
    for (budget, timeout) in [(10_000, Duration::from_secs(60)), (u64::MAX, 20 * LATENCY)] {
        let f = Fixture::new(32 << 10, 2000);
        let (log, _) = uploaded(&f, false, 300).await;
        let (reader, mut attempts) = (f.reader(0).await, 0);
        let search = || {
            reader.first_record(b"new", 0..log.high_watermark(), budget, Instant::now() + timeout)
        };
        while let Err(error) = search().await {
            assert!(matches!(error.code, Code::KEY_INDEX_NOT_READY | Code::KAFKA_STORAGE_ERROR));
            attempts += 1;
            assert!(attempts < 300, "{error}");
        }
        assert!(attempts > 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_table_is_never_taken_for_an_absent_key() {
    let f = Fixture::new(1 << 20, 2000);
    let (log, mut writer) = uploaded(&f, true, 5).await;
    let (reader, end) = (f.reader(0).await, log.high_watermark());
    let damage = |chunk: &manifest::Entry| {
        let mut objects = f.bucket.objects.lock();
        let name = f.store.path(&reader.archive.object_name(chunk.object));
        let mut content = objects[&name].to_vec();
        content[chunk.index.start as usize - 1] ^= 1;
        objects.insert(name, content.into());
    };
    damage(&reader.manifest.entries[0]);
    let error = reader.first_record(b"new", 0..end, u64::MAX, far()).await.unwrap_err();
    assert!(error.code == Code::KAFKA_STORAGE_ERROR && error.message().contains("key table"));
    let beyond = reader.first_record(b"new", end..end + 1, u64::MAX, far()).await;
    assert_eq!(beyond.unwrap_err().code, Code::KAFKA_STORAGE_ERROR);

    // The log keeps the records, and they are uploaded again.
    assert_eq!(writer.verify(&f.settings, end).await.unwrap(), 0);
    f.upload_all(&mut writer, &log).await;
    assert_eq!(writer.verify(&f.settings, end).await.unwrap(), end);

    // Later damage stops no upload, but its page gets no table.
    while f.reader(0).await.manifest.entries.len() < 5 {
        append_keys(&log, &mut Rng::seeded(4), 1);
        f.upload_all(&mut writer, &log).await;
    }
    damage(&f.reader(0).await.manifest.entries[4]);
    append_keys(&log, &mut Rng::seeded(5), 20);
    f.upload_all(&mut writer, &log).await;
    let page = f.reader(0).await.manifest.entries[3].clone();
    assert!(page.is_page && page.key_table().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_key_table_of_a_redacted_chunk_is_read_back() {
    let f = Fixture::new(1 << 20, 1 << 20);
    let (log, mut writer) = uploaded(&f, true, 5).await;
    let key_placement = Some(KeyPlacement { partitioner: Partitioner::Consistent, partitions: 1 });
    log.set_config(LogConfig { key_index: true, key_placement, ..LogConfig::default() });

    let (mut marker, header) = (BatchBuilder::new(BuilderOptions::default()), ERASURE_HEADER);
    marker.append(1, Some(b"0"), None, [(header.as_bytes(), None)].into_iter()).unwrap();
    let info = AppendInfo { leader_epoch: 0, origin: AppendOrigin::Client, now_ms: 1 };
    let (expected, max_examined_bytes) = (Expected::Erase, u64::MAX);
    let condition = AppendCondition { key: b"0", expected, max_examined_bytes };
    log.append_if(&mut marker.finish().unwrap(), info, condition).unwrap();
    log.flush().unwrap();

    f.bucket.damages_chunk_tables.store(true, Relaxed);
    let error = writer.upload(&f.settings, false).await.unwrap_err();
    assert!(error.message().contains("is damaged after its upload"), "{error}");
    f.bucket.damages_chunk_tables.store(false, Relaxed);
    f.upload_all(&mut writer, &log).await;
    assert!(writer.take_erased());
}

#[tokio::test(start_paused = true)]
async fn the_key_table_of_a_page_is_read_back() {
    let f = Fixture::new(1 << 20, 1);
    let (log, mut writer) = uploaded(&f, true, 1).await;
    let mut errors = Vec::new();
    for seed in 0..2 * LIMITS.page_chunks as u64 {
        append_keys(&log, &mut Rng::seeded(seed), 1);
        f.bucket.damages_page_tables.store(true, Relaxed);
        errors.extend(writer.upload(&f.settings, false).await.err());
        f.bucket.damages_page_tables.store(false, Relaxed);
        f.upload_all(&mut writer, &log).await;
    }
    assert!(!errors.is_empty());
    assert!(errors.iter().all(|e| e.message().contains("its key table")), "{errors:?}");
}
