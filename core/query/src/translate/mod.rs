//! Translates a bound plan to SQL whose meaning does not depend on DataFusion's version.
//!
//! Every column gets a unique name, and both operands of a comparison have one Arrow type, so
//! DataFusion resolves and coerces nothing. It runs the scans, joins, sorts, comparisons and plain
//! aggregates. Any other expression becomes a [`Function`] that `wellhead-expr` evaluates.
//!
//! A column of Parquet keeps its Arrow type until a UDF reads it. So microseconds survive a filter,
//! a join and COPY, and `microseconds` keeps them in arithmetic. A constant takes the Arrow type of
//! its column if that loses nothing, so that the comparison prunes row groups.

mod aggregate;
mod asof;
mod cancellation;
mod compile;
mod condition;
mod fold;
mod from;
mod group;
mod numeric_sum;
mod over;
mod pushdown;
mod result;
mod rows;
mod scalar;
mod scan;
mod select;
mod series;
mod sets;
mod skipping;
mod time_windows;
mod value;

use crate::catalog::QueryCatalog;
use crate::export::Export;
use crate::function::Function;
use crate::input::Input;
use crate::output::Output;
use crate::program::Request;
use crate::{Cancellation, Program};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use value::Value;
use wellhead_base::Result;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_expr::expr::{Expr, PROCTIME, Scalar};
use wellhead_expr::headers;
use wellhead_sql::plan::{BoundQuery, ColumnId, Columns, arguments, rewrite};

pub fn translate(
    mut bound: BoundQuery,
    catalog: &QueryCatalog<'_>,
    export: Option<Export>,
) -> Result<Program> {
    std::mem::take(&mut bound.warnings).into_iter().for_each(|text| catalog.warnings.note(text));
    let in_order = wellhead_sql::rules::choose_order(&mut bound);
    if in_order {
        result::keep_scan_order(&mut bound);
    }
    let now = Expr::Lit(Scalar::Timestamp(SystemClock::default().wall_ms()));
    bound.query.visit_expressions(&mut |e| {
        rewrite(e, &mut |part| arguments(part, PROCTIME).map(|_| now.clone()));
    });

    let output = bound.query.output.iter().map(|id| &bound.columns[*id]);
    let output: Vec<_> = output.map(|c| (c.name.clone(), c.ty.clone())).collect();
    wellhead_sql::rules::one_off(&mut bound)?;
    let mut read = HashSet::new();
    let mut reads_headers = false;
    bound.query.visit_expressions(&mut |e| {
        read.extend(ColumnId::all_in(e));
        reads_headers |= e.columns().contains(headers::COLUMN);
    });
    reads_headers |= read.iter().any(|id| bound.columns[*id].name == headers::COLUMN);

    let mut translator = Translator {
        catalog,
        columns: bound.columns,
        read,
        values: HashMap::new(),
        event_time: None,
        headers: None,
        reads_headers,
        work_tables: HashMap::new(),
        names: 0,
        inputs: Vec::new(),
        conditions: Vec::new(),
        functions: Vec::new(),
        row_bytes: 0,
        cancellation: Cancellation::default(),
        disabled_rule: None,
    };

    let sql = translator.result(&bound.query, &output)?;
    tracing::debug!("{sql}");
    translator.confirm_skipping();
    let Translator { inputs, functions, row_bytes, cancellation, disabled_rule, .. } = translator;

    let output = Output::new(output, export.is_some())?;
    let (memory, warnings) = (catalog.request.memory, catalog.warnings.clone());
    let functions = functions.into_iter().map(|(_, function)| function).collect();
    Ok(Program {
        sql,
        inputs,
        functions,
        output,
        export,
        in_order,
        row_bytes,
        memory,
        warnings,
        cancellation,
        disabled_rule,
    })
}

struct Translator<'a> {
    catalog: &'a QueryCatalog<'a>,
    columns: Columns,
    /// The columns that an expression reads.
    read: HashSet<ColumnId>,
    /// The columns that have been translated.
    values: HashMap<ColumnId, Value>,
    /// The unqualified `_timestamp` of the current block.
    event_time: Option<Value>,
    /// Its unqualified `_headers`.
    headers: Option<Value>,
    /// Whether the rows of scans carry their headers.
    reads_headers: bool,
    /// The name and the columns of each recursive query.
    work_tables: HashMap<usize, (String, Vec<Value>)>,
    /// How many names have been generated.
    names: usize,
    inputs: Vec<Input>,
    /// The conditions of all blocks that have been translated.
    conditions: Vec<Expr>,
    /// Each with what identifies its kernel, if calls can share it.
    functions: Vec<(Option<String>, Arc<Function>)>,
    row_bytes: usize,
    cancellation: Cancellation,
    disabled_rule: Option<&'static str>,
}

impl Program {
    pub fn new(request: &Request<'_>) -> Result<Program> {
        let plan = || {
            let export = Export::of(request.query)?;
            let query: wellhead_sql::syntax::Query = request.query.into();
            let catalog = QueryCatalog::new(request);
            let bound = wellhead_sql::bind(&query, &catalog, wellhead_sql::Mode::OneOff)?;
            translate(bound, &catalog, export)
        };
        wellhead_sql::with_large_stack(plan).map_err(|e| request.query.place.annotate(&e))
    }
}
