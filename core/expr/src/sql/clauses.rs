//! Which clauses each engine supports. A clause is honoured or refused by name, never dropped.
//!
//! Each function checks one node of sqlparser's tree, and the engines call them as they walk it.
//! Accepted nodes are destructured without `..`, so a field that sqlparser adds fails to compile.

use super::Position;
use crate::expr::functions;
use sqlparser::ast::{
    Cte, Distinct, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArgumentList, FunctionArguments, GroupByExpr, Join, JoinConstraint, JoinOperator,
    LimitClause, OrderBy, OrderByExpr, OrderByKind, OrderByOptions, OrderBySort, Query, Select,
    SelectItem, SetExpr, SetOperator, TableAlias, TableFactor, TableWithJoins,
    WildcardAdditionalOptions,
};
use std::collections::BTreeMap;
use std::fmt;
use wellhead_base::Error;

const TOP_N: &str = "keep the first rows with QUALIFY row_number() OVER (ORDER BY ...) <= n";
const LIST_COLUMNS: &str = "list the columns";
const UNNEST: &str = "write CROSS JOIN UNNEST(list) AS t (element)";
const SAMPLE: &str = "in a one-off query, WHERE random() < 0.1 takes one row of ten";
const REMOVE: &str = "remove it";

/// The engine that runs a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    Continuous,
    OneOff,
}

/// An unsupported clause, and what to write instead.
#[derive(Debug)]
pub struct Refusal {
    clause: String,
    instead: &'static str,
    /// Empty if the clause is supported nowhere.
    context: &'static str,
}

pub type Checked = Result<(), Refusal>;

impl Engine {
    pub fn query(self, query: &Query) -> Checked {
        let Query {
            with,
            body,
            order_by,
            limit_clause,
            fetch,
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
        let recursive = with.as_ref().is_some_and(|with| with.recursive);
        self.one_off(recursive, "RECURSIVE", "run the SELECT without EMIT")?;
        for cte in with.iter().flat_map(|w| &w.cte_tables) {
            let Cte { alias, query: _, from, materialized: _, closing_paren_token: _ } = cte;
            never(from.is_some(), "FROM directly after WITH", "write SELECT ... FROM")?;
            Self::alias(Some(alias))?;
        }
        self.body(body)?;
        if let Some(OrderBy { kind, interpolate }) = order_by {
            let sort = "a stream has no end; sort in a SELECT without EMIT";
            self.one_off(true, "ORDER BY", if limit_clause.is_some() { TOP_N } else { sort })?;
            never(interpolate.is_some(), "INTERPOLATE", "use lag(...) OVER")?;
            if let OrderByKind::Expressions(keys) = kind {
                sort_keys(keys)?;
            }
        }
        self.one_off(fetch.is_some(), "FETCH", "write LIMIT")?;
        let (offset, by) = match limit_clause {
            None => (false, false),
            Some(LimitClause::OffsetCommaLimit { offset: _, limit: _ }) => (true, false),
            Some(LimitClause::LimitOffset { limit: _, offset, limit_by }) => {
                (offset.is_some(), !limit_by.is_empty())
            }
        };
        never(by, "LIMIT BY", "use QUALIFY row_number() OVER (...) <= n")?;
        self.one_off(offset, "OFFSET", "WHERE _offset >= n starts at a record's offset")
    }

    /// A query whose LIMIT, if it has one, is not that of the statement.
    pub fn subquery(self, query: &Query) -> Checked {
        self.query(query)?;
        self.one_off(query.limit_clause.is_some(), "LIMIT in a subquery", TOP_N)
    }

    fn body(self, body: &SetExpr) -> Checked {
        match body {
            SetExpr::Select(_) | SetExpr::Query(_) => Ok(()),
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                use sqlparser::ast::SetQuantifier::{All, Distinct, None};
                match op {
                    SetOperator::Union if matches!(set_quantifier, All | Distinct | None) => Ok(()),
                    SetOperator::Union => self.one_off(true, "UNION BY NAME", LIST_COLUMNS),
                    SetOperator::Intersect => self.one_off(true, op, "use EXISTS"),
                    SetOperator::Except | SetOperator::Minus => {
                        self.one_off(true, op, "use NOT EXISTS")
                    }
                }?;
                self.body(left).and_then(|()| self.body(right))
            }
            SetExpr::Values(_) => self.one_off(true, "VALUES", "use INSERT INTO ... VALUES"),
            SetExpr::Table(_) => never(true, "TABLE", "write SELECT * FROM name"),
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => {
                never(true, "INSERT, UPDATE, DELETE or MERGE inside a query", "a query only reads")
            }
        }
    }

