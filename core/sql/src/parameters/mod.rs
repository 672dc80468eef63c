//! Query parameters.
//!
//! A query or a change is parsed with its placeholders, and the binder reads their values. Only
//! where the text itself needs a value does a literal replace the placeholder: a definition is
//! stored as text, and the parser reads the lengths of windows.

pub(crate) mod literals;
pub(crate) mod placeholders;
mod value;

use crate::parse::Grammar;
pub use value::Parameter;

use literals::WithLiterals;
use placeholders::Placeholder;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};

/// The values of a script's placeholders: `?` and `$1` by position, and `$name` by name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Parameters {
    /// By name, or by position from "1".
    values: Arc<BTreeMap<String, Parameter>>,
    positional: usize,
    /// See [`Parameters::adapting`].
    adapts: bool,
}

impl Parameters {
    pub fn new() -> Parameters {
        Parameters::default()
    }

    /// Adds the next positional value.
    #[must_use]
    pub fn with(mut self, value: impl Into<Parameter>) -> Parameters {
        self.positional += 1;
        Arc::make_mut(&mut self.values).insert(self.positional.to_string(), value.into());
        self
    }

    /// Sets the value of `$name`.
    #[must_use]
    pub fn with_named(mut self, name: &str, value: impl Into<Parameter>) -> Parameters {
        Arc::make_mut(&mut self.values).insert(name.to_owned(), value.into());
        self
    }

    /// Reads a list of positional values, an object of named ones, or null for none. See
    /// [`Parameter::from_json`].
    pub fn from_json(json: &Value) -> Result<Parameters> {
        let read = |name: String, value| match Parameter::from_json(value) {
            Ok(value) => Ok((name, value)),
            Err(e) => Err(e.reworded(format!("the parameter ${name}: {e}"))),
        };
        let values: Result<BTreeMap<_, _>> = match json {
            Value::Null => Ok(BTreeMap::new()),
            Value::Array(all) => all.iter().zip(1..).map(|(v, n)| read(n.to_string(), v)).collect(),
            Value::Object(all) => all.iter().map(|(name, v)| read(name.clone(), v)).collect(),
            _ => Err(Error::invalid_arg("the parameters must be a list or an object")),
        };
        let positional = json.as_array().map_or(0, Vec::len);
        Ok(Parameters { values: values?.into(), positional, adapts: false })
    }

    /// Lets bytes, floats and times take the type of their place, for a language that has one type
    /// for several of SQL's.
    #[doc(hidden)]
    #[must_use]
    pub fn adapting(self) -> Parameters {
        Parameters { adapts: true, ..self }
    }

    /// The names and numbers of a script's placeholders, in order.
    pub fn names_in(script: &str) -> Result<Vec<String>> {
        Ok(placeholders::find(script, Grammar::Connection)?
            .into_iter()
            .map(|found| found.name)
            .collect())
    }

    /// Passes the script with these values to any call that takes SQL, as in
    /// `parameters.apply(script, |sql| builder.sql(sql))`. An error has its position in `script`.
    pub fn apply<T>(&self, script: &str, run: impl FnOnce(&str) -> Result<T>) -> Result<T> {
        let placeholders = placeholders::find(script, Grammar::Connection)?;
        self.check(&placeholders)?;
        let replaced = WithLiterals::new(script, &placeholders, self);
        run(&replaced.text).map_err(|e| replaced.relocate(&e))
    }

    #[doc(hidden)]
    pub fn get(&self, name: &str) -> Option<&Parameter> {
        self.values.get(name)
    }

    /// The name and own type of each value that is to take the type of its place.
    pub(crate) fn adaptable(&self) -> impl Iterator<Item = (&String, crate::SqlType)> {
        let values = self.values.iter().filter(|(_, value)| self.adapts || value.is_mixed());
        values.filter_map(|(name, value)| Some((name, value.adaptable_type()?)))
    }

    /// Fails if a placeholder has no value, or a positional value has no placeholder.
    pub(crate) fn check(&self, placeholders: &[Placeholder]) -> Result<()> {
        if let Some(Placeholder { name, position, .. }) =
            placeholders.iter().find(|found| self.get(&found.name).is_none())
        {
            let why = format!("the parameter ${name} has no value");
            return Err(position.annotate(&Error::sql(SqlState::UndefinedParameter, why)));
        }

        let used: BTreeSet<&str> = placeholders.iter().map(|found| &*found.name).collect();
        match (1..=self.positional).find(|n| !used.contains(&*n.to_string())) {
            Some(n) => Err(Error::invalid_arg(format!(
                "the parameter ${n} has a value, but no placeholder: write ? or ${n}"
            ))),
            None => Ok(()),
        }
    }
}
