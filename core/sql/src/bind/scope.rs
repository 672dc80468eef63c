//! Name resolution: the columns that a SELECT block can see, and which one a name means.
//!
//! A name is looked up in its own block, and then in the blocks around it. It matches exactly or,
//! without an exact match, ignoring case.

use super::Binder;
use crate::SqlType;
use crate::plan::{ColumnId, GroupBy, Select};
use crate::typing::Typed;
use sqlparser::ast;
use std::ops::Range;
use wellhead_base::error::Cause;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, col};
use wellhead_expr::sql::names;
use wellhead_expr::types::nearest;

const WINDOW_START: &str = "window_start";
const WINDOW_END: &str = "window_end";
pub(super) const WINDOW_BOUNDS: [&str; 3] = [WINDOW_START, WINDOW_END, "window_time"];
/// The metadata of a joined row, which no single item of FROM has.
pub(super) const ROW_METADATA: [(&str, SqlType); 2] =
    [("_timestamp", SqlType::Timestamp), ("_headers", SqlType::Json)];

/// ksqlDB's pseudo-columns, and ours.
pub const SYNONYMS: [(&str, &str); 5] = [
    ("ROWTIME", "_timestamp"),
    ("ROWPARTITION", "_partition"),
    ("ROWOFFSET", "_offset"),
    ("WINDOWSTART", WINDOW_START),
    ("WINDOWEND", WINDOW_END),
];

/// A name for a value.
#[derive(Clone)]
pub(super) struct Binding {
    /// Empty unless it is a column of one item of FROM.
    pub qualifier: String,
    pub name: String,
    pub value: Typed,
    pub visibility: Visibility,
    /// An unqualified name means it only if no other column has that name.
    pub secondary: bool,
    /// The first column of the inner join equalities that include it.
    pub equal_to: Option<Expr>,
}

/// Which wildcards list a column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Visibility {
    Listed,
    /// Only `qualifier.*`.
    Qualified,
    Unlisted,
}

impl Binding {
    pub fn new(qualifier: &str, name: &str, value: Typed) -> Binding {
        Binding {
            qualifier: qualifier.to_owned(),
            name: name.to_owned(),
            value,
            visibility: Visibility::Listed,
            secondary: false,
            equal_to: None,
        }
    }
}

/// The clause that is being bound.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Clause {
    /// A value of INSERT, LIMIT or the like.
    #[default]
    Constant,
    From,
    Where,
    /// An argument of an aggregate.
    Aggregate,
    Select,
    GroupBy,
    Having,
    PartitionBy,
    Qualify,
    OrderBy,
    /// ORDER BY, with aliases that hide input columns.
    OrderByOutput,
}

/// A SELECT that is being bound.
#[derive(Default)]
pub(super) struct Block {
    pub select: Select,
    pub group_by: GroupBy,
    /// The calls of `grouping()`, until the keys are known.
    pub groupings: Vec<(ColumnId, Vec<Expr>)>,
    pub named_windows: Vec<ast::NamedWindowDefinition>,
    pub clause: Clause,
    /// Smaller ids are outer references.
    pub first_id: usize,
    pub inputs: Vec<Binding>,
    /// Restricts the lookup to some of the inputs.
    pub visible: Option<Range<usize>>,
    /// The tables inside subqueries without an alias, each with its subquery's qualifier. As in
    /// DataFusion, they qualify its columns if the name means nothing else.
    pub inner_tables: Vec<(String, String)>,
    pub aliases: Vec<Binding>,
    /// The time of the window in GROUP BY is a `timestamptz`.
    pub has_window_of_instants: bool,
    /// The parameters of the enclosing lambdas, innermost last.
    pub parameters: Vec<Binding>,
}

