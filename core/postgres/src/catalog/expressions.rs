//! Rewrites expressions, infers the catalog's types, and folds subqueries that cannot give a value.

use super::casts::Type;
use super::functions::KEYWORDS;
use super::queries::Rewriter;
use super::syntax::{literal, name_of, split_name, verbatim};
use crate::types::{Base, PgType};
use sqlparser::ast::{
    AccessExpr, BinaryOperator, CaseWhen, Expr, Query, Subscript, Value, VisitMut, VisitorMut,
};
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};

/// What holds for an expression in every row.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub ty: Type,
    pub known: Known,
}

/// Values are in their text form.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Known {
    #[default]
    Nothing,
    Null,
    Literal(String),
    /// It has this value, unless an outer join makes it null.
    ValueOrNull(String),
    /// It depends on a placeholder, so the query is only being described. The index is that of a
    /// bare placeholder.
    Parameter(Option<usize>),
}

impl Facts {
    pub fn of(ty: impl Into<Type>) -> Facts {
        Facts { ty: ty.into(), known: Known::Nothing }
    }

    /// For an expression that has the value of one of `choices`.
    pub fn one_of(choices: &[Facts]) -> Facts {
        let mut types = choices.iter().map(|facts| facts.ty).filter(|ty| *ty != Type::Unknown);
        let ty = types.next().filter(|first| types.all(|ty| ty == *first)).unwrap_or_default();
        let is_null = choices.iter().all(|facts| facts.known == Known::Null);
        Facts { ty, known: if is_null { Known::Null } else { Known::Nothing } }
    }

    fn value(&self) -> Option<&str> {
        match &self.known {
            Known::Literal(value) | Known::ValueOrNull(value) => Some(value),
            _ => None,
        }
    }

    fn is_never_true(&self) -> bool {
        self.known == Known::Null || self.value() == Some("false")
    }
}

