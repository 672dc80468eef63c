//! The clauses of other dialects that sqlparser accepts. Each is refused by name, never dropped.
//!
//! Each function checks one node of the tree. Accepted nodes are destructured without `..`, so a
//! field that sqlparser adds fails to compile.

use crate::plan::JoinKind;
use sqlparser::ast::{
    Cte, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList,
    FunctionArguments, GroupByExpr, Join, JoinConstraint, JoinOperator, LimitClause, OrderBy,
    OrderByExpr, OrderByKind, OrderByOptions, OrderBySort, Query, Select, SelectItem, TableAlias,
    TableFactor, WildcardAdditionalOptions,
};
use std::fmt;

const LIST_COLUMNS: &str = "list the columns";
const UNNEST: &str = "write CROSS JOIN UNNEST(list) AS t (element)";
const SAMPLE: &str = "in a one-off query, WHERE random() < 0.1 takes one row of ten";
const REMOVE: &str = "remove it";

/// A refusal starts with the keyword whose position the error reports.
pub type Checked = Result<(), String>;

pub fn query(query: &Query) -> Checked {
    let Query {
        with,
        body: _,
        order_by,
        limit_clause,
        fetch: _,
        locks,
        for_clause,
        settings,
        format_clause,
        pipe_operators,
    } = query;
    let export = "COPY (SELECT ...) TO 'file' and --json choose the output format";
    never(!locks.is_empty(), "FOR UPDATE or FOR SHARE", "queries take no locks")?;
    never(for_clause.is_some(), "FOR JSON, FOR XML or FOR BROWSE", export)?;
    never(format_clause.is_some(), "FORMAT", export)?;
    never(settings.is_some(), "SETTINGS", "pass properties as -X name=value")?;
    never(!pipe_operators.is_empty(), "|>", "write standard clauses")?;
    for cte in with.iter().flat_map(|w| &w.cte_tables) {
        let Cte { alias, query: _, from, materialized: _, closing_paren_token: _ } = cte;
        never(from.is_some(), "FROM directly after WITH", "write SELECT ... FROM")?;
        table_alias(Some(alias))?;
    }

    if let Some(OrderBy { kind, interpolate }) = order_by {
        never(interpolate.is_some(), "INTERPOLATE", "use lag(...) OVER")?;
        if let OrderByKind::Expressions(keys) = kind {
            sort_keys(keys)?;
        }
    }
    let by = matches!(limit_clause, Some(LimitClause::LimitOffset { limit: _, offset: _, limit_by }) if !limit_by.is_empty());
    never(by, "LIMIT BY", "use QUALIFY row_number() OVER (...) <= n")
}

pub fn select(select: &Select) -> Checked {
    let Select {
        select_token: _,
        optimizer_hints: _,
        distinct: _,
        select_modifiers,
        top: _,
        top_before_distinct: _,
        projection,
        exclude,
        into,
        from: _,
        lateral_views,
        prewhere,
        selection: _,
        connect_by,
        group_by,
        cluster_by,
        distribute_by: _,
        sort_by,
        having: _,
        named_window: _,
        qualify: _,
        window_before_qualify: _,
        value_table_mode,
        flavor: _,
    } = select;

    let modified = select_modifiers.is_some() || value_table_mode.is_some();
    never(modified, "SELECT with a modifier", REMOVE)?;
    never(exclude.is_some(), "EXCLUDE after the select list", LIST_COLUMNS)?;
    never(into.is_some(), "INTO", "use CREATE STREAM ... AS SELECT or COPY ... TO")?;
    never(!lateral_views.is_empty(), "LATERAL VIEW", UNNEST)?;
    never(prewhere.is_some(), "PREWHERE", "write WHERE")?;
    never(!connect_by.is_empty(), "CONNECT BY", "use WITH RECURSIVE in a one-off query")?;
    never(!cluster_by.is_empty(), "CLUSTER BY", "use ORDER BY")?;
    never(!sort_by.is_empty(), "SORT BY", "use ORDER BY")?;

    let (GroupByExpr::All(modifiers) | GroupByExpr::Expressions(_, modifiers)) = group_by;
    if let Some(modifier) = modifiers.first() {
        return never(true, modifier, "write GROUP BY ROLLUP (a, b), CUBE or GROUPING SETS");
    }
    projection.iter().try_for_each(item)
}

