//! Builds and inspects small AST nodes.

use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments, Ident, ObjectName, Value,
};

pub fn ident(name: &str) -> Expr {
    Expr::Identifier(Ident::new(name))
}
pub fn number(n: i64) -> Expr {
    Expr::Value(Value::Number(n.to_string(), false).into())
}
pub fn text(s: &str) -> Expr {
    Expr::Value(Value::SingleQuotedString(s.to_owned()).into())
}
pub fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}
pub fn call(name: &str, args: Vec<Expr>) -> Expr {
    let args = args.into_iter().map(|e| FunctionArg::Unnamed(FunctionArgExpr::Expr(e))).collect();
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    })
}

/// The function's name in lower case, where it is one word.
pub fn called(f: &Function) -> Option<String> {
    if let [part] = f.name.0.as_slice() {
        Some(part.as_ident()?.value.to_ascii_lowercase())
    } else {
        None
    }
}
/// Its arguments without a name.
pub fn args(f: &Function) -> Vec<&Expr> {
    let FunctionArguments::List(l) = &f.args else { return Vec::new() };
    l.args
        .iter()
        .filter_map(|a| {
            if let FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) = a { Some(e) } else { None }
        })
        .collect()
}
/// The text that an expression is, where it is a constant one.
pub fn text_of(e: &Expr) -> Option<String> {
    match e {
        Expr::Value(v) => match &v.value {
            Value::SingleQuotedString(s) => Some(s.clone()),
            _ => None,
        },
        _ => None,
    }
}
