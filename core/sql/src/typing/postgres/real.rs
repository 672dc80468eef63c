//! The type `real`. Its operations compute with `double precision`, and round their results.

use super::super::Typed;
use super::kernel;
use wellhead_expr::logical::SqlType;

/// The exact value of a `real`, as a `double precision`. Any other value is unchanged.
pub(in crate::typing) fn as_double(value: Typed) -> Typed {
    if value.ty != SqlType::Real {
        return value;
    }
    kernel("_pg_real_value", [value.expr], SqlType::Float)
}

/// The `real` that is nearest to a float.
pub(in crate::typing) fn rounded(value: Typed) -> Typed {
    kernel("_pg_real", [value.expr], SqlType::Real)
}