impl Rewriter<'_> {
    pub fn expression(&mut self, expr: &mut Expr) -> Result<Facts> {
        let (replacement, facts) = match expr {
            Expr::Value(value) => (None, value_facts(&value.value)),
            Expr::Nested(inner) => (None, self.expression(inner)?),
            Expr::Identifier(ident) => {
                let name = name_of(ident);
                if ident.quote_style.is_none() && KEYWORDS.contains(&name.as_str()) {
                    self.keyword(&name)?
                } else {
                    (None, self.column(None, &name))
                }
            }
            Expr::CompoundIdentifier(parts) => {
                if parts.len() == 3 && is_catalog_schema(&name_of(&parts[0])) {
                    parts.remove(0);
                }
                let mut names = parts.iter().rev().map(name_of);
                let column = names.next().unwrap_or_default();
                (None, self.column(names.next().as_deref(), &column))
            }
            Expr::Collate { expr, collation } => {
                let facts = self.expression(expr)?;
                let is_default = ["default", "C", "POSIX"].contains(&&*split_name(collation).1);
                (is_default.then(|| (**expr).clone()), facts)
            }
            Expr::Cast { expr, data_type, .. } => {
                let from = self.expression(expr)?;
                let (replacement, mut facts) = self.cast(expr, from, data_type)?;
                if let Known::Parameter(index) = &mut facts.known {
                    *index = None;
                }
                (replacement, facts)
            }
            Expr::Function(function) => self.function(function)?,
            Expr::BinaryOp { left, op, right } => (None, self.binary(left, op, right)?),
            Expr::Case { operand: None, conditions, else_result, .. } => {
                (None, self.case(conditions, else_result.as_deref_mut())?)
            }
            Expr::Subquery(query) => self.subquery(query)?,
            Expr::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain)?,
            _ => (None, self.other(expr)?),
        };
        if let Some(replacement) = replacement {
            *expr = replacement;
        }
        Ok(facts)
    }

    /// Rewrites the outermost expressions and queries in a part of the tree.
    pub fn all_in(&mut self, node: &mut impl VisitMut) -> Result<Vec<Facts>> {
        self.visit_at(node, 0)
    }

    /// Records the type of a bare placeholder: the rewritten query may no longer show it.
    pub fn declare_parameter(&mut self, facts: &Facts, ty: Option<PgType>) {
        if let (Known::Parameter(Some(index)), Some(ty)) = (&facts.known, ty) {
            self.parameters.entry(*index).or_insert(ty);
        }
    }

    fn visit_at(&mut self, node: &mut impl VisitMut, level: usize) -> Result<Vec<Facts>> {
        let mut visitor = Level { rewriter: self, level, depth: 0, facts: Vec::new() };
        match node.visit(&mut visitor) {
            ControlFlow::Continue(()) => Ok(visitor.facts),
            ControlFlow::Break(error) => Err(error),
        }
    }

    fn other(&mut self, expr: &mut Expr) -> Result<Facts> {
        let operands = self.visit_at(expr, 1)?;
        match (expr, &operands[..]) {
            (Expr::IsNotNull(_), [Facts { known: Known::Null, .. }]) => return Ok(never_true()),
            (Expr::Case { conditions, .. }, [_, branches @ ..]) => {
                let (pairs, rest) = branches.split_at(2 * conditions.len());
                let results: Vec<_> =
                    pairs.iter().skip(1).step_by(2).chain(rest).cloned().collect();
                return Ok(Facts::one_of(&results));
            }
            // With ESCAPE, the engine needs a literal as the pattern.
            (
                Expr::Like { pattern, escape_char: escape @ Some(_), .. }
                | Expr::ILike { pattern, escape_char: escape @ Some(_), .. },
                [_, facts, ..],
            ) => match &facts.known {
                Known::Literal(text) => **pattern = verbatim(literal(text))?,
                Known::Null | Known::Parameter(_) => *escape = None,
                _ => {}
            },
            // sqlparser would print `- -1` as a comment.
            (Expr::UnaryOp { expr, .. }, _) if matches!(**expr, Expr::UnaryOp { .. }) => {
                **expr = verbatim(format!("({expr})"))?;
            }
            _ => {}
        }
        Ok(Facts::default())
    }

    fn binary(
        &mut self,
        left: &mut Expr,
        op: &mut BinaryOperator,
        right: &mut Expr,
    ) -> Result<Facts> {
        use BinaryOperator::{Eq, NotEq, StringConcat};
        let (a, b) = (self.expression(left)?, self.expression(right)?);
        self.unqualify(op);
        if a.ty == Type::Procedure && b.value() == Some("0") {
            *right = verbatim(literal("-"))?;
        }

        let known = match (&*op, &a.known, &b.known) {
            (StringConcat, Known::Literal(a), Known::Literal(b)) => Known::Literal(a.clone() + b),
            (StringConcat, Known::Parameter(_), _) | (StringConcat, _, Known::Parameter(_)) => {
                Known::Parameter(None)
            }
            (Eq | NotEq, ..) if a.ty.is_text() => match a.value().zip(b.value()) {
                Some((a, b)) => Known::ValueOrNull(((a == b) == (*op == Eq)).to_string()),
                None => Known::Nothing,
            },
            _ => Known::Nothing,
        };
        Ok(Facts { ty: Type::Unknown, known })
    }

    /// Turns `OPERATOR(pg_catalog.=)` into `=`.
    fn unqualify(&mut self, op: &mut BinaryOperator) {
        if let BinaryOperator::PGCustomBinaryOperator(parts) = op
            && let [schema, symbol] = &parts[..]
            && schema.eq_ignore_ascii_case("pg_catalog")
        {
            self.uses_catalog = true;
            *op = BinaryOperator::Custom(symbol.clone());
        }
    }

    /// Drops the subquery of a branch that is never taken, as the engine may be unable to plan it.
    fn case(&mut self, branches: &mut [CaseWhen], default: Option<&mut Expr>) -> Result<Facts> {
        let mut results = Vec::new();
        for CaseWhen { condition, result } in branches {
            let is_dead = self.expression(condition)?.is_never_true();
            let (unchecked, relations) = (self.unchecked_names, self.relations.len());
            let mut facts = self.expression(result)?;
            if is_dead && is_subquery(result) && self.can_fold(&facts, unchecked) {
                self.relations.truncate(relations);
                *result = typed_null(facts.ty)?;
                facts.known = Known::Null;
            }
            results.push(facts);
        }
        results.extend(default.map(|default| self.expression(default)).transpose()?);
        Ok(Facts::one_of(&results))
    }

    fn subquery(&mut self, query: &mut Query) -> Result<(Option<Expr>, Facts)> {
        let (unchecked, relations) = (self.unchecked_names, self.relations.len());
        let shape = self.query(query, false)?;
        let [column] = &shape.columns[..] else { return Ok((None, Facts::default())) };

        let facts = Facts::of(column.facts.ty);
        if shape.is_empty && self.can_fold(&facts, unchecked) {
            self.relations.truncate(relations);
            return Ok((Some(typed_null(facts.ty)?), Facts { known: Known::Null, ..facts }));
        }
        Ok((None, facts))
    }

    /// Folding must neither change a type nor hide a name that the engine would reject.
    fn can_fold(&self, facts: &Facts, unchecked_before: usize) -> bool {
        facts.ty != Type::Unknown && self.unchecked_names == unchecked_before
    }

    /// Subscripts and fields, as in `i.indkey[0]` and `(keys).x`.
    fn access(
        &mut self,
        root: &mut Expr,
        chain: &mut [AccessExpr],
    ) -> Result<(Option<Expr>, Facts)> {
        // The parser puts the column of `table.column[1]` into the chain.
        let (facts, chain) = match (&*root, chain) {
            (Expr::Identifier(table), [AccessExpr::Dot(Expr::Identifier(column)), rest @ ..]) => {
                (self.column(Some(&name_of(table)), &name_of(column)), rest)
            }
            (_, chain) => (self.expression(root)?, chain),
        };

        if let (Type::Element, [AccessExpr::Dot(Expr::Identifier(field))]) = (facts.ty, &*chain) {
            let value = root.to_string();
            let array = value.strip_prefix("(unnest(").and_then(|rest| rest.strip_suffix("))"));
            let sql = match (name_of(field).as_str(), array) {
                ("x", Some(array)) => format!("unnest({array})"),
                ("x", None) => value,
                ("n", Some(array)) => format!("generate_series(1, cardinality({array}))"),
                _ => {
                    return Err(Error::invalid_arg(format!(
                        "cannot read the field {field} of {value}: read x or n of the call itself"
                    )));
                }
            };
            return Ok((Some(verbatim(sql)?), Facts::of(Base::Int4)));
        }

        let mut ty = facts.ty;
        for access in chain {
            if let AccessExpr::Subscript(subscript) = access {
                self.all_in(subscript)?;
            }
            ty = match (ty, access) {
                (Type::Vector(base), AccessExpr::Subscript(Subscript::Index { index })) => {
                    *index = verbatim(format!("({index}) + 1"))?;
                    base.into()
                }
                (Type::Plain(ty), AccessExpr::Subscript(Subscript::Index { .. })) => ty.base.into(),
                _ => Type::Unknown,
            };
        }
        Ok((None, Facts::of(ty)))
    }
}

