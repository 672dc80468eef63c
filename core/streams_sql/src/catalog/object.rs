//! A stream, table or view of the catalog, and how it is derived from its entry.

use super::{Entry, EntryDetails, KEY_COPY};
use crate::Kind;
use crate::logical_types::LogicalTypes;
use crate::plan::{self, Checked, NodeOp, Plan, Sink, Source, SourceKind};
use crate::types::Schema;
use std::sync::Arc;
use wellhead_base::{Error, Result};

#[derive(Clone)]
pub(super) struct CatalogObject {
    pub entry: Entry,
    pub kind: Kind,
    pub schema: Arc<Schema>,
    /// A query of the plan reads it.
    pub queried: bool,
    /// For CREATE ... AS: the event time column, which its topic has as the record timestamp.
    pub time: Option<String>,
    /// DROP accepts it as a table, also if it is a stream.
    pub materialized: bool,
    /// The query of a view, or the one that adds computed columns.
    pub definition: Option<String>,
    /// Its column list with its constraints. A classic declaration has none.
    pub declaration: Option<String>,
    pub types: LogicalTypes,
    /// The columns that are a `timestamptz`.
    pub instants: Vec<String>,
    /// The columns that `*` lists, unless it lists all in their order.
    pub listed: Option<Vec<String>>,
    /// True for the result of any query that this release has planned. Only 0.5.0 reads it.
    pub is_new: bool,
    /// Identifies the cluster's definition from which it was imported.
    pub revision: Option<u64>,
}

impl CatalogObject {
    pub(super) fn new(entry: Entry, kind: Kind, schema: Arc<Schema>) -> CatalogObject {
        CatalogObject {
            entry,
            kind,
            schema,
            queried: false,
            time: None,
            materialized: false,
            definition: None,
            declaration: None,
            types: LogicalTypes::new(),
            instants: Vec::new(),
            listed: None,
            is_new: false,
            revision: None,
        }
    }
    pub(super) fn topic(&self) -> Option<&str> {
        self.entry.sink.as_ref().map(|s| s.topic.as_str()).or(self
            .entry
            .source
            .as_ref()
            .map(|s| s.topic.as_str()))
    }
}

/// Like [`object`], for an entry that may be a view or have computed columns.
pub(super) fn defined(
    plan: &Plan,
    checked: Option<&Checked>,
    entry: Entry,
    details: EntryDetails,
) -> Result<CatalogObject> {
    let EntryDetails { definition, types, instants, listed, is_new, materialized, declaration } =
        details;
    match definition {
        Some(text) if entry.source.is_none() => CatalogObject::view(&entry.name, &text),
        definition => Ok(CatalogObject {
            materialized,
            definition,
            declaration,
            types,
            instants,
            listed,
            is_new,
            ..object(plan, checked, entry)?
        }),
    }
}

/// Derives an entry's kind and schema from its plan node or source.
pub(super) fn object(
    plan: &Plan,
    checked: Option<&Checked>,
    mut entry: Entry,
) -> Result<CatalogObject> {
    let name = entry.name.clone();
    if let (Some(node), Some(checked)) = (entry.node, checked) {
        let at = checked
            .of_plan
            .get(node)
            .ok_or_else(|| Error::invalid_arg(format!("{name}: the plan has no node {node}")))?;
        let n = &checked.nodes[*at];
        if let NodeOp::Source(s) = &plan.nodes[node].op {
            entry.sink.get_or_insert_with(|| sink_of(s));
            entry.source.get_or_insert_with(|| s.clone());
        }
        let kind = match n.shape {
            plan::Kind::Stream => Kind::Stream,
            plan::Kind::Table => Kind::Table,
            plan::Kind::Global => Kind::GlobalTable,
        };
        return Ok(CatalogObject::new(entry, kind, n.schema.clone()));
    }
    let Some(s) = &entry.source else {
        return Err(Error::invalid_arg(format!(
            "{name} is neither a node of the plan nor a topic"
        )));
    };
    let fields = s.key.iter().chain(&s.fields).filter(|f| !f.name.starts_with(KEY_COPY));
    let schema = Schema::new(fields.cloned().collect(), s.key.len())?;
    let kind = match s.kind {
        SourceKind::Stream => Kind::Stream,
        SourceKind::Table => Kind::Table,
        SourceKind::Global => Kind::GlobalTable,
    };
    Ok(CatalogObject::new(entry, kind, schema))
}
pub(super) fn sink_of(s: &Source) -> Sink {
    Sink {
        topic: s.topic.clone(),
        format: s.format.clone(),
        key_format: Some(s.key_format.clone()),
        columns: None,
        key: None,
        partitions: None,
    }
}