impl Binder<'_> {
    /// Binds a new block, and returns it.
    pub fn in_block(&mut self, bind: &mut dyn FnMut(&mut Self) -> Result<()>) -> Result<Block> {
        let first_id = self.columns.next_id().0;
        self.blocks.push(Block { first_id, clause: Clause::From, ..Block::default() });
        let bound = bind(self);
        let block = self.blocks.pop().expect("it was pushed above");
        bound.map(|()| block)
    }

    /// Returns how many leading parts of `a.b.c` name a column, and that column.
    pub fn column(&self, parts: &[&str]) -> Result<(usize, Binding)> {
        // In `a.b`, a table `a` of any block precedes a column `a` with the member `b`.
        let blocks = self.blocks.iter().rev();
        let skipped = blocks.clone().position(|block| block.qualifies(parts)).unwrap_or(0);
        let is_hidden = blocks.clone().take(skipped).any(|block| {
            block.qualifier(parts[0]).is_some() || !matching(&block.parameters, parts[0]).is_empty()
        });
        for (level, block) in blocks.enumerate().skip(if is_hidden { 0 } else { skipped }) {
            if let Some(found) = block.resolve(parts, level == 0)? {
                return Ok(found);
            }
        }
        let block = self.blocks.last().expect("expressions are bound inside a block");
        if let [table, name, ..] = parts
            && let Some((_, of)) = block.inner_tables.iter().find(|(inner, _)| inner == table)
            && let Some(found) = block.lookup(Some(of), name, true)?
        {
            return Ok((2, found));
        }
        if block.clause == Clause::Constant {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!(
                    "a value must be a constant, but {} is a column: put strings in single quotes",
                    parts[0]
                ),
            ));
        }
        let missing = no_column(block.visible(), None, parts[0]);
        Err(if parts.len() > 1 { missing.with_state(SqlState::UndefinedTable) } else { missing })
    }
}

impl Block {
    fn visible(&self) -> &[Binding] {
        self.visible.clone().map_or(&self.inputs, |range| &self.inputs[range])
    }

    /// Whether the name begins with one of its tables and a column of that table.
    fn qualifies(&self, parts: &[&str]) -> bool {
        let [table, column, ..] = parts else { return false };
        self.qualifier(table)
            .is_some_and(|of| !matches!(find(self.visible(), Some(of), column), Ok(None)))
    }

    fn resolve(&self, parts: &[&str], is_own: bool) -> Result<Option<(usize, Binding)>> {
        let (first, inputs) = (parts[0], self.visible());
        if let Some(at) = matching(&self.parameters, first).pop().filter(|_| is_own) {
            return Ok(Some((1, self.parameters[at].clone())));
        }
        let qualifier = self.qualifier(first).filter(|_| parts.len() > 1);
        if let Some(of) = qualifier.filter(|of| *of == first || matching(inputs, first).is_empty())
            && let Some(found) = self.lookup(Some(of), parts[1], is_own)?
        {
            return Ok(Some((2, found)));
        }
        if let Some(found) = self.lookup(None, first, is_own)? {
            return Ok(Some((1, found)));
        }
        // The canonical text of a statement has `"o.id"`, and a data frame may have `user.age`.
        for used in 1..=parts.len().min(8) {
            let whole = parts[..used].join(".");
            let splits = whole.match_indices('.').filter_map(|(dot, _)| {
                Some((Some(self.qualifier(&whole[..dot])?), &whole[dot + 1..]))
            });
            for (of, name) in splits.chain([(None, whole.as_str())]) {
                if let Some(found) = self.lookup(of, name, is_own)? {
                    return Ok(Some((used, found)));
                }
            }
        }
        qualifier.map_or(Ok(None), |of| Err(no_column(inputs, Some(of), parts[1])))
    }

    /// The declared spelling of a qualifier.
    pub fn qualifier(&self, written: &str) -> Option<&str> {
        let mut all: Vec<&str> = self.visible().iter().map(|b| b.qualifier.as_str()).collect();
        all.retain(|qualifier| !qualifier.is_empty());
        all.dedup();
        names::find(written, all.iter().copied()).map(|at| all[at])
    }

