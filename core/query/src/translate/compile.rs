//! Binds an expression of any depth, as steps that each stay within the limit of `Bound`.

use crate::output::to_physical;
use arrow_array::ArrayRef;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::expr::{Bound, DEPTH_MAX, Expr, col, lambda};
use wellhead_expr::{Field, Schema, Type};
use wellhead_sql::SqlType;

const STEP_DEPTH: usize = DEPTH_MAX / 2;

pub struct Compiled {
    parameters: Vec<SqlType>,
    /// The parameters, then the result of each step.
    fields: Vec<Field>,
    steps: Vec<Step>,
}

struct Step {
    bound: Bound,
    schema: Arc<Schema>,
    /// Indexes into the fields.
    inputs: Vec<usize>,
}

impl Compiled {
    pub fn new(e: &Expr, parameters: Vec<(String, SqlType)>) -> Result<Compiled> {
        let (fields, parameters) =
            parameters.into_iter().map(|(name, ty)| (Field::new(name, ty.physical()), ty)).unzip();
        let mut compiled = Compiled { parameters, fields, steps: Vec::new() };
        // In one step, a CASE hides the failures of the branches that it does not take.
        if compiled.add_step(e).is_err() {
            let mut rest = e.clone();
            compiled.split(&mut rest)?;
            compiled.add_step(&rest)?;
        }
        Ok(compiled)
    }

    pub fn ty(&self) -> &Type {
        &self.fields[self.fields.len() - 1].ty
    }

    /// Without arguments, the result has one row.
    pub fn eval(&self, args: &[ArrayRef]) -> Result<ArrayRef> {
        let rows = args.first().map_or(1, |column| column.len());
        let columns = args.iter().zip(&self.parameters).map(|(arg, ty)| to_physical(arg, ty));
        let mut columns = columns.collect::<Result<Vec<_>>>()?;
        for step in &self.steps {
            let inputs = step.inputs.iter().map(|at| columns[*at].clone()).collect();
            columns.push(step.bound.eval(&Chunk::new(
                step.schema.clone(),
                inputs,
                vec![0; rows],
            ))?);
        }
        Ok(columns.pop().expect("there is a step"))
    }

    /// Returns the column that has its result.
    fn add_step(&mut self, e: &Expr) -> Result<Expr> {
        let read = e.columns();
        let is_read = |at: &usize| read.contains(self.fields[*at].name.as_str());
        let inputs: Vec<usize> = (0..self.fields.len()).filter(is_read).collect();
        let schema = Schema::new(inputs.iter().map(|at| self.fields[*at].clone()).collect(), 0)?;
        let (bound, name) = (Bound::new(e, &schema)?, format!("step {}", self.steps.len()));
        self.fields.push(Field::new(&name, bound.ty().clone()));
        self.steps.push(Step { bound, schema, inputs });
        Ok(col(name))
    }

    /// Moves deep subtrees into steps, and returns the depth that remains.
    fn split(&mut self, e: &mut Expr) -> Result<usize> {
        let parts: Vec<&mut Expr> = match e {
            Expr::Col(_) | Expr::Lit(_) => return Ok(0),
            Expr::Call { name, .. } if name == lambda::LAMBDA => return Ok(STEP_DEPTH),
            Expr::Call { args, .. } => args.iter_mut().collect(),
            Expr::Cast { expr, .. } => vec![expr],
            Expr::Case { when, otherwise } => {
                let branches = when.iter_mut().flat_map(|(condition, then)| [condition, then]);
                branches.chain(otherwise.as_deref_mut()).collect()
            }
        };
        let mut depth = 0;
        for part in parts {
            depth = depth.max(self.split(part)? + 1);
        }
        if depth < STEP_DEPTH {
            return Ok(depth);
        }
        *e = self.add_step(e)?;
        Ok(0)
    }
}