    pub fn select(self, select: &Select) -> Checked {
        let Select {
            select_token: _,
            optimizer_hints: _,
            distinct,
            select_modifiers,
            top,
            top_before_distinct: _,
            projection,
            exclude,
            into,
            from,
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
        never(!cluster_by.is_empty(), "CLUSTER BY", "use ORDER BY in a one-off query")?;
        never(!sort_by.is_empty(), "SORT BY", "use ORDER BY in a one-off query")?;
        let first = "use QUALIFY row_number() OVER (PARTITION BY ... ORDER BY ...) = 1";
        self.one_off(matches!(distinct, Some(Distinct::On(_))), "DISTINCT ON", first)?;
        self.one_off(top.is_some(), "TOP", "write LIMIT")?;
        projection.iter().try_for_each(|item| self.item(item))?;
        from.iter().try_for_each(|tables| self.joins(tables))?;
        self.group_by(group_by)
    }

    fn item(self, item: &SelectItem) -> Checked {
        let WildcardAdditionalOptions {
            wildcard_token: _,
            opt_ilike,
            opt_exclude,
            opt_except,
            opt_replace,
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
        never(opt_alias.is_some(), "AS after *", LIST_COLUMNS)?;
        self.one_off(opt_exclude.is_some(), "EXCLUDE after *", LIST_COLUMNS)?;
        self.one_off(opt_except.is_some(), "EXCEPT after *", LIST_COLUMNS)?;
        self.one_off(opt_replace.is_some(), "REPLACE after *", LIST_COLUMNS)
    }

    fn group_by(self, group_by: &GroupByExpr) -> Checked {
        let (GroupByExpr::All(modifiers) | GroupByExpr::Expressions(_, modifiers)) = group_by;
        if let Some(modifier) = modifiers.first() {
            let instead = "a one-off query can GROUP BY ROLLUP (a, b), CUBE or GROUPING SETS";
            return never(true, modifier, instead);
        }
        let GroupByExpr::Expressions(groups, _) = group_by else {
            return self.one_off(true, "GROUP BY ALL", LIST_COLUMNS);
        };
        groups.iter().try_for_each(|group| {
            let clause = match group {
                Expr::Rollup(_) => "ROLLUP",
                Expr::Cube(_) => "CUBE",
                Expr::GroupingSets(_) => "GROUPING SETS",
                _ => return Ok(()),
            };
            self.one_off(true, clause, "write one query for each grouping")
        })
    }

    fn joins(self, tables: &TableWithJoins) -> Checked {
        use JoinOperator as J;
        let equi = "use JOIN, LEFT JOIN or FULL JOIN with ON";
        tables.joins.iter().try_for_each(|Join { relation: _, global, join_operator }| {
            never(*global, "GLOBAL JOIN", "declare the table with CREATE GLOBAL TABLE")?;
            match join_operator {
                J::Join(on)
                | J::Inner(on)
                | J::Left(on)
                | J::LeftOuter(on)
                | J::Right(on)
                | J::RightOuter(on)
                | J::FullOuter(on) => {
                    self.one_off(matches!(on, JoinConstraint::Natural), "NATURAL JOIN", equi)?;
                    self.one_off(matches!(on, JoinConstraint::None), "JOIN without ON", equi)
                }
                J::CrossJoin(_) => Ok(()),
                J::Semi(_) => never(true, "SEMI JOIN", "a one-off query has LEFT SEMI JOIN"),
                J::Anti(_) => never(true, "ANTI JOIN", "use NOT EXISTS"),
                J::LeftSemi(_) | J::RightSemi(_) => self.one_off(true, "SEMI JOIN", "use EXISTS"),
                J::LeftAnti(_) | J::RightAnti(_) => {
                    self.one_off(true, "ANTI JOIN", "use NOT EXISTS")
                }
                J::AsOf { match_condition: _, constraint: _ } => {
                    self.one_off(true, "ASOF JOIN", "use JOIN table FOR SYSTEM_TIME AS OF time")
                }
                J::CrossApply | J::OuterApply => never(true, "APPLY", equi),
                J::StraightJoin(_) => never(true, "STRAIGHT_JOIN", equi),
                J::ArrayJoin | J::LeftArrayJoin | J::InnerArrayJoin => {
                    never(true, "ARRAY JOIN", UNNEST)
                }
            }
        })
    }

    pub fn table(self, table: &TableFactor) -> Checked {
        use TableFactor as T;
        let named = "select from a stream or table";
        let ordinality =
            |present: bool| never(present, "WITH ORDINALITY", "use row_number() OVER ()");
        let alias = match table {
            T::Table {
                name,
                alias,
                args,
                with_hints,
                version,
                with_ordinality,
                partitions,
                json_path,
                sample,
                index_hints,
            } => {
                // `FROM 'orders.csv' WITH (...)` has the options of a file.
                let file = self == Engine::OneOff && name.to_string().contains(['.', '/']);
                let hinted = !(with_hints.is_empty() || file) || !index_hints.is_empty();
                topic_options(hinted)?;
                never(version.is_some(), "AS OF", "write WHERE _timestamp <= TIMESTAMP '...'")?;
                never(!partitions.is_empty(), "PARTITION", "write WHERE _partition IN (0, 1)")?;
                never(json_path.is_some(), "FROM with a JSON path", named)?;
                never(sample.is_some(), "TABLESAMPLE", SAMPLE)?;
                never(args.as_ref().is_some_and(|a| a.settings.is_some()), "SETTINGS", REMOVE)?;
                ordinality(*with_ordinality)?;
                self.one_off(args.is_some(), "FROM with a table function", named)?;
                alias
            }
            T::Derived { lateral, subquery: _, alias, sample } => {
                never(sample.is_some(), "TABLESAMPLE", SAMPLE)?;
                self.one_off(*lateral, "LATERAL", "move its conditions into ON")?;
                alias
            }
            T::Function { lateral: _, name: _, args: _, with_ordinality, alias } => {
                ordinality(*with_ordinality)?;
                self.one_off(true, "LATERAL", UNNEST)?;
                alias
            }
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
            T::NestedJoin { table_with_joins, alias } => {
                self.one_off(true, "JOIN in parentheses", "use a subquery")?;
                self.joins(table_with_joins)?;
                alias
            }
            other => return Err(table_operator(other)),
        };
        Self::alias(alias.as_ref())
    }

    fn alias(alias: Option<&TableAlias>) -> Checked {
        let Some(TableAlias { explicit: _, name: _, columns, at }) = alias else { return Ok(()) };
        never(at.is_some(), "AT after an alias", REMOVE)?;
        let typed = columns.iter().any(|c| c.data_type.is_some());
        never(typed, "AS with column types", "use CAST in the select list")
    }

    /// DISTINCT, ORDER BY, LIMIT, IGNORE NULLS and WITHIN GROUP depend on the aggregate, and are
    /// checked where it is resolved.
    pub fn function(self, function: &Function) -> Checked {
        use FunctionArgumentClause as C;
        let Function {
            name,
            uses_odbc_syntax: _,
            parameters,
            args,
            within_group,
            filter: _,
            null_treatment: _,
            over,
        } = function;

        let name = name.to_string();
        if functions::lookup(&name).is_some() {
            scalar_function(function)?;
        }
        let case = "aggregate CASE WHEN condition THEN value END";

        let twice = !matches!(parameters, FunctionArguments::None);
        never(twice, format_args!("{name}(...)(...)"), "pass all arguments in one list")?;
        sort_keys(within_group)?;
        if let Some(sqlparser::ast::WindowType::WindowSpec(window)) = over {
            sort_keys(&window.order_by)?;
        }
        let FunctionArgumentList { duplicate_treatment: _, args, clauses } = match args {
            FunctionArguments::None => return Ok(()),
            FunctionArguments::Subquery(_) => {
                return never(true, format_args!("{name}(SELECT ...)"), "aggregate in a subquery");
            }
            FunctionArguments::List(list) => list,
        };
        let options =
            |a| matches!(a, &FunctionArg::Unnamed(FunctionArgExpr::WildcardWithOptions(_)));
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

    /// A clause that only the one-off engine supports.
    fn one_off(self, present: bool, clause: impl fmt::Display, instead: &'static str) -> Checked {
        never(present && self == Engine::Continuous, clause, instead)
            .map_err(|refusal| Refusal { context: " in a continuous query", ..refusal })
    }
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

fn table_operator(table: &TableFactor) -> Refusal {
    match table {
        TableFactor::Pivot { .. } => Refusal::new("PIVOT", "aggregate one CASE for each value"),
        TableFactor::Unpivot { .. } => Refusal::new("UNPIVOT", "write one query for each column"),
        other => Refusal::new(other, "select from a stream or table"),
    }
}

fn sort_keys(keys: &[OrderByExpr]) -> Checked {
    keys.iter().try_for_each(|key| {
        let OrderByExpr { expr: _, options: OrderByOptions { sort, nulls_first: _ }, with_fill } =
            key;
        never(matches!(sort, Some(OrderBySort::Using(_))), "USING in ORDER BY", "use ASC or DESC")?;
        never(with_fill.is_some(), "WITH FILL", "LEFT JOIN the rows to a series")
    })
}

/// A clause that neither engine supports.
fn never(present: bool, clause: impl fmt::Display, instead: &'static str) -> Checked {
    if present { Err(Refusal::new(clause, instead)) } else { Ok(()) }
}

impl Refusal {
    /// `clause` starts with the keyword whose position the error reports.
    pub fn new(clause: impl fmt::Display, instead: &'static str) -> Refusal {
        Refusal { clause: clause.to_string(), instead, context: "" }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is not supported{}: {}", self.clause, self.context, self.instead)
    }
}

/// The first position of each keyword of a query, which sqlparser's tree does not keep.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keywords(BTreeMap<String, Position>);

impl Keywords {
    pub fn record(&mut self, keyword: &str, place: Position) {
        self.0.entry(keyword.to_ascii_uppercase()).or_insert(place);
    }
    pub fn locate(&self, refusal: &Refusal) -> Error {
        let keyword = refusal.clause.split(' ').next().unwrap_or_default();
        let place = self.0.get(keyword).copied().unwrap_or_default();
        place.annotate(&Error::invalid_arg(refusal.to_string()))
    }
}
