//! Binds the joins of FROM, and decides which columns both sides share.

use super::from::Input;
use super::scope::{self, Binding, Visibility};
use super::{Binder, Mode, clauses};
use crate::plan::{ColumnId, Join, JoinKind, Select, Source, arguments};
use crate::syntax::{self, JoinClauses, UnboundNames, error, table_position};
use crate::typing::{self, Typed};
use sqlparser::ast::{self, JoinConstraint, JoinOperator as J};
use std::ops::Range;
use wellhead_base::error::Cause;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::text::ExprConverter;
use wellhead_expr::expr::{Expr, Scalar, call, lit};

/// The inputs of the block that each side of a join has.
struct Sides {
    left: Range<usize>,
    right: Range<usize>,
}

impl Binder<'_> {
    pub fn bind_from(&mut self, from: &[ast::TableWithJoins]) -> Result<()> {
        for (nth, tables) in from.iter().enumerate() {
            // JOIN binds more tightly than a comma, which matters if it preserves its right side.
            let preserves_right = |join: &ast::Join| {
                matches!(
                    join.join_operator,
                    J::Right(_)
                        | J::RightOuter(_)
                        | J::FullOuter(_)
                        | J::RightSemi(_)
                        | J::RightAnti(_)
                )
            };
            if nth > 0 && tables.joins.iter().any(preserves_right) {
                let input = self.nested_join(tables)?;
                self.cross_join(input)?;
            } else {
                self.joined_tables(tables)?;
            }
        }
        Ok(())
    }

    pub fn joined_tables(&mut self, tables: &ast::TableWithJoins) -> Result<()> {
        let (first, input) = (self.block().inputs.len(), self.table(&tables.relation)?);
        self.cross_join(input)?;
        for join in &tables.joins {
            let (kind, constraint) = clauses::join(join).map_err(|refusal| {
                let keyword = refusal.split(' ').next().unwrap_or_default();
                error(self.text.keyword(&[keyword], table_position(&tables.relation)), &refusal)
            })?;
            let mut right = self.table(&join.relation)?;
            let position = right.item.position;
            let is_cross = matches!(join.join_operator, J::CrossJoin(_));
            let more = self.text.join_at(position).cloned().unwrap_or_default();
            let has_condition = *constraint != JoinConstraint::None || more.is_asof;
            if self.mode == Mode::Continuous && !is_cross && !has_condition {
                let why = "JOIN without ON is not supported in a continuous query: add ON, or \
                           write CROSS JOIN";
                return Err(error(position, why).with_state(SqlState::FeatureNotSupported));
            }
            if matches!(join.join_operator, J::RightSemi(_) | J::RightAnti(_)) {
                right = self.swap_sides(right)?;
            }
            self.join(kind, right, constraint, &more, first).map_err(|e| position.annotate(&e))?;
        }
        Ok(())
    }

    pub fn cross_join(&mut self, input: Input) -> Result<()> {
        let (position, block) = (input.item.position, self.block());
        if block.select.from.is_none() {
            (block.select.from, block.inputs) = (Some(input.item), input.bindings);
            return Ok(());
        }
        self.join(JoinKind::Inner, input, &JoinConstraint::None, &JoinClauses::default(), 0)
            .map_err(|e| position.annotate(&e))
    }

    /// Makes `right` the first item of the block, and returns the items so far as one.
    fn swap_sides(&mut self, right: Input) -> Result<Input> {
        self.count_relation()?;
        let block = self.block();
        let empty = Select { position: block.select.position, ..Select::default() };
        let left = std::mem::replace(&mut block.select, empty);
        let bindings = std::mem::take(&mut block.inputs);
        self.cross_join(right)?;
        Ok(self.as_subquery(left, bindings))
    }

    /// `first` is the first input after the last comma.
    fn join(
        &mut self,
        kind: JoinKind,
        Input { item, bindings }: Input,
        constraint: &JoinConstraint,
        more: &JoinClauses,
        first: usize,
    ) -> Result<()> {
        let sides = self.add_inputs(&item.qualifier, bindings)?;
        let mut join = Join::new(kind, item, Vec::new());
        let using = self.using_columns(constraint, &sides, first)?;
        for (nth, pair) in using.iter().enumerate() {
            let is_time = more.is_asof && more.match_condition.is_none() && nth + 1 == using.len();
            let operands = pair.map(|at| self.block().inputs[at].value.clone()).to_vec();
            join.on.push(self.call(if is_time { ">=" } else { "=" }, operands)?.expr);
        }
        if let JoinConstraint::On(on) = constraint {
            for part in syntax::conjuncts(on) {
                let mut condition = self.join_condition(part, &sides)?;
                if let Expr::Call { name, args } = &mut condition
                    && name == "="
                    && self.is_reversed(part, &join.right.qualifier)
                {
                    args.reverse();
                }
                join.on.extend((condition != lit(true)).then_some(condition));
            }
        }
        self.streaming_clauses(&mut join, more, &sides)?;
        if matches!(kind, JoinKind::Semi | JoinKind::Anti) {
            self.block().inputs.truncate(sides.right.start);
        } else {
            let pairs = self.equated_namesakes(&join, &sides);
            let is_using = !using.is_empty();
            self.share(kind, if is_using { &using } else { &pairs }, is_using, first)?;
        }
        self.block().select.joins.push(join);
        Ok(())
    }

    fn add_inputs(&mut self, qualifier: &str, bindings: Vec<Binding>) -> Result<Sides> {
        let (max, block) = (self.limit(64, 1_000), self.block());
        if block.select.joins.len() == max {
            return Err(Error::sql(
                SqlState::StatementTooComplex,
                format!("a SELECT can have at most {max} joins: compute a part with CREATE ... AS"),
            ));
        }
        if block.inputs.iter().any(|b| b.qualifier == qualifier) {
            return Err(Error::sql(
                SqlState::DuplicateAlias,
                format!("two streams of the query are called {qualifier}: give one an alias"),
            ));
        }
        let left = 0..block.inputs.len();
        block.inputs.extend(bindings);
        Ok(Sides { right: left.end..block.inputs.len(), left })
    }

    /// The left and right input of each column of USING or NATURAL.
    fn using_columns(
        &mut self,
        constraint: &JoinConstraint,
        sides: &Sides,
        first: usize,
    ) -> Result<Vec<[usize; 2]>> {
        let (left, right) = self.block().inputs.split_at(sides.right.start);
        let is_listed = |b: &Binding| b.visibility == Visibility::Listed;
        let names: Vec<String> = match constraint {
            JoinConstraint::Using(names) => names.iter().map(syntax::dotted).collect(),
            JoinConstraint::Natural => {
                let is_common = |b: &&Binding| {
                    is_listed(b)
                        && scope::matching(right, &b.name).iter().any(|at| is_listed(&right[*at]))
                };
                left[first..].iter().filter(is_common).map(|b| b.name.clone()).collect()
            }
            JoinConstraint::On(_) | JoinConstraint::None => Vec::new(),
        };
        let pair = |name: &String| {
            let near = scope::find(&left[first..], None, name)?.map(|at| first + at);
            let of_left = near.map_or_else(|| scope::require(left, None, name), Ok)?;
            Ok([of_left, left.len() + scope::require(right, None, name)?])
        };
        names.iter().map(pair).collect()
    }

    /// Released plans have the operand that is qualified by the right side second.
    fn is_reversed(&self, equality: &ast::Expr, right: &str) -> bool {
        let ast::Expr::BinaryOp { left: a, right: b, .. } = equality else { return false };
        let qualifiers = [right.to_owned()];
        let names = UnboundNames(&qualifiers);
        let converter = ExprConverter::new(self.source(), &names);
        self.mode == Mode::Continuous
            && matches!((converter.subexpr(a), converter.subexpr(b)), (Ok(a), Ok(b)) if syntax::is_reversed(&a, &b, right))
    }

    /// In `ON customer = id`, a name that both sides have belongs to the side that the other
    /// operand does not read.
    fn join_condition(&mut self, e: &ast::Expr, sides: &Sides) -> Result<Expr> {
        let (standard, left, right) = match (self.condition(e), e) {
            (Err(x), ast::Expr::BinaryOp { left, op: ast::BinaryOperator::Eq, right })
                if x.typed_cause() == Some(Cause::AmbiguousColumn) =>
            {
                (x, left, right)
            }
            (bound, _) => return bound,
        };
        let mut operands = |a, b| Some(vec![self.among(left, a).ok()?, self.among(right, b).ok()?]);
        match (operands(&sides.left, &sides.right), operands(&sides.right, &sides.left)) {
            (Some(args), None) | (None, Some(args)) => Ok(self.call("=", args)?.expr),
            (Some(args), _) if args[1].expr.columns().is_empty() => Ok(self.call("=", args)?.expr),
            _ => Err(standard),
        }
    }

    fn among(&mut self, e: &ast::Expr, side: &Range<usize>) -> Result<Typed> {
        self.block().visible = Some(side.clone());
        let bound = self.expr(e);
        self.block().visible = None;
        bound
    }

    fn streaming_clauses(
        &mut self,
        join: &mut Join,
        more: &JoinClauses,
        sides: &Sides,
    ) -> Result<()> {
        (join.within, join.grace_ms, join.ttl_ms) = (more.within, more.grace_ms, more.ttl_ms);
        if let Some(time) = more.as_of.as_ref().filter(|time| self.is_temporal_join(time)) {
            let subqueries = self.block().select.subqueries.len();
            join.as_of = Some(self.among(time, &sides.left)?.expr);
            if self.block().select.subqueries.len() > subqueries {
                return Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    "FOR SYSTEM_TIME AS OF needs a constant timestamp, a parameter or the left \
                     row's time, not a subquery",
                ));
            }
        }

        let is_timed = more.within.is_some()
            || more.grace_ms.or(more.ttl_ms).is_some()
            || join.as_of.is_some();
        if is_timed && matches!(join.right.source, Source::Unnest { .. }) {
            let why = "WITHIN, GRACE, TTL and FOR SYSTEM_TIME need a name or a SELECT after JOIN";
            return Err(error(more.position, why));
        }

        if !more.is_asof {
            return Ok(());
        }
        if let Some(condition) = &more.match_condition {
            join.kind = JoinKind::Left; // as in Snowflake
            join.on.push(self.condition(condition)?);
        }

        let inputs = &self.block().inputs[sides.right.clone()];
        let right: Vec<_> = inputs.iter().flat_map(|b| ColumnId::all_in(&b.value.expr)).collect();
        let found: Vec<_> = join.on.extract_if(.., |e| inequality(e, &right).is_some()).collect();
        let ([one], JoinKind::Inner | JoinKind::Left, false) = (&found[..], join.kind, is_timed)
        else {
            return Err(Error::invalid_arg(
                "ASOF JOIN is an inner or left join with one inequality between its sides, and \
                 without WITHIN, GRACE or TTL: write ON a.k = b.k AND a.time >= b.time",
            ));
        };
        join.nearest = inequality(one, &right);
        Ok(())
    }

    /// The pairs of inputs with one name that the condition equates.
    fn equated_namesakes(&mut self, join: &Join, sides: &Sides) -> Vec<[usize; 2]> {
        let is_continuous = self.mode == Mode::Continuous;
        let inputs = &mut self.block().inputs;
        let input =
            |e: &Expr, side: &Range<usize>| side.clone().find(|at| inputs[*at].value.expr == *e);
        let mut equated: Vec<(Option<usize>, usize)> = Vec::new();
        for operands in join.on.iter().filter_map(|e| arguments(e, "=")) {
            for (a, b) in [(&operands[0], &operands[1]), (&operands[1], &operands[0])] {
                equated.extend(input(b, &sides.right).map(|right| (input(a, &sides.left), right)));
            }
        }

        // Released queries name a left column that shares its name with a replaced right key.
        if let (true, Source::Scan(scan), None) =
            (is_continuous, &join.right.source, &join.right.window)
        {
            let key: Vec<_> = join.right.columns[..scan.key_len]
                .iter()
                .filter_map(|id| input(&id.expr(), &sides.right))
                .collect();
            if scan.is_table && key.iter().all(|k| equated.iter().any(|(_, right)| right == k)) {
                equated.retain(|(_, right)| key.contains(right));
            }
            for k in key {
                let is_kept = equated.iter().any(|(left, right)| left.is_some() && *right == k);
                let collides = sides.left.clone().any(|at| inputs[at].name == inputs[k].name);
                inputs[k].secondary |= collides && !is_kept;
            }
        }

        for (_, right) in equated.iter().filter(|(left, _)| is_continuous && left.is_none()) {
            let collides = sides.left.clone().any(|at| inputs[at].name == inputs[*right].name);
            inputs[*right].secondary |= collides && !matches!(join.right.source, Source::Scan(_));
        }

        let mut pairs = Vec::new();
        for (left, right) in equated.into_iter().filter_map(|(l, r)| Some((l?, r))) {
            let class = inputs[left].equal_to.clone().or(Some(inputs[left].value.expr.clone()));
            inputs[left].equal_to.clone_from(&class);
            let is_namesake = |b: &Binding| b.equal_to == class && b.name == inputs[right].name;
            let namesake = inputs[sides.left.clone()].iter().position(is_namesake);
            pairs.extend(namesake.map(|at| [at, right]).filter(|pair| !pairs.contains(pair)));
            if join.kind == JoinKind::Inner {
                inputs[right].equal_to = class;
            }
        }
        pairs
    }

    /// Gives each pair of inputs one unqualified name.
    fn share(
        &mut self,
        kind: JoinKind,
        pairs: &[[usize; 2]],
        is_using: bool,
        first: usize,
    ) -> Result<()> {
        let is_continuous = self.mode == Mode::Continuous;
        let lists_once = is_using || is_continuous;
        // The columns of USING come first.
        let pg = self.postgres().filter(|_| is_using);
        let leads = pg.is_some();
        let (inputs, mut merged) = (&mut self.block().inputs, Vec::new());
        for pair @ [left, _] in pairs {
            let pads_left = matches!(kind, JoinKind::Right | JoinKind::Full);
            let is_merged = pads_left || leads;
            if is_merged {
                let [mut a, b] = pair.map(|at| inputs[at].value.clone());
                if let Some(pg) =
                    pg.filter(|_| !pads_left && a.ty.is_integer() && b.ty.is_integer())
                {
                    a.ty = pg.common_type(&[a.clone(), b.clone()])?;
                }
                // The null tells it from a written coalesce(), for which released plans differ.
                let null = typing::literal(Scalar::Null);
                let value = if pads_left { typing::call("coalesce", vec![a, b, null])? } else { a };
                let visibility =
                    if lists_once { inputs[*left].visibility } else { Visibility::Qualified };
                let binding =
                    Binding { visibility, ..Binding::new("", &inputs[*left].name, value) };
                merged.push((if is_continuous && !leads { *left } else { first }, binding));
            }
            for at in &pair[usize::from(!is_merged)..] {
                inputs[*at].secondary = true;
                if lists_once && inputs[*at].visibility == Visibility::Listed {
                    inputs[*at].visibility = Visibility::Qualified;
                }
            }
        }
        while let Some(last) = (0..merged.len()).max_by_key(|nth| merged[*nth].0) {
            let (at, binding) = merged.remove(last);
            inputs.insert(at, binding);
        }
        Ok(())
    }

    /// Shares the columns that WHERE equates for a join without equalities of its own.
    pub fn share_in_filter(&mut self, filter: &ast::Expr) -> Result<()> {
        for part in syntax::conjuncts(filter) {
            let ast::Expr::BinaryOp { left, op: ast::BinaryOperator::Eq, right } = part else {
                continue;
            };
            let (Some(a), Some(b)) = (self.whole_column(left), self.whole_column(right)) else {
                continue;
            };
            let block = self.block();
            let index =
                |c: &Binding| block.inputs.iter().position(|b| b.value.expr == c.value.expr);
            let (Some(i), Some(j)) = (index(&a), index(&b)) else { continue };
            let is_open = |join: &Join| {
                join.right.qualifier == block.inputs[i.max(j)].qualifier
                    && join.kind == JoinKind::Inner
                    && join.on.iter().all(|e| arguments(e, "=").is_none())
            };
            if i != j && a.name == b.name && block.select.joins.iter().any(is_open) {
                self.share(JoinKind::Inner, &[[i.min(j), i.max(j)]], false, 0)?;
            }
        }
        Ok(())
    }
}

/// An inequality between the sides of a join, with the left side first.
fn inequality(e: &Expr, right: &[ColumnId]) -> Option<Expr> {
    const MIRRORED: [(&str, &str); 4] = [("<", ">"), ("<=", ">="), (">", "<"), (">=", "<=")];
    let reads = |e: &Expr, of_right: bool| {
        !e.columns().is_empty() && ColumnId::all_in(e).iter().all(|c| right.contains(c) == of_right)
    };
    MIRRORED.into_iter().find_map(|(operator, mirrored)| match arguments(e, operator)? {
        [a, b] if reads(a, false) && reads(b, true) => Some(e.clone()),
        [a, b] if reads(a, true) && reads(b, false) => Some(call(mirrored, [b.clone(), a.clone()])),
        _ => None,
    })
}
