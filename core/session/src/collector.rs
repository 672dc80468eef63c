//! Collects the result of a statement in memory, or passes its batches on.

use crate::connection::interrupted;
use crate::guard::RowBudget;
use crate::session::Session;
use crate::sink::{Output, RowSink};
use wellhead_base::Result;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::expr::{Bound, col};
use wellhead_expr::logical::SqlType;
use wellhead_expr::notice::Notice;
use wellhead_expr::{Schema, Type};

/// Receives one batch of a result, with its types.
pub(crate) type EachPart<'a> = dyn FnMut(Output) -> Result<()> + 'a;

/// Gives each column a type whose physical values it has. DataFusion returns some dates as text.
fn with_physical_rows(mut output: Output) -> Result<Output> {
    let Some(schema) = output.chunks.first().map(|chunk| chunk.schema.clone()) else {
        return Ok(output);
    };
    let mut fields = schema.fields().to_vec();
    if output.types.is_empty() {
        output.types = fields.iter().map(|field| SqlType::from(&field.ty)).collect();
    }
    debug_assert_eq!(output.types.len(), fields.len());

    let mut dates = Vec::new();
    for (at, (field, ty)) in fields.iter_mut().zip(&mut output.types).enumerate() {
        if *ty == SqlType::Date && field.ty == Type::String {
            dates.push((at, Bound::new(&col(&field.name).cast(Type::Timestamp), &schema)?));
            field.ty = Type::Timestamp;
        } else if field.ty != ty.physical() || matches!(ty, SqlType::Null | SqlType::Opaque(_)) {
            *ty = SqlType::from(&field.ty);
        }
    }

    let physical = Schema::new(fields, 0)?;
    for chunk in &mut output.chunks {
        let mut columns = chunk.columns.clone();
        for (at, parse) in &dates {
            columns[*at] = parse.eval(chunk)?;
        }
        *chunk = chunk.replace(physical.clone(), columns);
    }
    output.row_count = Some(output.chunks.iter().map(|chunk| chunk.len() as u64).sum());
    Ok(output)
}

/// Collects a result, and remembers whether the caller has cut it short.
pub(crate) struct Collector<'a, 'e> {
    output: Output,
    /// Gets the rows, which the output then only counts.
    each: Option<&'e mut EachPart<'e>>,
    keep_waiting: &'a mut dyn FnMut() -> bool,
    is_cut: bool,
    budget: RowBudget,
}

impl<'a, 'e> Collector<'a, 'e> {
    pub fn new(session: &Session, keep_waiting: &'a mut dyn FnMut() -> bool) -> Self {
        let budget = RowBudget::new(session.options.memory_limit);
        Collector { output: Output::default(), each: None, keep_waiting, is_cut: false, budget }
    }

    pub fn passing_to(self, each: &'e mut EachPart<'e>) -> Self {
        Collector { each: Some(each), ..self }
    }

    pub fn finish(self) -> Result<Output> {
        if self.is_cut { Err(interrupted()) } else { with_physical_rows(self.output) }
    }
}

impl RowSink for Collector<'_, '_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        let Some(each) = &mut self.each else {
            self.budget.charge(chunk)?;
            return self.output.rows(chunk);
        };
        *self.output.row_count.get_or_insert(0) += chunk.len() as u64;
        let (chunks, types) = (vec![chunk.clone()], self.output.types.clone());
        each(with_physical_rows(Output { chunks, types, ..Output::default() })?)
    }

    fn message(&mut self, text: String) -> Result<()> {
        self.output.message(text)
    }

    fn warnings(&mut self, warnings: Vec<Notice>) {
        self.output.warnings(warnings);
    }

    fn wants_more(&mut self) -> bool {
        self.is_cut |= !(self.keep_waiting)();
        !self.is_cut
    }

    fn set_types(&mut self, types: &[SqlType]) {
        self.output.types = types.to_vec();
    }
}