fn item(item: &SelectItem) -> Checked {
    let WildcardAdditionalOptions {
        wildcard_token: _,
        opt_ilike,
        opt_exclude: _,
        opt_except: _,
        opt_replace: _,
        opt_rename,
        opt_alias,
    } = match item {
        SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { expr: _, alias: _ } => {
            return Ok(());
        }
        SelectItem::ExprWithAliases { expr: _, aliases: _ } => {
            return never(true, "AS with several names", "give each column one name");
        }
        SelectItem::QualifiedWildcard(_, options) | SelectItem::Wildcard(options) => options,
    };
    never(opt_ilike.is_some(), "ILIKE after *", LIST_COLUMNS)?;
    never(opt_rename.is_some(), "RENAME after *", LIST_COLUMNS)?;
    never(opt_alias.is_some(), "AS after *", LIST_COLUMNS)
}

/// The kind of a join, once the sides of RIGHT SEMI and RIGHT ANTI are swapped.
pub fn join(join: &Join) -> Result<(JoinKind, &JoinConstraint), String> {
    use JoinOperator as J;
    let Join { relation: _, global, join_operator } = join;
    never(*global, "GLOBAL JOIN", "declare the table with CREATE GLOBAL TABLE")?;
    Ok(match join_operator {
        J::Join(on) | J::Inner(on) | J::CrossJoin(on) => (JoinKind::Inner, on),
        J::Left(on) | J::LeftOuter(on) => (JoinKind::Left, on),
        J::Right(on) | J::RightOuter(on) => (JoinKind::Right, on),
        J::FullOuter(on) => (JoinKind::Full, on),
        J::Semi(on) | J::LeftSemi(on) | J::RightSemi(on) => (JoinKind::Semi, on),
        J::Anti(on) | J::LeftAnti(on) | J::RightAnti(on) => (JoinKind::Anti, on),
        J::AsOf { .. } => return Err(refusal("ASOF here", "give the left side an alias")),
        J::CrossApply | J::OuterApply => return Err(refusal("APPLY", "use JOIN LATERAL")),
        J::StraightJoin(_) => return Err(refusal("STRAIGHT_JOIN", "use JOIN")),
        J::ArrayJoin | J::LeftArrayJoin | J::InnerArrayJoin => {
            return Err(refusal("ARRAY JOIN", UNNEST));
        }
    })
}

pub fn ordinality(present: bool) -> Checked {
    never(present, "WITH ORDINALITY", "use row_number() OVER ()")
}

pub fn table(table: &TableFactor) -> Checked {
    use TableFactor as T;
    let named = "select from a stream or table";
    let alias = match table {
        T::Table {
            name: _,
            alias,
            args,
            with_hints: _,
            version,
            with_ordinality,
            partitions,
            json_path,
            sample,
            index_hints,
        } => {
            topic_options(!index_hints.is_empty())?;
            never(version.is_some(), "AS OF", "write WHERE _timestamp <= TIMESTAMP '...'")?;
            never(!partitions.is_empty(), "PARTITION", "write WHERE _partition IN (0, 1)")?;
            never(json_path.is_some(), "FROM with a JSON path", named)?;
            never(sample.is_some(), "TABLESAMPLE", SAMPLE)?;
            never(args.as_ref().is_some_and(|a| a.settings.is_some()), "SETTINGS", REMOVE)?;
            ordinality(*with_ordinality)?;
            alias
        }
        T::Derived { lateral: _, subquery: _, alias, sample } => {
            never(sample.is_some(), "TABLESAMPLE", SAMPLE)?;
            alias
        }
        T::Function { lateral: _, name: _, args: _, with_ordinality: _, alias } => alias,
        T::UNNEST {
            alias,
            array_exprs: _,
            with_offset,
            with_offset_alias: _,
            with_ordinality: _,
        } => {
            never(*with_offset, "WITH OFFSET", "use WITH ORDINALITY")?;
            alias
        }
        T::NestedJoin { table_with_joins: _, alias } => alias,
        other => return Err(table_operator(other)),
    };
    table_alias(alias.as_ref())
}

