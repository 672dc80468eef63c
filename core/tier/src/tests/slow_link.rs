//! Read-ahead on a link that all downloads share. A download has 8 batches of 1,000 bytes.

use super::*;

/// A download takes four seconds, as with the default limits at 1 MB/s.
const SLOW_RATE: u64 = 2000;

async fn archived(f: &Fixture, partition: i32, batches: usize) -> Reader {
    let log = f.log("t", partition);
    append(&log, 0, batches);
    f.upload_all(&mut f.writer(&log, 0).await, &log).await;
    f.reader(partition).await
}

/// Returns the time that this takes on the paused clock, in seconds.
async fn consume(reader: &Reader, Range { mut start, end }: Range<i64>) -> f64 {
    let began = Instant::now();
    while start < end {
        start = reader.read(start, 2000).await.unwrap().next_offset;
    }
    began.elapsed().as_secs_f64()
}

#[tokio::test(start_paused = true)]
async fn a_slow_link_carries_the_wanted_bytes_first() {
    let f = Fixture::new(1 << 20, 1 << 20);
    let reader = archived(&f, 0, 160).await;
    // The footer is not to scale.
    reader::wait_for(|| reader.footer(&reader.manifest.entries[0])).await.unwrap();
    f.bucket.link_rate.store(SLOW_RATE, Relaxed);
    let before = f.store.metrics.downloaded_bytes.get();

    for range in 0..4 {
        let seconds = consume(&reader, 8 * range..8 * range + 8).await;
        assert!(seconds < 4.2, "{seconds} s for download {range}");
    }
    // The consumer has gone, and only one more download follows.
    sleep(Duration::from_secs(100)).await;
    assert_eq!((f.store.metrics.downloaded_bytes.get() - before) / 8000, 5);
}

#[tokio::test(start_paused = true)]
async fn a_prefetch_yields_a_slow_link_to_another_reader() {
    let f = Fixture::new(1 << 20, 1 << 20);
    let (first, second) = (archived(&f, 0, 32).await, archived(&f, 1, 8).await);
    reader::wait_for(|| second.footer(&second.manifest.entries[0])).await.unwrap();
    f.bucket.link_rate.store(SLOW_RATE, Relaxed);
    consume(&first, 0..4).await;
    sleep(Duration::from_millis(500)).await;

    let seconds = consume(&second, 0..8).await;
    assert!(seconds < 4.3, "{seconds}");
    assert_eq!(read_all(&first).await, in_epoch(0, 0..32));
}

#[tokio::test(start_paused = true)]
async fn prefetches_are_cancelled_when_the_link_becomes_slow() {
    let f = Fixture::new(1 << 20, 1 << 20);
    let reader = archived(&f, 0, 400).await;
    consume(&reader, 0..160).await;
    // Lets the prefetches begin.
    sleep(LATENCY / 2).await;
    f.bucket.link_rate.store(SLOW_RATE, Relaxed);

    for range in 20..50 {
        let seconds = consume(&reader, 8 * range..8 * range + 8).await;
        assert!(seconds < 7.5, "{seconds} s for download {range}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_faster_link_stays_busy() {
    // Like 10, 50 and 250 MB/s.
    for rate in [20_000, 100_000, 500_000] {
        let f = Fixture::new(1 << 20, 100_000);
        let reader = archived(&f, 0, 2000).await;
        f.bucket.link_rate.store(rate, Relaxed);
        let before = f.store.metrics.downloaded_bytes.get();
        let seconds = consume(&reader, 0..2000).await;
        let used = (f.store.metrics.downloaded_bytes.get() - before) as f64 / seconds / rate as f64;
        assert!(used > 0.85, "{used} of {rate} bytes per second");
    }
}
