//! The threads that parse requests. The runtime's blocking pool would use ever different ones, and
//! the allocator keeps each thread's peak, which counts against `ulimit -d` for good.

use super::error::{IngestError, IngestResult};
use parking_lot::Mutex;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use tokio::sync::{Semaphore, oneshot};
use wellhead_base::{Code, Error, Result};

type Job = Box<dyn FnOnce() + Send>;

/// The threads end when this is dropped.
pub(super) struct Parsers {
    jobs: mpsc::Sender<Job>,
    idle: Arc<Semaphore>,
}

impl Parsers {
    pub fn start(threads: usize) -> Result<Parsers> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let queue = Arc::new(Mutex::new(queue));
        for _ in 0..threads {
            let queue = queue.clone();
            let work = move || {
                for job in std::iter::from_fn(|| queue.lock().recv().ok()) {
                    let _ = catch_unwind(AssertUnwindSafe(job));
                }
            };
            std::thread::Builder::new().name("wellhead-ingest".to_owned()).spawn(work).map_err(
                |e| Error::new(Code::FAIL, format!("cannot start a thread for HTTP ingest: {e}")),
            )?;
        }
        Ok(Parsers { jobs, idle: Arc::new(Semaphore::new(threads)) })
    }

    pub async fn run<T: Send + 'static>(
        &self,
        parse: impl FnOnce() -> IngestResult<T> + Send + 'static,
    ) -> IngestResult<T> {
        let permit = self.idle.clone().acquire_owned().await;
        let (sender, result) = oneshot::channel();
        let _ = self.jobs.send(Box::new(move || {
            let _permit = permit;
            let _ = sender.send(parse());
        }));
        result.await.map_err(|_| IngestError::unavailable("the request's parser has failed"))?
    }
}
