//! Prepared scripts, and those that a connection keeps by their text.

use crate::lookup::KeyLookup;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::lock::Mutex;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_sql::{Describer, Script};
use wellhead_streams_sql::Catalog;

/// Their syntax trees are up to a hundred times as large.
const CACHED_TEXT_BYTES_MAX: usize = 32 << 10;

/// A script that is parsed once, and runs with any values on any connection to its cluster.
///
/// A lookup by key also keeps its plan, until its table is redefined. The plan of any other
/// statement depends on its values, which choose the keys and times that it reads.
pub struct Prepared {
    pub(crate) script: Script,
    pub(crate) lookup: Mutex<Option<Arc<KeyLookup>>>,
}

impl Prepared {
    pub(crate) fn new(script: Script) -> Prepared {
        Prepared { script, lookup: Mutex::default() }
    }

    #[doc(hidden)]
    pub fn script(&self) -> &Script {
        &self.script
    }

    /// Plans its query for any values, unless it has a plan for this revision of the table. There
    /// is none if a placeholder is no part of the key. It needs a large stack.
    pub(crate) fn plan_lookup(&self, revision: u64, catalog: &Catalog) {
        let mut kept = self.lookup.lock();
        let Some(query) = self.query().and_then(|parsed| parsed.statement.query()) else { return };
        if kept.as_ref().is_none_or(|lookup| lookup.revision != revision) {
            let bound = Describer::generic_plan(query, catalog, self.script.placeholders());
            let lookup = bound.ok().and_then(|bound| KeyLookup::of(&bound, catalog));
            let count = self.script.placeholders().len();
            *kept = lookup.filter(|lookup| lookup.parameter_count() == count).map(Arc::new);
        }
    }

    /// Whether it is one query that ends, whose rows can be streamed.
    #[doc(hidden)]
    pub fn is_query(&self) -> bool {
        self.query().is_some_and(|only| matches!(only.statement, Statement::OneOff { .. }))
    }

    /// Its only statement, if that has a result and changes nothing.
    pub(crate) fn query(&self) -> Option<&Parsed> {
        match self.script.statements()? {
            [query] if query.statement.is_read() => Some(query),
            _ => None,
        }
    }
}

#[derive(Default)]
pub(crate) struct PreparedCache {
    by_text: HashMap<String, Arc<Prepared>>,
    text_bytes: usize,
}

impl PreparedCache {
    pub fn get(&self, text: &str) -> Option<&Arc<Prepared>> {
        self.by_text.get(text)
    }

    pub fn add(&mut self, prepared: &Arc<Prepared>) {
        let text = prepared.script.text();
        if text.len() > CACHED_TEXT_BYTES_MAX / 2 {
            return;
        }
        if self.text_bytes + text.len() > CACHED_TEXT_BYTES_MAX {
            *self = PreparedCache::default();
        }
        self.text_bytes += text.len();
        self.by_text.insert(text.to_owned(), prepared.clone());
    }
}
