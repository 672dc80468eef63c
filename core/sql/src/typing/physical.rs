//! Asks the engine's binder for the type of one node.

use super::Typed;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::lambda::LAMBDA;
use wellhead_expr::expr::{self, Bound, Expr, Scalar, col};
use wellhead_expr::logical::SqlType;
use wellhead_expr::{Field, Schema, Type};

/// Starts the field name of a struct that stands for a logical type.
const STAND_IN: &str = "\0";

/// Further operands share the column of an earlier one with their type.
const OWN_COLUMNS_MAX: usize = 32;

type Build<'a> = &'a dyn Fn(Vec<Expr>) -> Expr;

pub(super) fn call(name: &str, args: Vec<Typed>) -> Result<Typed> {
    node(args, &|args| expr::call(name, args))
}

/// Types the node that `build` makes of `args`. If it accepts values of any type and returns them,
/// as `coalesce` and the list functions do, they keep their logical types.
pub(super) fn node(args: Vec<Typed>, build: Build<'_>) -> Result<Typed> {
    let physical = result_type(&args, build, &|_| None)?;
    let has_logical = args.iter().any(|arg| !arg.ty.is_physical());
    let generic = has_logical.then(|| result_type(&args, build, &stand_in).ok()).flatten();
    let logical = generic.map(|ty| SqlType::lift(&ty, &stands_for));
    let ty = logical.filter(|ty| ty.physical() == physical).unwrap_or_else(|| physical.into());
    Ok(Typed::new(build(args.into_iter().map(|arg| arg.expr).collect()), ty))
}

fn result_type(
    args: &[Typed],
    build: Build<'_>,
    replace: &dyn Fn(&SqlType) -> Option<Type>,
) -> Result<Type> {
    let placeholder = |i: usize| format!("_operand_{i}_");
    let (mut fields, mut operands) = (Vec::new(), Vec::new());
    for (i, Typed { expr, ty, .. }) in args.iter().enumerate() {
        let lowered = ty.lower(replace);
        let (parameters, value) = match expr {
            Expr::Call { name, args } if name == LAMBDA && !args.is_empty() => {
                (Some(&args[..args.len() - 1]), &args[args.len() - 1])
            }
            _ => (None, expr),
        };

        let operand = match ty {
            SqlType::Opaque(_) => {
                return Err(Error::invalid_arg(format!("{expr} is {ty}: CAST it to another type")));
            }
            SqlType::Null if is_constant(value) => Expr::Lit(Scalar::Null),
            _ if lowered == ty.physical() && is_constant(value) => value.clone(),
            _ => {
                // A schema finds a name in linear time.
                let shared = fields.iter().find(|field: &&Field| field.ty == lowered);
                if let Some(field) = shared.filter(|_| fields.len() >= OWN_COLUMNS_MAX) {
                    col(&field.name)
                } else {
                    fields.push(Field::new(placeholder(i), lowered));
                    col(placeholder(i))
                }
            }
        };
        operands.push(match parameters {
            Some(names) => expr::call(LAMBDA, names.iter().cloned().chain([operand])),
            None => operand,
        });
    }

    build(operands).ty(&*Schema::new(fields, 0)?).map_err(|e| {
        let named = args.iter().enumerate().fold(e.message().to_owned(), |text, (i, arg)| {
            let (name, physical) = (placeholder(i), arg.ty.physical());
            text.replace(&format!("{name}: {physical}"), &format!("{name}: {}", arg.ty))
                .replace(&format!("{name} is {physical}"), &format!("{name} is {}", arg.ty))
                .replace(&name, &arg.expr.to_string())
        });
        e.reworded(named)
    })
}

/// Whether the engine folds the expression, which gives it the coercions of a literal.
pub(super) fn is_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Lit(_) => true,
        Expr::Col(_) => false,
        // The node above a constant must stay within the depth limit too.
        _ if is_deeper(expr, expr::DEPTH_MAX - 8) => false,
        _ => Schema::new(Vec::new(), 0)
            .and_then(|no_columns| Bound::new(expr, &no_columns))
            .is_ok_and(|bound| bound.constant().is_some()),
    }
}

fn is_deeper(expr: &Expr, levels: usize) -> bool {
    let below = |part: &Expr| levels == 0 || is_deeper(part, levels - 1);
    match expr {
        Expr::Lit(_) | Expr::Col(_) => false,
        Expr::Call { args, .. } => args.iter().any(below),
        Expr::Cast { expr, .. } => below(expr),
        Expr::Case { when, otherwise } => {
            when.iter().flat_map(|(test, then)| [test, then]).chain(otherwise.as_deref()).any(below)
        }
    }
}

fn stand_in(ty: &SqlType) -> Option<Type> {
    (!ty.is_physical() && !ty.physical().is_nested())
        .then(|| Type::Struct(vec![Field::new(format!("{STAND_IN}{ty}"), Type::Bool)]))
}

fn stands_for(ty: &Type) -> Option<SqlType> {
    let Type::Struct(fields) = ty else { return None };
    SqlType::parse(fields.first()?.name.strip_prefix(STAND_IN)?).ok()
}
