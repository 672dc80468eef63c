//! Query parameters. Each placeholder token is replaced by a typed literal before parsing, because
//! the text of a view or a stored query must be complete without its caller.

mod adaptation;
mod placeholders;
mod value;

pub(crate) use adaptation::Adaptation;
pub use value::Parameter;

use placeholders::{Context, Placeholder};
use serde_json::Value;
use sqlparser::tokenizer::Location;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use wellhead_base::{Error, Result};
use wellhead_streams::sql::{Position, offset};

/// The values of a script's placeholders: `?` and `$1` by position, and `$name` by name.
#[derive(Clone, Debug, Default)]
pub struct Parameters {
    /// By name, or by position from "1".
    values: BTreeMap<String, Parameter>,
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
        self.values.insert(self.positional.to_string(), value.into());
        self
    }

    /// Sets the value of `$name`.
    #[must_use]
    pub fn with_named(mut self, name: &str, value: impl Into<Parameter>) -> Parameters {
        self.values.insert(name.to_owned(), value.into());
        self
    }

    /// Reads a list of positional values, an object of named ones, or null for none. See
    /// [`Parameter::from_json`].
    pub fn from_json(json: &Value) -> Result<Parameters> {
        let read = |name: String, value| match Parameter::from_json(value) {
            Ok(value) => Ok((name, value)),
            Err(e) => Err(e.reworded(format!("the parameter ${name}: {e}"))),
        };
        let values: Result<_> = match json {
            Value::Null => Ok(BTreeMap::new()),
            Value::Array(all) => all.iter().zip(1..).map(|(v, n)| read(n.to_string(), v)).collect(),
            Value::Object(all) => all.iter().map(|(name, v)| read(name.clone(), v)).collect(),
            _ => Err(Error::invalid_arg("the parameters must be a list or an object")),
        };
        let positional = json.as_array().map_or(0, Vec::len);
        Ok(Parameters { values: values?, positional, adapts: false })
    }

    /// Lets bytes and times take the type of their place, for a language that has one type for
    /// several of SQL's. Only `Connection::execute` does that.
    #[doc(hidden)]
    #[must_use]
    pub fn adapting(self) -> Parameters {
        Parameters { adapts: true, ..self }
    }

    /// The names and numbers of a script's placeholders, in order.
    pub fn names_in(script: &str) -> Result<Vec<String>> {
        Ok(placeholders::find(script)?.into_iter().map(|found| found.name).collect())
    }

    /// Passes the script with these values to any call that takes SQL, as in
    /// `parameters.apply(script, |sql| builder.sql(sql))`. An error has its position in `script`.
    pub fn apply<T>(&self, script: &str, run: impl FnOnce(&str) -> Result<T>) -> Result<T> {
        Template::new(script)?.apply(self, run)
    }

    pub(crate) fn positional(&self) -> usize {
        self.positional
    }

    /// The value as a lookup compares it. None unless it needs no literal.
    pub(crate) fn key_value(&self, name: &str) -> Option<Value> {
        self.values.get(name)?.key_value()
    }

    /// Fails if a placeholder has no value, or a positional value has no placeholder.
    #[doc(hidden)]
    pub fn bind(&self, script: &str) -> Result<BoundScript> {
        Template::new(script)?.bind(self)
    }

    fn literal(&self, Placeholder { name, context, .. }: &Placeholder) -> Result<String> {
        let refused = |why| Err(Error::invalid_arg(format!("the parameter ${name} {why}")));
        let Some(value) = self.values.get(name) else { return refused("has no value") };
        let literal = value.literal();
        Ok(match (context, value.elements()) {
            (Context::Name, _) => return refused("is a value, and cannot be a name or a file"),
            (Context::InList, Some(elements)) => format!("({elements})"),
            (Context::Ordinal, _) if literal.parse::<i64>().is_ok() => {
                format!("(CAST({literal} AS int))")
            }
            // After a minus sign, a second one would start a comment.
            (Context::Literal, _) if !literal.starts_with('-') => literal,
            _ => format!("({literal})"),
        })
    }
}

/// A script and its placeholders, for any number of sets of values.
pub(crate) struct Template<'a> {
    script: &'a str,
    placeholders: Vec<Placeholder>,
}

impl<'a> Template<'a> {
    pub fn new(script: &'a str) -> Result<Template<'a>> {
        let placeholders = placeholders::find(script)?;
        Ok(Template { script, placeholders })
    }

    pub fn apply<T>(&self, values: &Parameters, run: impl FnOnce(&str) -> Result<T>) -> Result<T> {
        let bound = self.bind(values)?;
        run(&bound.text).map_err(|e| bound.relocate(&e))
    }

    fn bind(&self, values: &Parameters) -> Result<BoundScript> {
        let script = self.script;
        let mut bound = BoundScript { original: script.to_owned(), ..BoundScript::default() };
        let (mut copied, mut used) = (0, BTreeSet::new());
        for found in &self.placeholders {
            let literal = values.literal(found);
            bound.text.push_str(&script[copied..found.bytes.start]);
            let start = bound.text.len();
            bound.text.push_str(&literal.map_err(|e| found.position.annotate(&e))?);
            copied = found.bytes.end;
            bound.replacements.push((found.bytes.clone(), start..bound.text.len()));
            used.insert(&found.name);
        }
        bound.text.push_str(&script[copied..]);

        match (1..=values.positional).find(|n| !used.contains(&n.to_string())) {
            Some(n) => Err(Error::invalid_arg(format!(
                "the parameter ${n} has a value, but no placeholder: write ? or ${n}"
            ))),
            None => Ok(bound),
        }
    }
}

/// A script whose placeholders were replaced.
#[derive(Default)]
pub struct BoundScript {
    pub text: String,
    original: String,
    /// The bytes of each placeholder in `original`, and of its literal in `text`.
    replacements: Vec<(Range<usize>, Range<usize>)>,
}

impl BoundScript {
    /// Translates an error's position to the script as it was written.
    pub fn relocate(&self, error: &Error) -> Error {
        match error.position().and_then(|at| self.written_position(at.into())) {
            Some(Position { line, column }) => error.moved_to(line, column),
            None => error.clone(),
        }
    }

    /// None before the first placeholder.
    fn written_position(&self, at: Location) -> Option<Position> {
        let at = offset(&self.text, at);
        let (written, literal) = self.replacements.iter().rfind(|(_, new)| new.start <= at)?;
        let at = at.checked_sub(literal.end).map_or(written.start, |past| written.end + past);
        Some(Position::START.after(self.original.get(..at)?))
    }
}
