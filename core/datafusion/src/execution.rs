//! Polls a plan on the runtime's threads, so that the caller can cancel one that does not yield.

use datafusion::arrow::array::RecordBatch;
use datafusion::common::{Result, exec_err};
use datafusion::execution::SendableRecordBatchStream;
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use wellhead_query::Cancellation;

/// How long a cancelled query may take to return its memory, before the next one starts anyway.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// Computes one batch for each request. Dropping it cancels the query.
pub struct Execution {
    requests: UnboundedSender<()>,
    is_requested: bool,
    /// Not tokio's channel: its timers stop while all of the runtime's threads are busy.
    batches: Receiver<Option<Result<RecordBatch>>>,
    task: JoinHandle<()>,
    cancellation: Cancellation,
}

impl Execution {
    pub fn start(
        runtime: &Runtime,
        stream: SendableRecordBatchStream,
        cancellation: Cancellation,
    ) -> Execution {
        let ((requests, mut requested), (sender, batches)) = (unbounded(), channel());
        let task = runtime.spawn(async move {
            // As a local variable, it is dropped before the sender.
            let mut stream = stream.fuse();
            while requested.next().await.is_some() && sender.send(stream.next().await).is_ok() {}
        });
        Execution { requests, is_requested: false, batches, task, cancellation }
    }

    pub fn poll(&mut self, timeout: Duration) -> Poll<Option<Result<RecordBatch>>> {
        if !self.is_requested {
            // If the task has ended, `batches` is disconnected too.
            let _ = self.requests.unbounded_send(());
        }
        let received = self.batches.recv_timeout(timeout);
        self.is_requested = received.is_err();
        match received {
            Ok(batch) => Poll::Ready(batch),
            Err(RecvTimeoutError::Timeout) => Poll::Pending,
            Err(_) => Poll::Ready(Some(exec_err!("the query ended early"))),
        }
    }
}

impl Drop for Execution {
    fn drop(&mut self) {
        self.cancellation.cancel();
        self.task.abort();
        while self.batches.recv_timeout(RELEASE_TIMEOUT).is_ok() {}
    }
}
