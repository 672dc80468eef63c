//! A running program for programs of futures: each call of [`App`] that waits, awaited on any
//! runtime.

use super::{App, Metrics, State, Told};
use crate::chunk::Chunk;
use crate::keys::Keys;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wellhead_base::{Code, Result};

/// A wait is made of slices, so that one which nobody awaits any more does not keep the program.
const WAIT_SLICE: Duration = Duration::from_millis(200);

/// A shared handle: `AsyncApp::from(App::start(..)?)`. The program stops, without a commit, when
/// the last one is dropped and no call is under way. A question whose future is dropped is still
/// put to the program.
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
    /// As [`App::told`].
    pub async fn told(&self, timeout: Duration) -> Result<Told> {
        self.call(move |app| app.told(timeout)).await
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
    /// The same program, for calls that do not wait.
    pub fn sync(&self) -> &App {
        &self.0
    }

    async fn wait(&self, wait: fn(&App, Duration) -> Result<()>, timeout: Duration) -> Result<()> {
        let began = Instant::now();
        loop {
            let left = timeout.saturating_sub(began.elapsed());
            match self.call(move |app| wait(app, left.min(WAIT_SLICE))).await {
                // A program may have failed with that code, too: then it is said at once.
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
        self.0.outside()?;
        let app = self.0.clone();
        wellhead_net::aside(move || call(&app)).await?
    }
}
