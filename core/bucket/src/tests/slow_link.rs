//! Transfers on a paused clock. A blocking call keeps it from advancing by itself.

use super::mock::{Request, Response, error, response, serve};
use super::s3::connect;
use super::*;
use crate::{BoxFuture, idle_timeout};
use futures_util::poll;
use parking_lot::Mutex;
use std::io::{self, ErrorKind, Write};
use std::sync::mpsc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::advance;

const LIMIT: Duration = Duration::from_secs(30);

/// A store whose handler stops at each call of its second argument, until the test resumes it.
struct SteppedStore {
    stops: UnboundedReceiver<()>,
    resume: mpsc::Sender<()>,
}

impl SteppedStore {
    fn start(
        handler: impl Fn(&mut Request<'_>, &dyn Fn()) -> Response + Send + Sync + 'static,
    ) -> (SteppedStore, Arc<dyn Bucket>) {
        let ((stopped, stops), (resume, resumed)) = (unbounded_channel(), mpsc::channel());
        let resumed = Mutex::new(resumed);
        let stop = move || {
            let _ = stopped.send(());
            let _ = resumed.lock().recv();
        };
        (SteppedStore { stops, resume }, connect(&serve(move |request| handler(request, &stop))))
    }

    async fn run_until_stop<T: std::fmt::Debug>(&mut self, call: &mut BoxFuture<'_, T>) {
        tokio::select! {
            output = call => panic!("the call has ended: {output:?}"),
            _ = self.stops.recv() => {}
        }
    }

    fn resume(&self) {
        self.resume.send(()).unwrap();
    }
}

/// Advances the clock by whole seconds, until the call ends.
async fn run_for<T>(seconds: u64, call: &mut BoxFuture<'_, T>) -> Poll<T> {
    for _ in 0..seconds {
        advance(Duration::from_secs(1)).await;
        if let ready @ Poll::Ready(_) = poll!(&mut *call) {
            return ready;
        }
    }
    Poll::Pending
}

fn assert_timed_out<T: std::fmt::Debug>(result: Poll<Result<T>>) {
    let Poll::Ready(Err(error)) = result else { panic!("no error: {result:?}") };
    assert_eq!(error.code, Code::TIMED_OUT);
    assert!(error.message().ends_with("no response within 30 s"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_download_takes_any_time_while_it_makes_progress() {
    const STEPS: usize = 20;
    let (mut store, bucket) = SteppedStore::start(|request, stop| {
        let socket = request.stream.get_mut();
        write!(socket, "HTTP/1.1 200 OK\r\nETag: 1\r\nContent-Length: {STEPS}\r\n\r\n").unwrap();
        for _ in 0..STEPS {
            stop();
            socket.write_all(b"x").unwrap();
        }
        response(200, "")
    });
    let progress = Arc::<crate::progress::Progress>::default();
    let get = idle_timeout(LIMIT, bucket.get("a", None));
    let mut call: BoxFuture<'_, _> = Box::pin(progress.clone().scope(get));

    for step in 1..=STEPS {
        store.run_until_stop(&mut call).await;
        assert!(run_for(25, &mut call).await.is_pending());

        let before = progress.bytes();
        store.resume();
        while step < STEPS && progress.bytes() == before {
            std::thread::yield_now();
        }
    }
    assert_eq!(call.await, Some(Ok(Some(vec![b'x'; STEPS].into()))));
}

#[tokio::test(start_paused = true)]
async fn a_stalled_download_times_out() {
    let (mut store, bucket) = SteppedStore::start(|_, stop| {
        stop();
        response(200, "")
    });
    let mut call = bucket.get("a", None);

    store.run_until_stop(&mut call).await;
    assert_timed_out(run_for(70, &mut call).await);
}

#[tokio::test(start_paused = true)]
async fn an_upload_to_a_hung_store_times_out_whatever_its_size() {
    let (mut store, bucket) = SteppedStore::start(|request, stop| {
        request.body();
        stop();
        response(200, "")
    });
    let mut call = bucket.create("a", vec![0; 2 << 20].into());

    store.run_until_stop(&mut call).await;
    assert_timed_out(run_for(70, &mut call).await);
}

#[tokio::test(start_paused = true)]
async fn a_silent_upload_checks_that_the_store_responds() {
    let (mut store, bucket) = SteppedStore::start(|request, stop| {
        request.body();
        stop();
        response(if request.method == "HEAD" { 404 } else { 200 }, "")
    });
    let mut call = bucket.create("a", vec![0; 2 << 20].into());
    store.run_until_stop(&mut call).await;

    assert!(run_for(16, &mut call).await.is_pending());
    store.run_until_stop(&mut call).await;

    store.resume();
    store.resume();
    assert_eq!(call.await, Ok(true));
}

#[tokio::test]
async fn an_abandoned_upload_resets_its_connection() {
    let (report, mut outcome) = unbounded_channel();
    let (mut store, bucket) = SteppedStore::start(move |request, stop| {
        request.stream.get_mut().write_all(b"HTTP/1.1 100 Continue\r\n\r\n").unwrap();
        stop();
        let _ = report.send(io::copy(request.stream, &mut io::sink()).map_err(|e| e.kind()));
        error(400, "IncompleteBody")
    });
    let mut call = bucket.create("a", vec![0; 2 << 20].into());
    store.run_until_stop(&mut call).await;

    drop(call);
    store.resume();
    assert_eq!(outcome.recv().await, Some(Err(ErrorKind::ConnectionReset)));
}
