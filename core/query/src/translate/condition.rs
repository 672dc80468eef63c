//! Comparisons and logic. DataFusion evaluates them, because it finds join keys and prunes Parquet
//! with them.

use super::Translator;
use super::scalar::NATIVE_DEPTH_MAX;
use super::value::{Value, balanced, list};
use crate::output::cast_exact;
use arrow_array::{ArrayRef, Int64Array};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, Scalar, call, functions};
use wellhead_sql::SqlType;
use wellhead_sql::plan::{ColumnId, arguments, conjunction, conjuncts, is_volatile};
use wellhead_sql::rules::is_movable;
use wellhead_sql::typing::{Typed, join_keys};

/// DataFusion plans IN and OR in quadratic time, so one with more operands is a function.
const NATIVE_OPERANDS_MAX: usize = 256;
/// The conjuncts that are evaluated again to guard one that can fail.
const GUARDS_MAX: usize = 8;

impl Translator<'_> {
    pub fn condition(&mut self, e: &Expr, depth: usize) -> Result<String> {
        Ok(self.coerced(std::slice::from_ref(e), &Type::Bool, depth)?.remove(0).sql)
    }

    /// The conjuncts of WHERE, ON, HAVING or QUALIFY.
    pub fn filter(&mut self, e: &Expr) -> Result<Vec<String>> {
        let (mut translated, mut guards) = (Vec::new(), Vec::new());
        for part in conjuncts(e) {
            let sides = arguments(part, "=").filter(|s| s.iter().all(|e| !e.columns().is_empty()));
            let sql = if sides.is_none() && can_fail(part) {
                // A failure does not count in a row that an earlier conjunct rejects.
                let guarded = conjunction(guards.iter().chain([part]).cloned().collect());
                self.condition(guarded.as_ref().unwrap_or(part), 0)?
            } else {
                if guards.len() < GUARDS_MAX && part.columns().len() == 1 && is_movable(part) {
                    guards.push(part.clone());
                }
                self.connective(self.as_join_key(part).as_ref().unwrap_or(part), 0)?
            };
            // DataFusion takes both sides of `a + b = a` for one column, and then misses an order.
            let is_circular =
                matches!(sides, Some([a, b]) if !a.columns().is_disjoint(&b.columns()));
            translated.push(if is_circular { format!("({sql} IS TRUE)") } else { sql });
        }
        Ok(translated)
    }

    /// DataFusion evaluates AND and OR only in a filter, since it may simplify null to false.
    fn connective(&mut self, e: &Expr, depth: usize) -> Result<String> {
        match e {
            Expr::Call { name, args }
                if (name == "and" || name == "or") && depth < NATIVE_DEPTH_MAX =>
            {
                let parts = flatten(name, args);
                if parts.len() > NATIVE_OPERANDS_MAX {
                    return self.condition(e, depth);
                }
                let parts = parts.into_iter().map(|e| self.connective(e, depth + 1));
                Ok(balanced(&parts.collect::<Result<Vec<_>>>()?, name))
            }
            _ => self.condition(e, depth),
        }
    }

    /// An equality of two types as one of a single type. It may be null instead of false.
    fn as_join_key(&self, e: &Expr) -> Option<Expr> {
        let [a, b] = arguments(e, "=")? else { return None };
        let typed = |e: &Expr| {
            let ty = self.type_of(e).ok().filter(|_| !e.columns().is_empty())?;
            Some(Typed::new(e.clone(), SqlType::from(ty)))
        };
        let (a, b) = Some((typed(a)?, typed(b)?)).filter(|(a, b)| a.ty != b.ty)?;
        join_keys(a, b).ok().map(|(a, b)| a.expr.eq(b.expr))
    }

    /// None if the call is not one of DataFusion's predicates.
    pub fn predicate(&mut self, name: &str, args: &[Expr], depth: usize) -> Result<Option<Value>> {
        let name = functions::canonical(name);
        let sql = match (name, args) {
            // DataFusion merges two of these without regard to nulls.
            ("not", [e]) if arguments(e, "in").is_some() => None,
            ("not", [e]) => match arguments(e, "is_distinct") {
                Some(operands) => self.null_safe_equality(operands, depth)?,
                None => Some(format!("(NOT {})", self.condition(e, depth)?)),
            },
            ("is_distinct", _) => {
                self.null_safe_equality(args, depth)?.map(|e| format!("(NOT {e})"))
            }
            ("is_null" | "is_not_null", [e]) if self.type_of(e)? != Type::Json => {
                Some(format!("({} {})", self.operand(e, depth)?.sql, name.replace('_', " ")))
            }
            ("=" | "!=" | "<" | "<=" | ">" | ">=", [_, _]) => {
                let operands = self.comparable(args, name == "=", depth)?;
                operands.map(|v| format!("({} {name} {})", v[0].sql, v[1].sql))
            }
            ("between", [e, _, _]) if is_repeatable(e) => {
                let operands = self.comparable(args, false, depth)?;
                operands.map(|v| format!("({} BETWEEN {} AND {})", v[0].sql, v[1].sql, v[2].sql))
            }
            ("in", [e, _, ..]) if args.len() <= NATIVE_OPERANDS_MAX && is_repeatable(e) => {
                let operands = self.comparable(args, false, depth)?;
                operands.map(|v| format!("({} IN ({}))", v[0].sql, list(&v[1..])))
            }
            ("like", [e, Expr::Lit(Scalar::String(pattern))])
                if !pattern.contains('\\') && self.type_of(e)? == Type::String =>
            {
                let v = self.coerced(args, &Type::String, depth)?;
                Some(format!("({} LIKE {})", v[0].sql, v[1].sql))
            }
            _ => None,
        };
        Ok(sql.map(Value::bool))
    }

    /// Two equalities, which can be join keys. In a join on IS NOT DISTINCT FROM, DataFusion would
    /// let nulls match in all other keys too.
    fn null_safe_equality(&mut self, args: &[Expr], depth: usize) -> Result<Option<String>> {
        if !args.iter().all(|e| is_repeatable(e) && !e.columns().is_empty()) {
            return Ok(None);
        }
        let Some(v) = self.comparable(args, true, depth)? else { return Ok(None) };
        Ok(null_safe_equality(&v[0], &v[1]))
    }

    /// The operands in their common type. None if only our comparison orders that type.
    pub fn comparable(
        &mut self,
        args: &[Expr],
        is_equality: bool,
        depth: usize,
    ) -> Result<Option<Vec<Value>>> {
        // DataFusion prunes Parquet by timestamps, and not by their numbers.
        let time = |e: &Expr| arguments(e, "_pg_micros")?.first().cloned();
        if let Some(times) = args.iter().map(time).collect::<Option<Vec<_>>>() {
            return self.comparable(&times, is_equality, depth);
        }
        let types = args.iter().map(|e| self.type_of(e)).collect::<Result<Vec<_>>>()?;
        let may_be_key = is_equality && args.iter().all(|e| !e.columns().is_empty());
        if may_be_key && types.iter().all(|ty| *ty == Type::Json) {
            let keys: Vec<_> = args.iter().map(|e| call("json_sort_key", [e.clone()])).collect();
            return self.scalars(&keys).map(Some);
        }
        if types.contains(&Type::Json) {
            return Ok(None);
        }
        match self.type_of(&call("coalesce", args.to_vec())) {
            Ok(ty) if may_be_key || !ty.is_nested() => self.coerced(args, &ty, depth).map(Some),
            _ => Ok(None),
        }
    }

    /// Converts expressions to `ty`, and to one Arrow type.
    pub fn coerced(&mut self, all: &[Expr], ty: &Type, depth: usize) -> Result<Vec<Value>> {
        let mut values = Vec::new();
        for e in all {
            let own = self.type_of(e)?;
            values.push(if own == *ty {
                self.operand(e, depth)?
            } else if own.fits(ty) || (&own, ty) == (&Type::Int, &Type::Float) {
                self.operand(e, depth)?.cast(&ty.arrow())
            } else {
                self.operand(&e.clone().cast(ty.clone()), depth)?
            });
        }
        let logical = all.iter().filter_map(ColumnId::of).map(|id| &self.columns[id].ty);
        let logical = logical.into_iter().find(|own| own.physical() == *ty).cloned();
        self.unify(&values, &logical.unwrap_or_else(|| ty.into()))
    }
}