    fn lookup(&self, of: Option<&str>, name: &str, is_own: bool) -> Result<Option<Binding>> {
        if let Some(bound) = self.window_bound(name) {
            return Ok(Some(bound));
        }
        let inputs = self.visible();
        let input = find(inputs, of, name).map(|at| at.map(|at| &inputs[at]));
        if of.is_none()
            && is_own
            && self.clause > Clause::Select
            && let [at] = matching(&self.aliases, name)[..]
        {
            let alias = &self.aliases[at];
            let is_hidden = matches!(input, Ok(Some(b)) if b.name == name || alias.name != name);
            if !is_hidden || self.clause == Clause::OrderByOutput {
                return Ok(Some(alias.clone()));
            }
        }
        let Some(input) = input? else {
            let found = synonym(name).map(|ours| self.lookup(of, ours, is_own)).transpose()?;
            return Ok(found.flatten().map(|found| Binding { name: name.to_owned(), ..found }));
        };
        let of_row = ROW_METADATA.into_iter().find(|(n, _)| *n == input.name);
        Ok(Some(match of_row {
            Some((name, ty))
                if of.is_none() && is_own && input.visibility == Visibility::Unlisted =>
            {
                Binding::new("", name, Typed::new(col(name), ty).with_instant(true))
            }
            _ => input.clone(),
        }))
    }

    /// A bound of the window in GROUP BY.
    fn window_bound(&self, name: &str) -> Option<Binding> {
        let window = self.group_by.window.as_ref().filter(|_| self.clause >= Clause::Select)?;
        let mut bounds = WINDOW_BOUNDS.into_iter().zip([window.start, window.end]);
        let (name, id) = bounds.find(|(bound, _)| bound.eq_ignore_ascii_case(name))?;
        let value = Typed::new(id.expr(), SqlType::Timestamp);
        Some(Binding::new("", name, value.with_instant(self.has_window_of_instants)))
    }
}

pub(super) fn synonym(name: &str) -> Option<&'static str> {
    SYNONYMS.iter().find(|(theirs, _)| theirs.eq_ignore_ascii_case(name)).map(|(_, ours)| *ours)
}

pub(super) fn matching(bindings: &[Binding], name: &str) -> Vec<usize> {
    names::matching(name, bindings.iter().map(|b| b.name.as_str()))
}

/// The index of the column with this name. Fails if it is ambiguous.
pub(super) fn find(bindings: &[Binding], of: Option<&str>, name: &str) -> Result<Option<usize>> {
    let candidates =
        || bindings.iter().enumerate().filter(|(_, b)| of.is_none_or(|of| b.qualifier == of));
    let mut found: Vec<_> = candidates().filter(|(_, b)| b.name == name).collect();
    if found.is_empty() {
        let lower = name.to_lowercase();
        found.extend(candidates().filter(|(_, b)| b.name.to_lowercase() == lower));
    }
    let rank = |b: &Binding| (b.visibility == Visibility::Unlisted, b.secondary);
    let best = found.iter().map(|(_, b)| rank(b)).min();
    found.retain(|(_, b)| Some(rank(b)) == best);
    found.dedup_by(|(_, a), (_, b)| a.equal_to.is_some() && a.equal_to == b.equal_to);
    let why = match found[..] {
        [] => return Ok(None),
        [(at, _)] => return Ok(Some(at)),
        [(_, a), (_, b), ..] if a.qualifier == b.qualifier => format!(
            "more than one column is called \"{name}\", ignoring case: {}, {}",
            a.name, b.name
        ),
        [.., (_, last)] => format!(
            "more than one stream has a column \"{name}\": qualify it, as in {}.{name}",
            last.qualifier
        ),
    };
    Err(Error::invalid_arg(why).with_cause(Cause::AmbiguousColumn))
}

/// Like [`find`], but a missing column is an error.
pub(super) fn require(bindings: &[Binding], of: Option<&str>, name: &str) -> Result<usize> {
    find(bindings, of, name)?.ok_or_else(|| no_column(bindings, of, name))
}

fn no_column(bindings: &[Binding], of: Option<&str>, name: &str) -> Error {
    let declared = bindings.iter().filter(|b| {
        b.visibility != Visibility::Unlisted
            && of.map_or(!b.qualifier.is_empty(), |of| b.qualifier == of)
    });
    let all: Vec<&str> = declared.map(|b| b.name.as_str()).collect();
    let near = nearest(name, &all).map_or_default(|n| format!("; did you mean \"{n}\"?"));
    let among = if all.is_empty() { "" } else { " among " };
    let subject = of.map_or("there is".to_owned(), |of| format!("{of} has"));
    let all = names::listed(all.into_iter());
    Error::sql(
        SqlState::UndefinedColumn,
        format!("{subject} no column \"{name}\"{among}{all}{near}"),
    )
}
