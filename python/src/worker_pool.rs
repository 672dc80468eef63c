//! The native worker pool of `ShareConsumer.run()`. No call blocks, so none releases the GIL.

use crate::message::Message;
use crate::share::{Events, ShareConsumer, exception};
use crate::wait::{self, ForkGuard};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::time::Duration;
use wellhead::{JobOutcome, PoolEvent};

#[pyclass(name = "_WorkerPool", module = "wellhead._wellhead", frozen)]
pub struct WorkerPool {
    engine: ForkGuard<wellhead::WorkerPool>,
    consumer: Py<ShareConsumer>,
}

#[pymethods]
impl WorkerPool {
    #[new]
    fn new(consumer: Py<ShareConsumer>, workers: i64, job_timeout: f64) -> PyResult<Self> {
        let (workers, timeout) =
            (workers.max(0) as usize, wait::seconds(Some(job_timeout.max(0.0))));
        let engine = consumer.get().call(|c| wellhead::WorkerPool::new(c, workers, timeout))?;
        Ok(Self { engine: ForkGuard::new(engine), consumer })
    }
    /// Passes each new job to `start`; Ctrl-C could discard a returned one. Returns the causes of
    /// cancellations and the consumer's events, or None once the pool has stopped.
    fn poll(&self, start: &Bound<'_, PyAny>) -> PyResult<Option<(Vec<String>, Events)>> {
        let consumer = self.consumer.get();
        consumer.call(|_| Ok(()))?;
        let (mut cancellations, mut events) = (Vec::new(), Vec::new());
        for event in self.engine.get().poll(Duration::ZERO).map_err(|e| exception(&e))? {
            match event {
                PoolEvent::Start(job) => {
                    for message in consumer.messages(job.batch(), Some(job.clone())) {
                        start.call1((message,))?;
                    }
                }
                PoolEvent::Cancel(_, cause) => cancellations.push(cause.message().to_owned()),
                PoolEvent::Consumer(event) => events.push(event),
                PoolEvent::Stopped => return Ok(None),
                _ => {}
            }
        }
        Ok(Some((cancellations, consumer.convert(start.py(), events)?)))
    }
    /// Accepts a job, or with a reason releases or rejects it.
    #[pyo3(signature = (message, reason = None, reject = false))]
    fn finish(&self, message: &Message, reason: Option<String>, reject: bool) -> PyResult<()> {
        let job = message.job().ok_or_else(|| PyValueError::new_err("the message is not a job"))?;
        let failure = if reject { JobOutcome::Reject } else { JobOutcome::Release };
        self.engine.get().finish(job.id(), &reason.map_or(JobOutcome::Accept, failure));
        Ok(())
    }
    fn stop(&self) {
        self.engine.get().stop(Duration::MAX);
    }
    fn close(&self) {
        self.engine.get().close();
    }
    fn handlers(&self) -> usize {
        self.engine.get().handlers()
    }
    fn is_idle(&self) -> bool {
        self.engine.get().is_idle()
    }
    fn event_fd(&self) -> i32 {
        self.engine.get().event_fd()
    }
}
