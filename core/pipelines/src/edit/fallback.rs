//! What prevents a backfill, and how an edit that release 0.3 accepts goes ahead despite that.
//!
//! That release applies a stateless edit to new rows only, and leaves the dependents' plans alone.
//! Each query falls back to the first of these, and then to the second.

use crate::catalog::{Object, ObjectId};
use std::collections::BTreeMap;
use wellhead_base::Error;

pub enum Refusal {
    /// The earlier rows of this query cannot follow the edit.
    Obstacle(Obstacle),
    Other(Error),
}

#[derive(Clone)]
pub struct Obstacle {
    pub query: ObjectId,
    pub name: String,
    pub kind: &'static str,
    pub why: String,
    /// The query has no fallback.
    pub is_required: bool,
    pub breaks_schema: bool,
}

/// By query, with the reason.
#[derive(Default)]
pub struct Fallbacks {
    pub new_rows_only: BTreeMap<ObjectId, String>,
    pub kept_definitions: BTreeMap<ObjectId, String>,
}

impl Fallbacks {
    /// Returns false if the query has none left. `root` is the statement's own object.
    pub fn add(&mut self, obstacle: &Obstacle, root: &Object) -> bool {
        let Obstacle { query, why, is_required, .. } = obstacle;
        !is_required
            && (self.new_rows_only.insert(*query, why.clone()).is_none()
                || *query != root.id && self.kept_definitions.insert(*query, why.clone()).is_none())
    }
}

impl Obstacle {
    pub fn to_error(&self) -> Error {
        let Obstacle { name, why, .. } = self;
        let start_over = match self.kind {
            "pipeline" => "use DROP PIPELINE",
            _ => "drop its result with DELETE TOPIC",
        };
        Error::invalid_arg(if self.breaks_schema {
            format!(
                "CREATE OR REPLACE cannot change the key of {name}, or a column's type, without \
                 writing its topic again, but {why}. Otherwise use a new name, or drop {name} \
                 with DELETE TOPIC"
            )
        } else {
            format!(
                "the edit needs {name} to be computed again, but {why}. To edit it anyway, use \
                 CREATE OR REPLACE {} {name} WITH (backfill = false) AS ...: unchanged \
                 aggregates then keep their totals, and new ones start empty. A result without \
                 an unchanged one may count only the input that is left. To start over, {start_over}",
                self.kind.to_uppercase()
            )
        })
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        Refusal::Other(error)
    }
}
