//! What a consumer and its batches share.

use crate::errors;
use crate::wait::Kept;
use pyo3::prelude::*;
use std::sync::atomic::{AtomicBool, Ordering};

/// The engine's consumer and whether it is closed; batches hold it to commit.
pub struct Handle {
    pub engine: Kept<wellhead::Consumer>,
    pub closed: AtomicBool,
}

impl Handle {
    pub fn engine(&self) -> PyResult<&wellhead::Consumer> {
        self.engine.check("Consumer")?;
        if self.closed.load(Ordering::Relaxed) {
            return Err(errors::closed("Consumer closed"));
        }
        Ok(self.engine.get())
    }
}
