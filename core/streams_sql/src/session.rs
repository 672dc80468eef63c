//! A SQL session, which compiles statements into one plan, and its JSON interface for the bindings.

use super::{Catalog, Entry, Kind, QueryResult};
use crate::expr::{Signature, udf};
use crate::plan::{self, NodeId, Plan};
use serde::{Deserialize, Serialize};
use wellhead_base::{Code, Error, Result};
use wellhead_sql::parse::{Grammar, parse_script};

/// A catalog together with the plan that its statements build.
#[derive(Clone, Default)]
pub struct Session {
    pub(crate) plan: Plan,
    pub(crate) catalog: Catalog,
}

impl Session {
    pub fn new() -> Session {
        Session::default()
    }
    /// Continues an existing plan, with names for some of its nodes.
    pub fn on(
        plan: Plan,
        names: impl IntoIterator<Item = (impl Into<String>, NodeId)>,
    ) -> Result<Session> {
        let entry = |(name, node): (_, NodeId)| Entry {
            name: Into::into(name),
            node: Some(node),
            source: None,
            sink: None,
            grace_ms: 0,
        };
        let catalog = Catalog::load(&plan, names.into_iter().map(entry).collect())?;
        Ok(Session { plan, catalog })
    }
    /// The plan of all statements so far.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }
    /// See [`Catalog::declare_function`].
    pub fn declare_function(&mut self, signature: Signature) -> Result<()> {
        self.catalog.declare_function(signature)
    }
    /// Executes a script and stops at the first error. Earlier statements stay in effect.
    pub fn run(&mut self, text: &str) -> Result<Vec<QueryResult>> {
        run(&mut self.catalog, &mut self.plan, text)
    }
    /// The plan node and kind of a stream or table. The node is created if necessary.
    pub fn node(&mut self, name: &str) -> Result<(NodeId, Kind)> {
        self.catalog.node(&mut self.plan, name)
    }
}

pub(crate) fn run(catalog: &mut Catalog, plan: &mut Plan, text: &str) -> Result<Vec<QueryResult>> {
    let _declared = udf::declare(&catalog.functions);
    catalog.is_application = true;
    parse_script(text, Grammar::Application)?
        .iter()
        .map(|s| catalog.execute(plan, &s.statement).map_err(|e| s.position.annotate(&e)))
        .collect()
}

/// An entry as the bindings keep it between calls.
#[derive(Serialize, Deserialize)]
struct SavedEntry {
    #[serde(flatten)]
    entry: Entry,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    queried: bool,
    #[serde(flatten)]
    details: super::catalog::EntryDetails,
}

#[derive(Deserialize)]
struct SavedCatalog {
    entries: Vec<SavedEntry>,
    registry: Option<String>,
    #[serde(default)]
    functions: Vec<Signature>,
}

#[derive(Serialize)]
struct RunOutput<'a> {
    plan: &'a Plan,
    catalog: Vec<SavedEntry>,
    answers: Vec<ResultWithKind<'a>>,
}
/// A statement's result and, if it has a node, whether that is a stream or a table.
#[derive(Serialize)]
struct ResultWithKind<'a> {
    #[serde(flatten)]
    answer: &'a QueryResult,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
}

/// Like [`Session::run`], for bindings that keep the plan and the catalog as JSON.
///
/// `catalog` is a list of entries such as `{"name":"orders","node":3}`, or an object with that list
/// as `entries`, a schema registry URL as `registry` and [`Signature`]s as `functions`. Returns
/// `{"plan":...,"catalog":[...],"answers":[...]}`.
pub fn run_json(plan: &str, catalog: &str, text: &str) -> Result<String> {
    let mut plan = Plan::from_json(plan)?;
    let wrong =
        |e: serde_json::Error| Error::invalid_arg(format!("the catalog cannot be read: {e}"));
    let (entries, registry, functions): (Vec<SavedEntry>, _, _) = match catalog.trim() {
        "" => (Vec::new(), None, Vec::new()),
        object if object.starts_with('{') => {
            let given: SavedCatalog = serde_json::from_str(object).map_err(wrong)?;
            (given.entries, given.registry, given.functions)
        }
        list => (serde_json::from_str(list).map_err(wrong)?, None, Vec::new()),
    };

    let mut c = Catalog::restore(
        &plan,
        entries.iter().map(|e| (e.entry.clone(), e.details.clone())).collect(),
    )?;
    entries.iter().filter(|e| e.queried).for_each(|e| c.mark_queried(&e.entry.name));
    c.registry = registry;
    functions.into_iter().try_for_each(|f| c.declare_function(f))?;

    let answers = run(&mut c, &mut plan, text)?;
    let has_rows =
        answers.iter().any(|a| matches!(a, QueryResult::Query(_) | QueryResult::Made { .. }));
    let checked = if has_rows { Some(plan.check()?) } else { None };
    let kind = |node: NodeId| {
        checked.as_ref().map(|c| match c.nodes[c.of_plan[node]].shape {
            plan::Kind::Stream => "stream",
            plan::Kind::Table => "table",
            plan::Kind::Global => "global",
        })
    };
    let answers = answers.iter().map(|answer| match answer {
        QueryResult::Query(node) | QueryResult::Made { node, .. } => {
            ResultWithKind { answer, kind: kind(*node) }
        }
        _ => ResultWithKind { answer, kind: None },
    });

    let saved = |e: &Entry| SavedEntry {
        entry: e.clone(),
        queried: c.is_queried(&e.name),
        details: c.entry_details(e),
    };
    let output = RunOutput {
        plan: &plan,
        catalog: c.entries().map(saved).collect(),
        answers: answers.collect(),
    };
    serde_json::to_string(&output)
        .map_err(|e| Error::new(Code::FAIL, format!("cannot serialize the result as JSON: {e}")))
}
