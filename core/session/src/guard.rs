//! Restrictions for a front end that runs the SQL of other users.

use crate::namespace::Namespace;
use crate::scope::Scope;
use arrow_array::Array;
use std::any::Any;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::chunk::Chunk;
use wellhead_sql::syntax::Statement;
use wellhead_streams_sql::memory::MemoryLimit;

/// Accepts or refuses each query once its names are resolved, including those that a change runs.
/// A session with a guard takes no name for a file.
pub type QueryGuard = fn(&Namespace, &Statement, &Scope) -> Result<()>;

/// Waits until a one-off query may start, while the callback returns true. The query holds the
/// result until it ends.
pub type Admission =
    Arc<dyn Fn(&Scope, &mut dyn FnMut() -> bool) -> Result<Box<dyn Any>> + Send + Sync>;

/// Counts the rows that a statement holds in memory against its session's limit.
pub(crate) struct RowBudget {
    limit: Option<MemoryLimit>,
    used_bytes: usize,
}

impl RowBudget {
    pub fn new(limit: Option<MemoryLimit>) -> RowBudget {
        RowBudget { limit, used_bytes: 0 }
    }

    pub fn charge(&mut self, chunk: &Chunk) -> Result<()> {
        let Some(limit_bytes) = self.limit.map(MemoryLimit::bytes) else { return Ok(()) };
        for column in &chunk.columns {
            // Slices share their buffers.
            let sliced = column.to_data().get_slice_memory_size();
            self.used_bytes += sliced.unwrap_or_else(|_| column.get_array_memory_size());
        }
        if self.used_bytes > limit_bytes {
            return Err(Error::sql(
                SqlState::OutOfMemory,
                format!(
                    "the rows of this statement exceed the memory limit of {} MiB: select fewer at once",
                    limit_bytes >> 20
                ),
            ));
        }
        Ok(())
    }
}
