//! Runs the independent parts of a request concurrently.

use tokio::task::JoinSet;

const CONCURRENCY_MAX: usize = 256;

/// Returns the outputs in the order of the futures.
pub(crate) async fn join_all<T: Send + 'static>(
    futures: Vec<impl Future<Output = T> + Send + 'static>,
) -> Vec<T> {
    let (mut rest, mut outputs) = (futures.into_iter().enumerate().peekable(), Vec::new());
    while rest.peek().is_some() {
        let mut running = JoinSet::new();
        for (index, future) in rest.by_ref().take(CONCURRENCY_MAX) {
            running.spawn(async move { (index, future.await) });
        }
        outputs.extend(running.join_all().await);
    }
    outputs.sort_by_key(|(index, _)| *index);
    outputs.into_iter().map(|(_, output)| output).collect()
}
