//! State shared between a consumer and its batches.

use crate::errors;
use crate::wait::ForkGuard;
use pyo3::prelude::*;
use std::sync::atomic::{AtomicBool, Ordering};

/// The engine's consumer and whether it is closed; batches hold it to commit.
pub struct ConsumerHandle {
    pub engine: ForkGuard<wellhead::Consumer>,
    pub closed: AtomicBool,
}

impl ConsumerHandle {
    pub fn engine(&self) -> PyResult<&wellhead::Consumer> {
        self.engine.check("Consumer")?;
        if self.closed.load(Ordering::Relaxed) {
            return Err(errors::closed("Consumer closed"));
        }
        Ok(self.engine.get())
    }
}
