//! ASOF JOIN. Both sides are sorted together, so that a running extreme gives each left row the
//! nearest right value. An equi-join on that value then fetches the right row.

use super::Translator;
use super::rows::{Rows, clause};
use super::value::{Value, list};
use wellhead_base::{Error, Result};
use wellhead_expr::expr::Expr;
use wellhead_sql::plan::{ColumnId, Join, arguments};

impl Translator<'_> {
    /// Prepares both sides, and returns the condition to add to ON.
    pub fn nearest_match(
        &mut self,
        left: &mut Rows,
        right: &mut Rows,
        join: &Join,
        nearest: &Expr,
    ) -> Result<String> {
        let Expr::Call { name: operator, args } = nearest else { return Err(unsupported()) };
        let mut pairs = vec![self.comparable(args, false, 0)?.ok_or_else(unsupported)?];
        pairs.extend(self.asof_keys(right, join)?);
        let side = |i: usize| pairs.iter().map(|pair| pair[i].clone()).collect::<Vec<_>>();
        let right_columns = self.extend(right, &side(1));
        let mut added = side(0);
        added.push(Value::bool("true"));
        let shared = self.extend(left, &added);
        let [value, keys @ .., is_left] = &shared[..] else { unreachable!("both were added") };
        let candidates = right_columns.iter().map(|c| c.sql.as_str()).chain(["false"]).zip(&shared);
        let candidates: Vec<_> = candidates.map(|(sql, c)| format!("{sql} AS {}", c.sql)).collect();
        let candidates = right.select(&candidates.join(", "), "");
        left.from = format!("({} UNION ALL BY NAME {candidates})", left.from);

        let (extreme, order) =
            if operator.starts_with('>') { ("max", "ASC") } else { ("min", "DESC") };
        let ties = if operator.ends_with('=') { "ASC" } else { "DESC" };
        let found = value.with_sql(format!(
            "{extreme}(CASE WHEN NOT {is_left} THEN {value} END) OVER ({partition} ORDER BY \
             {value} {order} NULLS FIRST, {is_left} {ties} ROWS UNBOUNDED PRECEDING)",
            is_left = is_left.sql,
            value = value.sql,
            partition = clause("PARTITION BY", &list(keys)),
        ));
        let found = self.add_column(left, found);
        left.filter.push(is_left.sql.clone());

        // Of equally near rows, the last one that was written matches.
        let last = right.metadata.get("_offset").map(|o| format!(" ORDER BY {} DESC", o.sql));
        let number = self.row_number(right, &right_columns, &last.unwrap_or_default());
        right.filter.push(format!("{} = 1", number.sql));
        Ok(format!("({} = {})", found.sql, right_columns[0].sql))
    }

    /// The left and right operand of each equality. Conditions on the right side filter it.
    fn asof_keys(&mut self, right: &mut Rows, join: &Join) -> Result<Vec<Vec<Value>>> {
        let ids = super::from::columns_of(&join.right);
        let is_right = |e: &Expr| ColumnId::all_in(e).iter().all(|id| ids.contains(id));
        let is_left = |e: &Expr| !ColumnId::all_in(e).iter().any(|id| ids.contains(id));
        let mut keys = Vec::new();
        for condition in join.on.iter().filter(|e| !is_left(e)) {
            let pair = match arguments(condition, "=") {
                _ if is_right(condition) => {
                    right.filter.extend(self.filter(condition)?);
                    continue;
                }
                Some([a, b]) if is_left(a) && is_right(b) => [a.clone(), b.clone()],
                Some([a, b]) if is_left(b) && is_right(a) => [b.clone(), a.clone()],
                _ => return Err(unsupported()),
            };
            keys.push(self.comparable(&pair, true, 0)?.ok_or_else(unsupported)?);
        }
        Ok(keys)
    }
}

fn unsupported() -> Error {
    Error::invalid_arg(
        "ASOF JOIN compares its sides with equalities and one inequality of numbers, strings or \
         times: move other conditions to WHERE",
    )
}
