//! The SQL session, for `wellhead/_session.py`. Python runs one-off queries itself, since their
//! result is a lazy data frame.

use crate::frame::Frame;
use crate::push_query::PushQuery;
use crate::streams::raise;
use crate::wait::{self, seconds};
use arrow_array::RecordBatch;
use pyo3::prelude::*;
use serde_json::{Value, json};
use std::sync::Arc;
use wellhead::streams::chunk::kernel;
use wellhead::streams::logical::SqlType;
use wellhead::streams::sql::Catalog;
use wellhead::streams::topic_schema::TopicSchema;
use wellhead_base::{Error, Result};
use wellhead_session::{
    BoundScript, Connection, Namespace, Output, Parameters, Relation, Scope, Session,
    SessionOptions, is_file, parse_script,
};
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::inputs;

/// The SQL parser is recursive, so it gets a main thread's stack.
pub const STACK_BYTES: usize = 8 << 20;

type Pairs = Vec<(String, String)>;

#[pyclass(name = "_Catalog", module = "wellhead._wellhead", frozen)]
pub struct SqlCatalog(pub Catalog);

pub fn parameters(json: &str) -> Result<Parameters> {
    Parameters::from_json(&serde_json::from_str(json).map_err(invalid)?)
}

fn invalid(e: serde_json::Error) -> Error {
    Error::invalid_arg(e.to_string())
}

/// The names and numbers of a script's placeholders.
#[pyfunction]
pub fn _placeholders(script: &str) -> PyResult<Vec<String>> {
    Parameters::names_in(script).map_err(|e| raise(&e))
}

/// A parsed script, with the values of its parameters.
#[pyclass(name = "_Script", module = "wellhead._wellhead", frozen)]
pub struct Script {
    bound: BoundScript,
    statements: Arc<[Parsed]>,
}

/// What the session has done with a script.
#[derive(IntoPyObject)]
struct Executed {
    declared: SqlCatalog,
    catalog: SqlCatalog,
    /// JSON, by `describe`.
    relations: String,
    /// Names, each with its error.
    missing: Pairs,
    warnings: Vec<String>,
    message: String,
    rows: Option<Frame>,
    query: Option<PushQuery>,
}

impl Script {
    /// In the connection's dialect and time zone.
    pub fn of_connection(connection: &Connection, text: &str, params: &str) -> Result<Script> {
        let bound = parameters(params)?.for_connection().bind(text)?;
        let statements = connection.parse(&bound.text).map_err(|e| bound.relocate(e))?;
        Ok(Script { bound, statements: statements.into() })
    }
}

#[pymethods]
impl Script {
    #[new]
    fn new(py: Python<'_>, text: String, params: String) -> PyResult<Script> {
        let parse = move || {
            let bound = parameters(&params)?.bind(&text)?;
            let statements = parse_script(&bound.text).map_err(|e| bound.relocate(e))?;
            Ok(Script { bound, statements: statements.into() })
        };
        wait::run_with_stack(py, STACK_BYTES, parse)?.map_err(|e| raise(&e))
    }

    /// The last statement at its position in the script, if it is a one-off query.
    fn one_off(&self) -> Option<String> {
        let last = self.statements.last().filter(|s| is_one_off(s));
        last.map(Parsed::positioned_text)
    }

    fn is_continuous(&self) -> bool {
        let last = self.statements.last().map(|last| &last.statement);
        matches!(last, Some(Statement::Select(_)))
    }

    /// The names that it reads, apart from files.
    fn inputs(&self) -> Vec<String> {
        let all = self.statements.iter().flat_map(|parsed| inputs(&parsed.statement));
        all.map(|i| i.0).filter(|name| !is_file(name)).collect()
    }

    fn __len__(&self) -> usize {
        self.statements.len()
    }

    /// Translates the position in an error message to the script as it was written.
    fn relocate(&self, message: String) -> String {
        self.bound.relocate_message(&message).unwrap_or(message)
    }

