//! An async wrapper for the blocking calls of [`App`]. It works on any runtime.

use super::{App, DroppedRecords, ExtendedMetrics, Metrics, State};
use crate::chunk::Chunk;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wellhead_base::{Code, Result};
use wellhead_streams_engine::keys::Keys;

/// Long waits are split into slices, so that a dropped future does not keep the application alive.
const WAIT_SLICE: Duration = Duration::from_millis(200);

/// A shared handle: `AsyncApp::from(App::start(..)?)`. The application stops, without a commit,
/// when the last handle is dropped and no call is in progress. Dropping a future does not cancel
/// its request.
#[derive(Clone)]
pub struct AsyncApp(Arc<App>);

impl From<App> for AsyncApp {
    fn from(app: App) -> Self {
        Self(Arc::new(app))
    }
}

impl AsyncApp {
    /// As [`App::wait_running`].
    pub async fn wait_running(&self, timeout: Duration) -> Result<()> {
        self.wait(App::wait_running, timeout).await
    }
    /// As [`App::wait_ended`].
    pub async fn wait_ended(&self, timeout: Duration) -> Result<()> {
        self.wait(App::wait_ended, timeout).await
    }
    /// As [`App::table`].
    pub async fn table(&self, node: usize, timeout: Duration) -> Result<Chunk> {
        self.call(move |app| app.table(node, timeout)).await
    }
    /// As [`App::find`].
    pub async fn find(&self, node: usize, keys: Keys, timeout: Duration) -> Result<Chunk> {
        self.call(move |app| app.find(node, keys, timeout)).await
    }
    /// As [`App::metrics`].
    pub async fn metrics(&self, timeout: Duration) -> Result<Metrics> {
        self.call(move |app| app.metrics(timeout)).await
    }
    /// As [`App::extended_metrics`].
    pub async fn extended_metrics(&self, timeout: Duration) -> Result<ExtendedMetrics> {
        self.call(move |app| app.extended_metrics(timeout)).await
    }
    /// As [`App::dropped_records`].
    pub async fn dropped_records(&self, timeout: Duration) -> Result<DroppedRecords> {
        self.call(move |app| app.dropped_records(timeout)).await
    }
    /// As [`App::commit`].
    pub async fn commit(&self, timeout: Duration) -> Result<()> {
        self.call(move |app| app.commit(timeout)).await
    }
    /// As [`App::catch_up`].
    pub async fn catch_up(&self, timeout: Duration) -> Result<()> {
        self.call(move |app| app.catch_up(timeout)).await
    }
    /// As [`App::stop`].
    pub async fn stop(&self, timeout: Duration) -> Result<()> {
        self.call(move |app| app.stop(timeout)).await
    }
    /// The underlying handle, for calls that do not block.
    pub fn sync(&self) -> &App {
        &self.0
    }

    async fn wait(&self, wait: fn(&App, Duration) -> Result<()>, timeout: Duration) -> Result<()> {
        let began = Instant::now();
        loop {
            let left = timeout.saturating_sub(began.elapsed());
            match self.call(move |app| wait(app, left.min(WAIT_SLICE))).await {
                // The application itself may have failed with this code.
                Err(e) if e.code == Code::TIMED_OUT && left > WAIT_SLICE => {
                    if let State::Failed(error) = self.0.state() {
                        return Err(error);
                    }
                }
                done => return done,
            }
        }
    }

    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&App) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.0.check_not_in_callback()?;
        let app = self.0.clone();
        wellhead_net::spawn_blocking(move || call(&app)).await?
    }
}
