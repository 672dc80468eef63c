//! UNION, recursive queries and VALUES.

use super::rows::{Block, Rows};
use super::value::{Value, balanced, list};
use super::{Translator, pushdown};
use wellhead_base::Result;
use wellhead_expr::expr::Expr;
use wellhead_sql::SqlType;
use wellhead_sql::plan::{ColumnId, Query, SetOperation, SetOperator};

impl Translator<'_> {
    pub fn set_operation(
        &mut self,
        set: &SetOperation,
        output: &[ColumnId],
        pushed: &[Expr],
    ) -> Result<Block> {
        let types: Vec<_> = output.iter().map(|id| self.columns[*id].ty.clone()).collect();
        let operator = match set.operator {
            SetOperator::RecursiveUnion(number) => return self.recursive(set, number, &types),
            SetOperator::Union if set.all => "UNION ALL",
            SetOperator::Union => "UNION",
            SetOperator::Intersect | SetOperator::Except => unreachable!("a rule has replaced it"),
        };

        let mut inputs = Vec::new();
        for (query, row) in &set.inputs {
            let definitions: Vec<_> = output.iter().copied().zip(row.iter().cloned()).collect();
            inputs.push(self.set_input(query, row, pushdown::substitute(pushed, &definitions))?);
        }
        for (i, ty) in types.iter().enumerate() {
            let column: Vec<_> = inputs.iter().map(|input| input.output[i].clone()).collect();
            let unified = self.unify(&column, ty)?;
            inputs.iter_mut().zip(unified).for_each(|(input, value)| input.output[i] = value);
        }
        if !set.all {
            for input in &mut inputs {
                input.output = self.canonical(&input.output, output)?;
            }
        }
        if !set.all || inputs.iter().any(|input| input.rows.metadata.is_empty()) {
            inputs.iter_mut().for_each(|input| input.rows.metadata.clear());
        }
        let (rows, columns) = self.combine(inputs, operator);
        Ok(Block::new(rows, columns))
    }

    /// All inputs get the column names of the first. DataFusion flattens nested unions, and then
    /// looks their columns up by name.
    pub fn combine(&mut self, mut inputs: Vec<Block>, operator: &str) -> (Rows, Vec<Value>) {
        let (first, columns) = self.close(inputs.remove(0));
        let mut queries = vec![first.from.clone()];
        for input in inputs {
            let (rows, own) = self.close(input);
            let pairs = own.iter().chain(rows.metadata.values());
            let pairs = pairs.zip(columns.iter().chain(first.metadata.values()));
            let list: Vec<_> = pairs.map(|(a, b)| format!("{} AS {}", a.sql, b.sql)).collect();
            let renamed = || format!("({})", rows.select(&list.join(", "), ""));
            queries.push(if list.is_empty() { rows.from.clone() } else { renamed() });
        }
        (Rows { from: balanced(&queries, operator), ..first }, columns)
    }

    fn set_input(&mut self, query: &Query, row: &[Expr], pushed: Vec<Expr>) -> Result<Block> {
        let block = self.query(query, pushed)?;
        let (rows, columns) =
            if block.tail.is_empty() { (block.rows, block.output) } else { self.close(block) };
        self.bind(&query.output, columns);
        Ok(Block::new(rows, self.scalars(row)?))
    }

    fn recursive(&mut self, set: &SetOperation, number: usize, types: &[SqlType]) -> Result<Block> {
        let (name, mut terms) = (format!("recursive_{}", self.names), Vec::new());
        self.names += 1;
        self.work_tables.remove(&number);
        for (query, row) in &set.inputs {
            let mut term = self.set_input(query, row, Vec::new())?;
            term.rows.metadata.clear();
            for (value, ty) in term.output.iter_mut().zip(types) {
                *value = self.physical(value, ty)?;
            }
            let (rows, columns) = self.close(term);
            self.work_tables.entry(number).or_insert((name.clone(), columns));
            terms.push(rows.from);
        }
        let terms = terms.join(if set.all { " UNION ALL " } else { " UNION " });
        let (rows, columns) = self.work_table(number);
        let from = format!("(WITH RECURSIVE {name} AS ({terms}) {})", rows.select("*", ""));
        Ok(Block::new(Rows::new(from), columns))
    }

    pub fn work_table(&mut self, number: usize) -> (Rows, Vec<Value>) {
        let (name, columns) = self.work_tables[&number].clone();
        self.close(Block::new(Rows::new(name), columns))
    }

    pub fn literal_rows(&mut self, rows: &[Vec<Expr>], output: &[ColumnId]) -> Result<Block> {
        let (mut table, mut columns) = (vec![Vec::new(); rows.len()], Vec::new());
        for (i, id) in output.iter().enumerate() {
            let column: Vec<_> = rows.iter().map(|row| row[i].clone()).collect();
            let column = self.coerced(&column, &self.columns[*id].ty.physical(), 0)?;
            columns.push(column[0].with_sql(format!("column{}", i + 1)));
            table.iter_mut().zip(column).for_each(|(row, value)| row.push(value));
        }
        let table: Vec<_> = table.iter().map(|row| format!("({})", list(row))).collect();
        Ok(Block::new(Rows::new(format!("(VALUES {})", table.join(", "))), columns))
    }
}