    /// Executes all but a one-off query, whose names it resolves. `frames` are the names of the
    /// caller's tables, and `topics` the name, source and typed columns of the caller's topics.
    /// Without `frames`, no name is a file either.
    fn execute(
        &self,
        py: Python<'_>,
        client: Pairs,
        timeout: f64,
        declared: Option<&SqlCatalog>,
        frames: Option<Vec<String>>,
        topics: Vec<(String, String, Pairs)>,
    ) -> PyResult<Executed> {
        crate::log::install_subscriber();
        let statements = self.statements.clone();
        let has_earlier_scripts = declared.is_some();
        let mut declared = declared.map_or_default(|catalog| catalog.0.clone());
        let work = move || {
            for (name, source, columns) in topics {
                let typed = columns.into_iter().map(|(name, ty)| Ok((name, SqlType::parse(&ty)?)));
                let source = serde_json::from_str(&source).map_err(invalid)?;
                declared.add_topic(&name, source, typed.collect::<Result<_>>()?)?;
            }
            let mut names = Namespace::new(&client, seconds(Some(timeout)))?;
            declared.registry.clone_from(&names.declared.registry);
            names.declared = declared;
            let mut session = Session::new(names, SessionOptions::default());
            session.options.replaces_declarations = has_earlier_scripts;
            execute(session, &statements, frames.as_deref())
        };
        wait::run_with_stack(py, STACK_BYTES, work)?.map_err(|e| raise(&self.bound.relocate(e)))
    }
}

fn is_one_off(parsed: &Parsed) -> bool {
    matches!(parsed.statement, Statement::OneOff { .. })
}

fn execute(mut session: Session, script: &[Parsed], frames: Option<&[String]>) -> Result<Executed> {
    let remedy = "but this session only reads: run other statements with QueryClient, \
                  `%%wellhead --server` or `wellhead sql`";
    let (mut scope, mut output, mut query) = (Scope::default(), Output::default(), None);
    if let Some(last) = session.declare_all(script, remedy)? {
        let is_external = |name: &str| {
            frames.is_some_and(|all| all.iter().any(|frame| frame == name) || is_file(name))
        };
        scope = match &last.statement {
            ask @ Statement::OneOff { .. } => session.names.resolve(ask, &is_external)?,
            _ => session.resolve(last)?,
        };
        output.warnings.clone_from(&scope.warnings);
        match &last.statement {
            Statement::OneOff { .. } => {}
            Statement::Select(select) => {
                let opened = session.open(select, &scope.catalog);
                query = Some(PushQuery::new(opened.map_err(|e| last.position.annotate(&e))?));
            }
            _ => session.read(last, &scope, &mut output)?,
        }
    }
    output.warnings.extend(session.names.protect_tables(script));
    let rows = output.chunks.pop().map(|c| RecordBatch::try_new(c.schema.arrow(), c.columns));
    let relations = scope.relations.iter().map(|relation| describe(&scope.catalog, relation));
    Ok(Executed {
        relations: relations.collect::<Result<Value>>()?.to_string(),
        missing: scope.missing.into_iter().map(|(n, e)| (n, e.message().to_owned())).collect(),
        declared: SqlCatalog(session.names.declared),
        catalog: SqlCatalog(scope.catalog),
        warnings: output.warnings,
        message: output.message,
        rows: rows.transpose().map_err(kernel)?.as_ref().map(Frame::new),
        query,
    })
}

fn describe(catalog: &Catalog, Relation { name, schema, .. }: &Relation) -> Result<Value> {
    let stored = schema.iter().flat_map(TopicSchema::columns);
    let values = schema
        .iter()
        .filter(|s| s.format == wellhead::streams::Format::Json)
        .flat_map(|schema| &schema.value);
    let precise = values.filter(|column| column.has_microseconds).map(|column| &*column.name);
    Ok(json!({
        "name": name,
        "microseconds": precise.collect::<Value>(),
        "source": catalog.find(name)?.0.source,
        "columns": catalog.columns(name)?,
        "zones": stored.filter_map(|column| Some((column.name, column.zone?))).collect::<Value>(),
        "pandas": schema.as_ref().and_then(TopicSchema::pandas_metadata),
    }))
}