pub fn is_catalog_schema(name: &str) -> bool {
    name == "pg_catalog" || name == "information_schema"
}

pub fn typed_null(ty: Type) -> Result<Expr> {
    verbatim(format!("CAST(NULL AS {})", ty.engine_name()))
}

fn never_true() -> Facts {
    Facts { ty: Base::Bool.into(), known: Known::ValueOrNull("false".to_owned()) }
}

fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_)) || matches!(expr, Expr::Nested(inner) if is_subquery(inner))
}

fn value_facts(value: &Value) -> Facts {
    let known = match value {
        Value::Null => Known::Null,
        Value::Boolean(value) => Known::Literal(value.to_string()),
        Value::Number(text, _) | Value::EscapedStringLiteral(text) => Known::Literal(text.clone()),
        Value::SingleQuotedString(text) => Known::Literal(text.replace("''", "'")),
        Value::DollarQuotedString(text) => Known::Literal(text.value.clone()),
        Value::Placeholder(name) => {
            let number = name.strip_prefix('$').and_then(|number| number.parse::<u16>().ok());
            Known::Parameter(number.and_then(|number| usize::from(number).checked_sub(1)))
        }
        _ => Known::Nothing,
    };
    Facts { ty: Type::Unknown, known }
}

/// Rewrites the expressions and queries that lie at one depth.
struct Level<'r, 'a> {
    rewriter: &'r mut Rewriter<'a>,
    level: usize,
    depth: usize,
    facts: Vec<Facts>,
}

impl Level<'_, '_> {
    fn enter(
        &mut self,
        rewrite: impl FnOnce(&mut Rewriter) -> Result<Facts>,
    ) -> ControlFlow<Error> {
        if self.depth == self.level {
            match rewrite(self.rewriter) {
                Ok(facts) => self.facts.push(facts),
                Err(error) => return ControlFlow::Break(error),
            }
        }
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn leave(&mut self) -> ControlFlow<Error> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }
}

impl VisitorMut for Level<'_, '_> {
    type Break = Error;

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.enter(|rewriter| rewriter.expression(expr))
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
        self.leave()
    }

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.enter(|rewriter| {
            let columns = rewriter.query(query, false)?.columns;
            Ok(columns.first().map_or_else(Facts::default, |column| Facts::of(column.facts.ty)))
        })
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.leave()
    }
}
