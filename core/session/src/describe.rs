//! Describes a connection's statement before it runs, and before its placeholders have values.

use crate::Connection;
use crate::information_schema::declared_columns;
use sqlparser::ast::Expr;
use wellhead_base::Result;
use wellhead_sql::syntax::{Action, Change, NewRows, Parsed, Query, Statement};
use wellhead_sql::typing::postgres::Target;
use wellhead_sql::{Describer, NamedTarget, SqlType, with_large_stack};

/// The column of a result that is a text, with a row for each line.
const TEXT_COLUMN: &str = "QUERY PLAN";

#[derive(Clone, Debug, Default)]
pub struct Description {
    /// None for a placeholder that nothing gives a type.
    pub parameters: Vec<Option<Target>>,
    /// Empty if the statement returns no rows.
    pub columns: Vec<NamedTarget>,
}

impl Connection {
    /// `parameters` has an entry for each placeholder, with its type if the client has declared
    /// one. It needs a large stack.
    #[doc(hidden)]
    pub fn describe(
        &mut self,
        parsed: &Parsed,
        parameters: Vec<Option<Target>>,
    ) -> Result<Description> {
        let describer = Describer::new(parameters);
        let text = SqlType::String;
        let columns = match &parsed.statement {
            Statement::OneOff { query, describes: false } if query.explains() => self
                .describe_query(&describer, query)
                .map(|_| vec![(TEXT_COLUMN.to_owned(), text.into())]),
            Statement::OneOff { query, describes: false } => self.describe_query(&describer, query),
            Statement::Change(change) => self.describe_change(&describer, change),
            // SHOW and the like have no effect, and only their result has their columns.
            read if read.is_read() => self.collect(parsed, &mut || true).map(|output| {
                let Some(rows) = output.chunks.first() else {
                    return vec![(TEXT_COLUMN.to_owned(), text.into())];
                };
                let names = rows.schema.fields().iter().map(|field| field.name.clone());
                names.zip(output.types.iter().cloned().map(Target::from)).collect()
            }),
            _ => Ok(Vec::new()),
        };
        let columns = columns.map_err(|e| parsed.position.annotate(&e))?;
        Ok(Description { parameters: describer.into_parameters(), columns })
    }

    /// None unless the change has values that take the types of their places.
    pub(crate) fn adapted_change(&self, change: &Change) -> Result<Option<Box<Change>>> {
        let values = &change.text.parameters;
        let Some(describer) = Describer::adapting(values) else { return Ok(None) };
        // Describing a change costs about as much as running it.
        if describer.adapts_only_floats()
            && let Action::Insert { rows: NewRows::Values(rows), on_conflict: None, .. } =
                &*change.action
            && rows.iter().flatten().flatten().all(|value| matches!(value, Expr::Value(_)))
        {
            return Ok(None);
        }

        let parameters = with_large_stack(move || {
            self.describe_change(&describer, change)?;
            describer.into_adapted(values)
        })?;
        let mut adapted = Box::new(change.clone());
        adapted.text.parameters = parameters;
        Ok(Some(adapted))
    }

    fn describe_query(&self, describer: &Describer, query: &Query) -> Result<Vec<NamedTarget>> {
        let statement = Statement::OneOff { query: query.clone(), describes: true };
        let parsed = Parsed { statement, text: String::new(), position: query.position };
        let parsed = self.session.with_system(&parsed)?.unwrap_or(parsed);
        let catalog = self.session.resolve(&parsed)?.catalog;
        let query = parsed.statement.query().expect("it is a query");

        let tables = catalog.entries().map(|entry| &entry.name);
        let tables = tables.filter(|name| catalog.declaration(name).is_some());
        let tables = tables.map(|name| Ok((name, declared_columns(&catalog, name)?)));
        let tables = tables.collect::<Result<Vec<_>>>()?;
        let declared = |table: &str, column: &str| {
            let (_, columns) = tables.iter().find(|(name, _)| *name == table)?;
            columns.iter().find(|c| c.name == column).map(|c| c.target.clone())
        };
        describer.query(query, &catalog, &declared)
    }

    fn describe_change(&self, describer: &Describer, change: &Change) -> Result<Vec<NamedTarget>> {
        let query = match &*change.action {
            Action::Create { rows, .. } => {
                return self
                    .describe_query(describer, &change.with_values(rows))
                    .map(|_| Vec::new());
            }
            Action::Insert { rows: NewRows::Query(query), .. } => Some(&**query),
            Action::Insert { .. } => None,
            Action::Update(update) => Some(&update.rows),
        };

        let names = self.names();
        let catalog = names.client.catalog_with_target(&change.table, names.topics.timeout)?;
        let (_, _, stored) = catalog.find(&change.table)?;
        let columns = declared_columns(&catalog, &change.table)?.into_iter();
        let columns = columns.filter(|column| stored.index(&column.name).is_some());
        let table: Vec<_> = columns.map(|column| (column.name, column.target)).collect();

        describer.assignments(change, &table);
        query
            .map(|query| self.describe_query(describer, &change.with_values(query)))
            .transpose()?;
        describer.change(change, &table)
    }
}
