//! A plan as indented text, with one line per clause. A column is its name and id: `price#3`.

use super::{
    AggregateCall, Body, BoundQuery, ColumnId, Columns, Distinct, FromItem, GroupBy, Join, Located,
    Query, Select, SortKey, Source, SubqueryKind, WindowCall, WindowFunction, rewrite,
};
use std::fmt::{self, Debug};
use wellhead_expr::expr::{Expr, col};

impl fmt::Display for BoundQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut printer = Printer { columns: &self.columns, depth: 0, lines: Vec::new() };
        printer.query(&self.query);
        f.write_str(&printer.lines.join("\n"))
    }
}

struct Printer<'a> {
    columns: &'a Columns,
    depth: usize,
    lines: Vec<String>,
}

impl Printer<'_> {
    /// Omits a clause without text.
    fn line(&mut self, keyword: &str, text: &str) {
        if !text.is_empty() {
            self.lines.push(format!("{}{keyword} {}", "  ".repeat(self.depth), text.trim()));
        }
    }

    fn nested(&mut self, query: &Query) {
        self.depth += 1;
        self.query(query);
        self.depth -= 1;
    }

    fn query(&mut self, query: &Query) {
        match &query.body {
            Body::Select(select) => self.select(select),
            Body::Values(rows) => {
                self.line("values", &self.ids(&query.output));
                rows.iter().for_each(|row| self.line("row", &self.list(row)));
            }
            Body::SetOperation(set) => {
                let all = if set.all { " all" } else { "" };
                self.line(&(word(&set.operator) + all), &self.ids(&query.output));
                for (input, row) in &set.inputs {
                    self.line("input", &self.list(row));
                    self.nested(input);
                }
            }
        }
        self.line("order by", &self.keys(&query.order_by));
        self.line("limit", &optional("", query.limit));
        self.line("offset", &optional("", Some(query.offset).filter(|n| *n > 0)));
        self.line("state ttl", &optional("", query.state_ttl_ms.map(|(ms, _)| ms)));
        self.line("emit", &optional("", query.emit));
    }

    fn select(&mut self, select: &Select) {
        select.from.iter().for_each(|item| self.input("from", item));
        select.joins.iter().for_each(|join| self.join(join));
        for subquery in &select.subqueries {
            let kind = match &subquery.kind {
                SubqueryKind::Any(comparisons) => format!("any {}", self.list(comparisons)),
                other => word(other),
            };
            self.line("subquery", &format!("{} = {kind}", subquery.id));
            self.nested(&subquery.query);
        }
        self.condition("where", select.filter.as_ref());
        select.group_by.iter().for_each(|group_by| self.group_by(group_by));
        self.condition("having", select.having.as_ref());
        select.windows.iter().for_each(|window| self.window(window));
        self.condition("qualify", select.qualify.as_ref());
        self.line(
            "unnest",
            &self.definitions(select.unnests.iter().map(|u| (u.id, &u.list)).collect()),
        );
        self.line(
            "select",
            &self.definitions(select.items.iter().map(|i| (i.id, &i.expr)).collect()),
        );
        match &select.distinct {
            Distinct::No => {}
            Distinct::Rows => self.line("distinct", "rows"),
            Distinct::On(ids) => self.line("distinct on", &self.ids(ids)),
        }
        if let Some((keys, _)) = &select.partition_by {
            self.line("partition by", &format!("({})", self.list(keys)));
        }
    }

    fn input(&mut self, keyword: &str, item: &FromItem) {
        let source = match &item.source {
            Source::Scan(scan) => match &scan.as_of {
                Some(time) => format!("{} as of {}", scan.name, self.expr(time)),
                None => scan.name.clone(),
            },
            Source::Query(_) => "query".to_owned(),
            Source::Definition { name, .. } => format!("definition of {name}"),
            Source::Unnest { lists, .. } => format!("unnest({})", self.list(lists)),
            Source::WorkTable(number) => format!("work table {number}"),
        };
        self.line(keyword, &format!("{source} ({})", self.ids(&item.columns)));
        if let Source::Query(query) | Source::Definition { query, .. } = &item.source {
            self.nested(query);
        }
        if let Some(w) = &item.window {
            let by = self.ids(&[&[w.time], &w.partition_by[..]].concat());
            self.line(&word(&w.kind), &format!("{by} size {} step {}", w.size_ms, w.step_ms));
        }
    }

    fn join(&mut self, join: &Join) {
        self.input(&format!("{} join", word(&join.kind)), &join.right);
        self.line("on", &self.list(&join.on));
        self.line("nearest", &self.list(join.nearest.as_slice()));
        self.line("as of", &self.list(join.as_of.as_slice()));
        self.line("within", &optional("", join.within));
        self.line("grace", &optional("", join.grace_ms));
        self.line("ttl", &optional("", join.ttl_ms));
    }

    fn condition(&mut self, keyword: &str, condition: Option<&Located>) {
        self.line(keyword, &condition.map_or_default(|c| self.expr(&c.expr)));
    }

    fn group_by(&mut self, group_by: &GroupBy) {
        let keys = self.definitions(group_by.keys.iter().map(|key| (key.id, &key.expr)).collect());
        self.line("group by", &format!("({keys}){}", optional("sets", group_by.sets.as_ref())));
        if let Some(w) = &group_by.window {
            let (time, grace) = (self.list(w.time.as_slice()), optional("grace", w.grace_ms));
            self.line("window", &format!("{time} {}{grace}", word(&w.window)));
        }
        for (id, keys) in &group_by.groupings {
            self.line("grouping", &format!("{id} = {keys:?}"));
        }
        for aggregate in &group_by.aggregates {
            self.line("aggregate", &format!("{} = {}", aggregate.id, self.call(&aggregate.call)));
        }
    }

    fn window(&mut self, window: &WindowCall) {
        let nulls = |ignored: &bool| if *ignored { " ignore nulls" } else { "" };
        let function = match &window.function {
            WindowFunction::Aggregate(call) => self.call(call),
            WindowFunction::Lag { value, offset, default, ignore_nulls } => {
                let args = [&[value.clone(), (*offset).into()], default.as_slice()].concat();
                format!("lag({}){}", self.list(&args), nulls(ignore_nulls))
            }
            WindowFunction::NthValue { value, n, ignore_nulls } => {
                format!("nth_value({}, {n}){}", self.expr(value), nulls(ignore_nulls))
            }
            other => word(other),
        };
        let (by, order) = (self.list(&window.partition_by), self.keys(&window.order_by));
        let frame = word(&(window.frame.units, &window.frame.start, &window.frame.end));
        self.line("over", &format!("{} = {function} by ({by}) order ({order}) {frame}", window.id));
    }

    fn call(&self, call: &AggregateCall) -> String {
        let clauses = [
            Some(format!("{}({})", call.function, self.list(&call.args))),
            call.distinct.then(|| "distinct".to_owned()),
            call.order_by.first().map(|_| format!("order by {}", self.keys(&call.order_by))),
            call.limit.map(|n| format!("limit {n}")),
            call.ignore_nulls.then(|| "ignore nulls".to_owned()),
            call.filter.as_ref().map(|e| format!("filter {}", self.expr(e))),
        ];
        joined(clauses.into_iter().flatten().collect(), " ")
    }

    fn definitions(&self, all: Vec<(ColumnId, &Expr)>) -> String {
        joined(
            all.iter().map(|(id, e)| format!("{} = {}", self.ids(&[*id]), self.expr(e))).collect(),
            ", ",
        )
    }

    fn keys(&self, keys: &[SortKey]) -> String {
        let key = |key: &SortKey| {
            self.expr(&key.expr)
                + match (key.descending, key.nulls_first) {
                    (false, false) => "",
                    (false, true) => " nulls first",
                    (true, false) => " desc nulls last",
                    (true, true) => " desc",
                }
        };
        joined(keys.iter().map(key).collect(), ", ")
    }

    fn ids(&self, ids: &[ColumnId]) -> String {
        self.list(&ids.iter().map(|id| id.expr()).collect::<Vec<_>>())
    }

    fn list(&self, list: &[Expr]) -> String {
        joined(list.iter().map(|e| self.expr(e)).collect(), ", ")
    }

    fn expr(&self, e: &Expr) -> String {
        // The marks identify the quotes around a column.
        let mut marked = e.clone();
        rewrite(&mut marked, &mut |part| {
            ColumnId::of(part).map(|id| col(format!("\0{}{id}\0", self.columns[id].name)))
        });
        marked.to_string().replace("\"\0", "").replace("\0\"", "")
    }
}

fn joined(parts: Vec<String>, separator: &str) -> String {
    parts.join(separator)
}

fn word(value: &dyn Debug) -> String {
    format!("{value:?}").to_lowercase()
}

fn optional(label: &str, value: Option<impl Debug>) -> String {
    value.map_or_default(|value| format!(" {label} {}", word(&value)))
}