/// None if the type has no literal.
fn null_safe_equality(a: &Value, b: &Value) -> Option<String> {
    let zero: ArrayRef = Arc::new(Int64Array::from(vec![0]));
    let (zero, a, b) = (Value::literal(&cast_exact(&zero, &a.ty).ok()?)?.sql, &a.sql, &b.sql);
    Some(format!(
        "(coalesce({a}, {zero}) = coalesce({b}, {zero}) AND ({a} IS NULL) = ({b} IS NULL))"
    ))
}

/// Whether DataFusion may copy an operand: it is not volatile, and has no such copies itself.
fn is_repeatable(e: &Expr) -> bool {
    let mut repeatable = !is_volatile(e);
    e.walk(&mut |part| {
        let copies = ["between", "in", "is_distinct"].iter().any(|f| arguments(part, f).is_some());
        repeatable &= !copies;
    });
    repeatable
}

/// Whether it divides or converts a column, or may overflow a narrow integer.
fn can_fail(e: &Expr) -> bool {
    let mut found = false;
    e.walk(&mut |part| {
        let operand = match part {
            Expr::Cast { expr, .. } => Some(&**expr),
            _ if functions::checked_call(part).is_some() => Some(part),
            _ => ["/", "%", "div"].iter().find_map(|name| arguments(part, name)?.get(1)),
        };
        found |= operand.is_some_and(|e| !e.columns().is_empty());
    });
    found
}

fn flatten<'a>(operator: &str, args: &'a [Expr]) -> Vec<&'a Expr> {
    let operands = |e| arguments(e, operator).map_or_else(|| vec![e], |a| flatten(operator, a));
    args.iter().flat_map(operands).collect()
}
