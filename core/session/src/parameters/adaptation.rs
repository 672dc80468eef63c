//! Gives bytes and times the types of their places, as PostgreSQL does for Go's drivers.
//!
//! Go passes a document as `[]byte`, and a date as `time.Time`. Each statement is described with
//! placeholders for those values, as if a client had prepared it, before it gets their literals.

use super::{Parameter, Parameters};
use crate::Connection;
use wellhead_base::Result;
use wellhead_sql::syntax::Parsed;
use wellhead_sql::{Describer, SqlType, with_large_stack};

pub(crate) struct Adaptation<'a> {
    parameters: &'a Parameters,
    /// The name and own type of `$1`, `$2` and so on.
    adaptable: Vec<(&'a String, SqlType)>,
    /// The script, with those placeholders.
    statements: Vec<Parsed>,
}

impl<'a> Adaptation<'a> {
    /// None if no value depends on its place, or if the grammar needs a literal for one.
    pub fn of(db: &Connection, script: &str, parameters: &'a Parameters) -> Option<Adaptation<'a>> {
        if !parameters.adapts {
            return None;
        }
        let values = parameters.values.iter();
        let adaptable: Vec<_> =
            values.filter_map(|(name, value)| Some((name, value.adaptable_type()?))).collect();
        if adaptable.is_empty() {
            return None;
        }

        let mut numbered = parameters.clone();
        for ((name, _), number) in adaptable.iter().zip(1..) {
            numbered = numbered.with_named(name, Parameter::numbered(number));
        }
        let statements = numbered.apply(script, |text| db.parse(text)).ok()?;
        Some(Adaptation { parameters, adaptable, statements })
    }

    pub fn statement_count(&self) -> usize {
        self.statements.len()
    }

    /// The values for one statement, once the earlier ones have run.
    pub fn values(&self, db: &mut Connection, at: usize) -> Result<Parameters> {
        let mut values = self.parameters.clone();
        let statement = &self.statements[at];
        if !statement.text.contains('$') {
            return Ok(values);
        }

        // The run of an invalid statement reports its error, at the position that the user wrote.
        let own_types = self.adaptable.iter().map(|(_, ty)| ty.clone()).collect();
        let describe = || db.describe_with(statement, Describer::preferring(own_types));
        let places = with_large_stack(describe).map_or_default(|found| found.parameters);

        for ((name, _), place) in self.adaptable.iter().zip(places) {
            if let Some(place) = place {
                let value = self.parameters.values[*name].adapted(&place.ty);
                let value = value.map_err(|e| e.reworded(format!("the parameter ${name}: {e}")))?;
                values = values.with_named(name, value);
            }
        }
        Ok(values)
    }
}
