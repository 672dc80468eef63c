//! The store's queues and its record of failed deletions.

use super::*;
use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use std::sync::atomic::AtomicUsize;
use tokio::task::unconstrained;
use tokio::time::sleep;
use wellhead_base::Code;

const LARGE: usize = 1 << 20;

/// Transfers of chunks take `transfer_secs`, and all other calls no time.
#[derive(Default)]
struct SlowBucket {
    transfer_secs: u64,
    started_transfers: AtomicUsize,
    denies_deletions: AtomicBool,
}

impl SlowBucket {
    async fn transfer(&self, name: &str) {
        if name.contains("/data/") {
            self.started_transfers.fetch_add(1, Relaxed);
            sleep(Duration::from_secs(self.transfer_secs)).await;
        }
    }
}

impl Bucket for SlowBucket {
    fn create<'a>(&'a self, name: &'a str, _: Bytes) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.transfer(name).map(move |()| Ok(!name.ends_with("/probe"))))
    }

    fn get<'a>(
        &'a self,
        name: &'a str,
        _: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(self.transfer(name).map(|()| Ok(None)))
    }

    fn list<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn delete<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        let denied = Error::new(Code::AUTHENTICATION, "AccessDenied");
        Box::pin(async { if self.denies_deletions.load(Relaxed) { Err(denied) } else { Ok(()) } })
    }
}

fn open(transfer_secs: u64) -> (Store, Arc<SlowBucket>) {
    let bucket = Arc::new(SlowBucket { transfer_secs, ..SlowBucket::default() });
    (Store::new(bucket.clone(), "c", 0, Limits::default(), Box::new(|work| work())), bucket)
}

fn uploads(store: &Store, len: usize) -> impl Future<Output = Vec<Result<bool>>> + Unpin {
    let content = Bytes::from(vec![0; len]);
    join_all((0..20).map(move |_| store.create("p/data/chunk", content.clone())))
}

#[tokio::test(start_paused = true)]
async fn small_requests_do_not_queue_behind_chunks() {
    for len in [100, LARGE] {
        let (store, _) = open(20);
        let download = |_| store.get("p/data/chunk", Some(0..LARGE as u64));
        let downloads = join_all((0..2 * READS_MAX).map(download));
        let mut chunks = unconstrained(join(uploads(&store, len), downloads));
        assert!((&mut chunks).now_or_never().is_none());

        assert_eq!(store.create("p/manifests/1", "1".into()).now_or_never(), Some(Ok(true)));
        assert_eq!(store.get("p/manifests/1", None).now_or_never(), Some(Ok(None)));
        assert_eq!(store.list("p/manifests").now_or_never(), Some(Ok(Vec::new())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_link_carries_fewer_uploads_at_once() {
    for (transfer_secs, expected) in [(20, 4), (1, UPLOADS_MAX)] {
        let (store, bucket) = open(transfer_secs);
        assert_eq!(store.create("p/data/first", vec![0; LARGE].into()).await, Ok(true));

        assert!(uploads(&store, LARGE).now_or_never().is_none());
        assert_eq!(bucket.started_transfers.load(Relaxed) - 1, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_existing_probe_takes_one_request() {
    let (store, _) = open(0);
    assert_eq!(store.check_conditional_writes().await, Ok(()));
    assert_eq!(store.metrics.requests.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_failed_deletion_is_reported_until_one_succeeds() {
    let (store, bucket) = open(0);
    let delete = |names: &[&str]| store.delete("p", names.iter().map(|&n| n.into()).collect());
    assert_eq!(store.deletion_error(), None);

    bucket.denies_deletions.store(true, Relaxed);
    let error = delete(&["1"]).await.unwrap_err();
    assert!(error.message().contains("AccessDenied"), "{error}");
    assert_eq!(delete(&[]).await, Ok(()));
    assert_eq!(store.deletion_error(), Some(error));

    bucket.denies_deletions.store(false, Relaxed);
    assert_eq!(delete(&["1"]).await, Ok(()));
    assert_eq!(store.deletion_error(), None);
}