fn table_alias(alias: Option<&TableAlias>) -> Checked {
    let Some(TableAlias { explicit: _, name: _, columns, at }) = alias else { return Ok(()) };
    never(at.is_some(), "AT after an alias", REMOVE)?;
    let typed = columns.iter().any(|c| c.data_type.is_some());
    never(typed, "AS with column types", "use CAST in the select list")
}

/// DISTINCT, ORDER BY, LIMIT, IGNORE NULLS and WITHIN GROUP depend on the aggregate, and are
/// checked where it is resolved.
pub fn function(function: &Function) -> Checked {
    use FunctionArgumentClause as C;
    let Function {
        name,
        uses_odbc_syntax: _,
        parameters,
        args,
        within_group,
        filter: _,
        null_treatment: _,
        over: _,
    } = function;

    let case = "aggregate CASE WHEN condition THEN value END";

    let twice = !matches!(parameters, FunctionArguments::None);
    never(twice, format_args!("{name}(...)(...)"), "pass all arguments in one list")?;
    sort_keys(within_group)?;
    let FunctionArgumentList { duplicate_treatment: _, args, clauses } = match args {
        FunctionArguments::None => return Ok(()),
        FunctionArguments::Subquery(_) => {
            return never(true, format_args!("{name}(SELECT ...)"), "aggregate in a subquery");
        }
        FunctionArguments::List(list) => list,
    };
    let options = |a| matches!(a, &FunctionArg::Unnamed(FunctionArgExpr::WildcardWithOptions(_)));
    never(args.iter().any(options), "EXCLUDE in a function call", LIST_COLUMNS)?;
    clauses.iter().try_for_each(|clause| match clause {
        C::OrderBy(keys) => sort_keys(keys),
        C::IgnoreOrRespectNulls(_) | C::Limit(_) => Ok(()),
        C::Where(_) => never(true, "WHERE in a function call", case),
        C::Having(_) => never(true, "HAVING in a function call", "use ORDER BY in the call"),
        C::Separator(_) => never(true, "SEPARATOR", "write string_agg(value, ', ')"),
        C::OnOverflow(_) | C::JsonNullClause(_) | C::JsonReturningClause(_) => {
            never(true, clause, REMOVE)
        }
    })
}

/// Refuses the clauses of aggregates in a call of a scalar function.
pub fn scalar_function(f: &Function) -> Checked {
    let mut clauses = vec![
        f.over.as_ref().map(|_| "OVER".to_owned()),
        f.filter.as_ref().map(|_| "FILTER".to_owned()),
        f.within_group.first().map(|_| "WITHIN GROUP".to_owned()),
        f.null_treatment.map(|nulls| nulls.to_string()),
    ];
    if let FunctionArguments::List(list) = &f.args {
        clauses.push(list.duplicate_treatment.map(|distinct| distinct.to_string()));
        clauses.push(list.clauses.first().map(ToString::to_string));
    }
    clauses.into_iter().flatten().next().map_or(Ok(()), |clause| {
        never(true, format_args!("{clause} with {}()", f.name), "it is not an aggregate")
    })
}

/// Refuses `FROM name WITH (...)` for a stream or table.
pub fn topic_options(present: bool) -> Checked {
    never(present, "WITH after a table name", "put options into CREATE ... WITH")
}

fn table_operator(table: &TableFactor) -> String {
    match table {
        TableFactor::Pivot { .. } => refusal("PIVOT", "aggregate one CASE for each value"),
        TableFactor::Unpivot { .. } => refusal("UNPIVOT", "write one query for each column"),
        other => refusal(other, "select from a stream or table"),
    }
}

pub fn sort_keys(keys: &[OrderByExpr]) -> Checked {
    keys.iter().try_for_each(|key| {
        let OrderByExpr { expr: _, options: OrderByOptions { sort, nulls_first: _ }, with_fill } =
            key;
        never(matches!(sort, Some(OrderBySort::Using(_))), "USING in ORDER BY", "use ASC or DESC")?;
        never(with_fill.is_some(), "WITH FILL", "LEFT JOIN the rows to a series")
    })
}

fn never(present: bool, clause: impl fmt::Display, instead: &'static str) -> Checked {
    if present { Err(refusal(clause, instead)) } else { Ok(()) }
}

fn refusal(clause: impl fmt::Display, instead: &str) -> String {
    format!("{clause} is not supported: {instead}")
}
