//! The object behind a test driver handle.
//!
//! Calls are serialized. A callback that calls its own driver fails, because it would see a partly
//! processed batch.

use parking_lot::ReentrantMutex;
use std::cell::RefCell;
use std::collections::BTreeMap;
use wellhead::streams::ops::Functions;
use wellhead::streams::{Plan, TestDriver};
use wellhead_base::{Code, Error, Result};

/// A test driver and what it needs to start again.
pub struct Driver {
    plan: Plan,
    functions: Functions,
    inner: ReentrantMutex<RefCell<TestDriver>>,
}

impl Driver {
    pub(crate) fn new(
        plan: Plan,
        functions: Functions,
        partitions: &BTreeMap<String, i32>,
    ) -> Result<Driver> {
        let inner = TestDriver::with_partitions(&plan, functions.clone(), partitions)?;
        Ok(Driver { plan, functions, inner: ReentrantMutex::new(RefCell::new(inner)) })
    }
    pub(crate) fn restart(&self) -> Result<()> {
        self.with(|d| d.restart(&self.plan, self.functions.clone()))
    }
    pub(crate) fn with<T>(&self, f: impl FnOnce(&mut TestDriver) -> Result<T>) -> Result<T> {
        let inner = self.inner.lock();
        let mut driver = inner.try_borrow_mut().map_err(|_| {
            Error::new(
                Code::STATE,
                "a function of the plan cannot call the driver that is running it",
            )
        })?;
        f(&mut driver)
    }
}
