//! Which columns a sink writes.
//!
//! A sink without a list omits every column whose name begins with `_`, and stored plans rely on
//! that. So a new sink gets a list if it has such a column of the user's, like `_id` or `_rev`.

use crate::format::Format;
use crate::types::{Field, Schema, Type};
use crate::{Checked, NodeId, NodeOp, POSITION, Plan, ROW_ID, Sink};
use wellhead_base::{Error, Result};

/// Record metadata, and the columns that planners add to a result.
const OWN_COLUMNS: [&str; 9] = [
    "_timestamp",
    "_headers",
    "_topic",
    "_partition",
    "_offset",
    "_distinct",
    "_rows",
    POSITION,
    ROW_ID,
];

/// Which columns a sink writes as key and as value.
pub fn sink_columns(s: &Sink, schema: &Schema) -> Result<(Vec<usize>, Vec<usize>)> {
    let find = |names: &[String]| names.iter().map(|n| schema.find(n)).collect::<Result<Vec<_>>>();
    let key = match &s.key {
        Some(names) => find(names)?,
        None => (0..schema.key_len()).collect(),
    };
    let value = match &s.columns {
        Some(names) => find(names)?,
        None if holds_one_column(&s.format) => (schema.key_len()..schema.len()).collect(),
        None => (0..schema.len()).filter(|i| !schema.fields()[*i].name.starts_with('_')).collect(),
    };
    if value.is_empty() {
        return Err(Error::invalid_arg("the sink would write no column"));
    }
    Ok((key, value))
}

/// The format of a sink's key.
pub fn sink_key_format(s: &Sink, key: &[Field]) -> Format {
    s.key_format.clone().unwrap_or_else(|| default_key_format(key))
}

/// One column as text (bytes as they are), several as JSON.
pub fn default_key_format(fields: &[Field]) -> Format {
    match fields {
        [Field { ty: Type::Bytes, .. }] => Format::Raw,
        [Field { ty: Type::List(_), .. }] => Format::Json,
        [_] => Format::Text,
        _ => Format::Json,
    }
}

impl Plan {
    /// The list for a new sink of these rows, if it needs one. `is_selected` excludes the value
    /// columns that a statement has not asked for.
    pub fn columns_for_sink(
        &self,
        format: &Format,
        schema: &Schema,
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Option<Vec<String>> {
        // Planners generate many kinds of keys, so a key is the user's only if a source has it.
        let is_declared = |name: &str| {
            self.nodes.iter().any(|node| match &node.op {
                NodeOp::Source(s) => s.key.iter().chain(&s.fields).any(|f| f.name == name),
                _ => false,
            })
        };
        let is_written = |(at, field): &(usize, &Field)| {
            let name = field.name.as_str();
            if !name.starts_with('_') {
                true
            } else if OWN_COLUMNS.contains(&name) {
                false
            } else if *at < schema.key_len() {
                name != "_key" && is_declared(name)
            } else {
                is_selected(name)
            }
        };
        let written = schema.fields().iter().enumerate().filter(is_written);
        let names: Vec<String> = written.map(|(_, field)| field.name.clone()).collect();
        (!holds_one_column(format) && names.iter().any(|n| n.starts_with('_'))).then_some(names)
    }

    /// Gives the sinks of a program their lists.
    pub fn list_sink_columns(&mut self) {
        let lacks_list =
            |id: &NodeId| matches!(self.nodes[*id].op, NodeOp::Sink(Sink { columns: None, .. }));
        let sinks: Vec<NodeId> = (0..self.nodes.len()).filter(lacks_list).collect();
        let Some(checked) = self.without_sinks(&sinks) else { return };
        for id in sinks {
            let NodeOp::Sink(sink) = &self.nodes[id].op else { continue };
            let schema = &checked.nodes[checked.of_plan[id]].schema;
            let columns = self.columns_for_sink(&sink.format, schema, &|_| true);
            self.nodes[id].op = NodeOp::Sink(Sink { columns, ..sink.clone() });
        }
    }

    /// The physical plan with these sinks as filters, since one without its list may be invalid.
    /// None if there are none, or if the plan has another error, which `check` reports.
    fn without_sinks(&self, sinks: &[NodeId]) -> Option<Checked> {
        let mut plan = (!sinks.is_empty()).then(|| self.clone())?;
        for id in sinks {
            plan.nodes[*id].op = NodeOp::Filter { when: crate::expr::lit(true) };
        }
        plan.check().ok()
    }
}

/// Such a format gets the value column, whatever its name.
fn holds_one_column(format: &Format) -> bool {
    matches!(format, Format::Raw | Format::Text | Format::Int64 | Format::Int32 | Format::Double)
}
