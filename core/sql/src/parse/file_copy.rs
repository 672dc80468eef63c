//! The query of `INSERT ... SELECT * FROM 'file.csv'`, whose columns can take the table's types.

use crate::syntax::{Query, name_parts};
use sqlparser::ast::{self, Expr as E, SelectItem, SetExpr, TableFactor};
use std::ops::ControlFlow;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::Type;

/// The extensions of the formats whose types are inferred from text.
const CSV: [&str; 3] = ["csv", "tsv", "psv"];
const JSON: [&str; 3] = ["json", "jsonl", "ndjson"];

impl Query {
    /// Whether its result has nothing but the columns of one text file, under their own names.
    pub fn copies_text_file(&self) -> bool {
        let (ast::Statement::Query(tree), [file]) = (&*self.tree, &self.relations[..]) else {
            return false;
        };
        let Some(select) = tree.body.as_select().filter(|_| tree.with.is_none()) else {
            return false;
        };

        let is_column = |item: &SelectItem| match item {
            SelectItem::Wildcard(options) => options.opt_replace.is_none(),
            SelectItem::UnnamedExpr(e) => matches!(e, E::Identifier(_)),
            _ => false,
        };

        // The name of a topic may have such an extension too.
        let is_file = |relation: &TableFactor| matches!(relation, TableFactor::Table { args, .. } if args.is_some() || self.annotations.files.contains(&file.position));

        matches!(&select.from[..], [from] if from.joins.is_empty() && is_file(&from.relation))
            && select.projection.iter().all(is_column)
            && (has_extension(&file.name, CSV) || has_extension(&file.name, JSON))
    }

    /// Whether such a query is `SELECT *` of JSON, whose members have no order.
    pub fn copies_json_objects(&self) -> bool {
        let is_all = |tree: &ast::Query| {
            tree.body.as_select().is_some_and(|select| {
                matches!(select.projection[..], [] | [SelectItem::Wildcard(_)])
            })
        };
        has_extension(&self.relations[0].name, JSON) && self.rows().is_ok_and(|tree| is_all(&tree))
    }

    /// The same query with `LIMIT 0`.
    pub fn without_rows(&self) -> Result<Query> {
        let limit = Some(E::value(ast::Value::Number("0".to_owned(), false)));
        let limit = ast::LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() };
        let tree = self.rows()?.into_owned();
        self.with_tree(ast::Query { limit_clause: Some(limit), fetch: None, ..tree })
    }

    /// Reads columns of such a query with these types. One that a clause reads keeps its inferred
    /// type, and one in the option `type` keeps that.
    pub fn with_file_types(&self, types: &[(String, Type)]) -> Result<Query> {
        let mut tree = self.rows()?.into_owned();
        let items = std::mem::take(&mut select_of(&mut tree).projection);

        // The option cannot spell every name.
        let is_free = |name: &str| !name.contains([',', '(', ')', '<', '>']) && !reads(&tree, name);
        let option = |(name, ty): &(String, Type)| E::BinaryOp {
            left: Box::new(E::Identifier("type".into())),
            op: ast::BinaryOperator::Eq,
            right: Box::new(E::value(ast::Value::SingleQuotedString(format!("{name}={ty}")))),
        };
        // The numbers of JSON have no other spelling to keep.
        let is_csv = has_extension(&self.relations[0].name, CSV);
        let applies =
            |(name, ty): &&(String, Type)| is_free(name) && (is_csv || *ty == Type::Numeric);
        let options: Vec<_> = types.iter().filter(applies).map(option).collect();

        let select = select_of(&mut tree);
        select.projection = items;
        if let TableFactor::Table { with_hints, .. } = &mut select.from[0].relation {
            with_hints.splice(..0, options);
        }
        self.with_tree(tree)
    }

    fn with_tree(&self, tree: ast::Query) -> Result<Query> {
        let tree = Arc::new(ast::Statement::Query(Box::new(tree)));
        Query { tree, ..self.clone() }.with_relations()
    }
}

/// It may precede that of a compression.
fn has_extension(file: &str, any_of: [&str; 3]) -> bool {
    file.split('.').skip(1).any(|part| any_of.contains(&&*part.to_ascii_lowercase()))
}

fn select_of(query: &mut ast::Query) -> &mut ast::Select {
    let SetExpr::Select(select) = &mut *query.body else { unreachable!("it copies a file") };
    select
}

fn reads(query: &ast::Query, column: &str) -> bool {
    let find = |e: &E| match name_parts(e).and_then(|mut parts| parts.pop()) {
        Some(name) if name.eq_ignore_ascii_case(column) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    ast::visit_expressions(query, find).is_break()
}
