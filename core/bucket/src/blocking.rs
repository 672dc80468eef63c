//! Keeps blocking calls and computation off the runtime's workers.

use std::sync::Arc;
use tokio::sync::Semaphore;
use wellhead_base::{Code, Error, Result};

/// The most blocking calls at once. A file operation cannot be cancelled, so without this bound a
/// hung store would take every blocking thread of the runtime, which the log also needs.
pub const CALLS_MAX: usize = 64;

/// One store's share of the current runtime's blocking threads.
#[derive(Clone, Debug)]
pub struct Threads(Arc<Semaphore>);

impl Threads {
    pub fn new() -> Threads {
        Threads(Arc::new(Semaphore::new(CALLS_MAX)))
    }

    pub async fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let permit = self.0.clone().acquire_owned().await.map_err(incomplete)?;
        let call = move || {
            let _permit = permit;
            with_low_priority(call)
        };
        tokio::task::spawn_blocking(call).await.map_err(incomplete)?
    }
}

/// Lets producers' requests run first. A thread cannot regain its priority, and the log needs the
/// runtime's threads at theirs, so the call gets a new one.
fn with_low_priority<T: Send>(call: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("wellhead-bucket".into());
        let thread = thread.spawn_scoped(scope, || {
            // The call is correct at any priority.
            let _ = wellhead_sys::lower_thread_priority();
            call()
        });
        thread.map_err(incomplete)?.join().map_err(|_| incomplete("it panicked"))?
    })
}

/// Polls a future only on blocking threads, and holds none while it waits. `object_store` hashes
/// uploads and parses listings within its futures.
#[cfg(feature = "s3")]
pub async fn poll_off_workers<T: Send + 'static>(
    mut future: crate::BoxFuture<'static, T>,
) -> Result<T> {
    use std::task::{Context, Poll, Wake, Waker};

    struct Wakeup(tokio::sync::Notify);
    impl Wake for Wakeup {
        fn wake(self: Arc<Self>) {
            self.0.notify_one();
        }
    }

    let wakeup = Arc::new(Wakeup(tokio::sync::Notify::new()));
    loop {
        let waker = Waker::from(wakeup.clone());
        let poll = move || (future.as_mut().poll(&mut Context::from_waker(&waker)), future);
        future = match tokio::task::spawn_blocking(poll).await.map_err(incomplete)? {
            (Poll::Ready(output), _) => return Ok(output),
            (Poll::Pending, future) => future,
        };
        wakeup.0.notified().await;
    }
}

fn incomplete(error: impl std::fmt::Display) -> Error {
    Error::new(Code::DESTROY, format!("the blocking call did not complete: {error}"))
}
