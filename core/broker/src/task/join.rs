//! Runs the independent parts of a request concurrently.

use tokio::task::JoinSet;

const CONCURRENCY_MAX: usize = 256;

/// Returns the outputs in the order of the items. Futures are large, so they are created as needed.
pub(crate) async fn join_all<I, T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    items: Vec<I>,
    start: impl Fn(I) -> F,
) -> Vec<T> {
    let (mut rest, mut outputs) = (items.into_iter().enumerate().peekable(), Vec::new());
    while rest.peek().is_some() {
        let mut running = JoinSet::new();
        for (index, item) in rest.by_ref().take(CONCURRENCY_MAX) {
            let future = start(item);
            running.spawn(async move { (index, future.await) });
        }
        outputs.extend(running.join_all().await);
    }
    outputs.sort_by_key(|(index, _)| *index);
    outputs.into_iter().map(|(_, output)| output).collect()
}
