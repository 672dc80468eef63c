//! Validates aggregations and their windows, and derives their output schema.

use super::Checker;
use crate::agg;
use crate::expr::Expr;
use crate::limits::{WINDOW_MS_MAX, WINDOWS_PER_ROW_MAX};
use crate::types::{Field, Schema, Type};
use crate::{
    Aggregate, CheckedNode, Edge, Emit, Kind, NodeId, NodeKind, NodeOp, WINDOW_END, WINDOW_START,
    Window,
};
use wellhead_base::{Error, Result};

impl Checker<'_> {
    pub(super) fn aggregate(&mut self, id: NodeId, input: usize, a: &Aggregate) -> Result<usize> {
        let from = self.nodes[input].clone();
        let table = from.shape == Kind::Table;
        Self::aggregate_options(a, table)?;
        let span = span(a.window, a.grace_ms)?;

        let mut by = Vec::new();
        for name in &a.by {
            by.push((name.clone(), Expr::Col(name.clone())));
            from.schema.find(name)?;
        }
        // Re-key by the grouping columns.
        let keyed = from.schema.key_len() == by.len()
            && from.schema.key_fields().iter().zip(&a.by).all(|(f, n)| f.name == *n);
        let keyed = if keyed { input } else { self.regroup(id, input, &by, a)? };
        let at = self.ensure_partitioned(id, keyed, by.len())?;
        let schema = self.nodes[at].schema.clone();

        let mut fields = schema.key_fields().to_vec();
        if a.window.is_some() {
            fields.push(Field::new(WINDOW_START, Type::Timestamp));
            fields.push(Field::new(WINDOW_END, Type::Timestamp));
        }
        let key = fields.len();
        for (name, g) in &a.columns {
            fields.push(Field::new(name, agg::result_type(g, &schema, table)?));
        }

        let retention = a.window.map(|w| match w {
            // Rows are kept, and a new window may begin a size before the earliest row that is not
            // late.
            Window::Sliding { size_ms } => size_ms.saturating_mul(2).saturating_add(a.grace_ms),
            _ => span.saturating_add(a.grace_ms),
        });
        let store = Some(self.store(id, "aggregate", retention));
        let n = CheckedNode {
            kind: NodeKind::Plan(NodeOp::Aggregate(a.clone())),
            inputs: vec![Edge { node: at, port: 0 }],
            schema: Schema::new(fields, key)?,
            shape: Kind::Table,
            located: Some(by.len()),
            window: a.window,
            store,
            origin: id,
            subtopology: 0,
        };
        Ok(self.add(n))
    }

    /// Re-keys by the groups. Columns of the old key that the aggregates read become values.
    fn regroup(
        &mut self,
        id: NodeId,
        input: usize,
        by: &[(String, Expr)],
        a: &Aggregate,
    ) -> Result<usize> {
        let old = self.nodes[input].schema.clone();
        let at = self.select_key(id, input, by)?;
        let mut fields = self.nodes[at].schema.fields().to_vec();
        for field in old.key_fields() {
            let name = field.name.as_str();
            let mut inputs = a.columns.iter().filter_map(|(_, g)| g.arg.as_ref());
            if inputs.any(|e| e.columns().contains(name)) && fields.iter().all(|f| f.name != name) {
                fields.push(field.clone());
            }
        }
        self.nodes[at].schema = Schema::new(fields, by.len())?;
        Ok(at)
    }

    /// `table`: the input is a table.
    fn aggregate_options(a: &Aggregate, table: bool) -> Result<()> {
        if a.columns.is_empty() && a.by.is_empty() && a.window.is_none() {
            return Err(Error::invalid_arg(
                "an aggregate needs at least one column, such as n = count()",
            ));
        }
        if table && a.window.is_some() {
            return Err(Error::invalid_arg("a table cannot be windowed: use to_stream first"));
        }
        if a.emit == Emit::Final && a.window.is_none() {
            return Err(Error::invalid_arg(
                "emit final needs a window: without one no result is ever final",
            ));
        }
        Ok(())
    }
}

/// How long a window is, or the gap of a session, in milliseconds; 0 without one.
pub fn span(window: Option<Window>, grace_ms: i64) -> Result<i64> {
    let span = match window {
        None => 0,
        Some(Window::Tumbling { size_ms } | Window::Sliding { size_ms }) => size_ms,
        Some(Window::Hopping { size_ms, advance_ms }) => {
            if advance_ms < 1 || advance_ms > size_ms {
                return Err(Error::invalid_arg(format!(
                    "a hopping window of {size_ms} ms must advance by 1 to {size_ms} ms, not \
                     by {advance_ms}"
                )));
            }
            if size_ms / advance_ms > WINDOWS_PER_ROW_MAX {
                return Err(Error::invalid_arg(format!(
                    "each row would be in {} windows; the maximum is {}",
                    size_ms / advance_ms,
                    WINDOWS_PER_ROW_MAX
                )));
            }
            size_ms
        }
        Some(Window::Session { gap_ms }) => gap_ms,
    };
    let longest = WINDOW_MS_MAX;
    if window.is_some() && !(1..=longest).contains(&span) || !(0..=longest).contains(&grace_ms) {
        return Err(Error::invalid_arg(format!(
            "a window must be 1 to {longest} ms long and its grace period 0 to {longest} ms"
        )));
    }
    Ok(span)
}
