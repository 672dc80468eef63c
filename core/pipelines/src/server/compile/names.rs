//! The names in a CREATE: which definitions it needs, and whether its new names are folded.

use crate::server::session::Session;
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_session::parse_script;
use wellhead_sql::parse::folded_definition;
use wellhead_sql::syntax::{Parsed, Statement, option};
use wellhead_streams_sql::{Catalog, inputs};

/// The definitions of the names that a statement reads, writes or replaces.
pub(super) fn catalog_for(session: &Session<'_>, statement: &Statement) -> Catalog {
    let mut names = BTreeSet::new();
    collect(statement, &mut names);

    // The error for a missing target suggests one of the other names.
    let lacks_target = matches!(statement.body(), Statement::Insert { into, .. }
        if session.catalog.named(into).is_none());
    // A computed column may have a subquery, whose relations are no inputs of the statement.
    let computes_columns = matches!(statement.body(), Statement::Create { columns, with, .. }
        if !columns.is_empty() && with.iter().any(|(name, _)| name == option::QUERY));
    session.sql_catalog_of((!lacks_target && !computes_columns).then_some(&names))
}

fn collect(statement: &Statement, names: &mut BTreeSet<String>) {
    names.extend(inputs(statement).into_iter().map(|(name, _)| name));
    names.extend(statement.created_name().map(str::to_owned));
    match statement.body() {
        Statement::DryRun(inner) => collect(inner, names),
        Statement::Insert { into, .. } => names.extend([into.clone()]),
        Statement::CreateSink(sink) => names.extend([sink.from.clone()]),
        Statement::CreatePipeline(pipeline) => {
            pipeline.statements.iter().for_each(|member| collect(&member.statement, names));
        }
        _ => {}
    }
}

/// The statement with its new names in lower case. None if it stays as it is.
///
/// An object that was stored with other names keeps its spellings, also through an edit. So does a
/// declaration of a topic that exists, because its columns name the fields of that topic's records.
pub(super) fn folded(session: &Session<'_>, parsed: &Parsed) -> Result<Option<Parsed>> {
    let statement = match &parsed.statement {
        Statement::DryRun(inner) => inner,
        other => other,
    };
    let Some(name) = statement.created_name() else { return Ok(None) };
    let Some(text) = folded_definition(&parsed.positioned_text()) else { return Ok(None) };

    let keeps_spelling = match session.catalog.named(name) {
        Some(old) => {
            folded_definition(&old.statement).is_some()
                || !wellhead_sql::is_postgres(&old.statement)
        }
        None => {
            statement.declaration().is_some() && !session.node.host.topics_named(name).is_empty()
        }
    };
    Ok(if keeps_spelling { None } else { parse_script(&text)?.pop() })
}
