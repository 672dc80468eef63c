//! User-defined scalar functions.
//!
//! A plan carries each call with its signature, so it can be checked without the implementation:
//! `user_function(name, return type, [argument type, argument]...)`. Signatures are in scope while
//! one script is parsed, and implementations while one operator is built. Nothing is process-wide,
//! so applications and stored queries never see each other's functions.

use super::eval::Kernel;
use super::typed::{TypedNode, coerce, node};
use super::{Expr, Scalar, call, lit};
use crate::types::Type;
use arrow_array::ArrayRef;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::sync::Arc;
use std::thread::LocalKey;
use wellhead_base::{Error, Result, SqlState};

pub(super) const CALL: &str = "user_function";

/// The name and types of a user-defined scalar function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Signature {
    pub name: String,
    pub args: Vec<Type>,
    pub returns: Type,
}

impl Signature {
    pub fn new(name: &str, args: &[Type], returns: Type) -> Signature {
        Signature { name: name.to_owned(), args: args.to_vec(), returns }
    }

    /// A call of the function. Fails if the number of arguments is wrong.
    pub fn call(&self, args: impl IntoIterator<Item = Expr>) -> Result<Expr> {
        let args: Vec<Expr> = args.into_iter().collect();
        if args.len() != self.args.len() {
            let (name, declared, given) = (&self.name, self.args.len(), args.len());
            return Err(Error::sql(
                SqlState::UndefinedFunction,
                format!("{name} takes {declared} argument(s), not {given}"),
            ));
        }
        let head = [lit(self.name.as_str()), lit(self.returns.to_string())];
        let typed = self.args.iter().zip(args).flat_map(|(ty, arg)| [lit(ty.to_string()), arg]);
        Ok(call(CALL, head.into_iter().chain(typed)))
    }

    /// The inverse of [`Self::call`].
    fn parse(args: &[Expr]) -> Option<(Signature, Vec<&Expr>)> {
        let ty = |e: &Expr| match e {
            Expr::Lit(Scalar::String(text)) => Type::parse(text).ok(),
            _ => None,
        };
        let [Expr::Lit(Scalar::String(name)), returns, typed @ ..] = args else { return None };
        let pairs = typed.chunks(2).map(|pair| ty(&pair[0]).zip(pair.get(1)));
        let (types, values): (Vec<_>, _) = pairs.collect::<Option<_>>()?;
        Some((Signature::new(name, &types, ty(returns)?), values))
    }
}

/// Maps argument columns and their row count to a column of the declared type and that length.
pub type Implementation = Arc<dyn Fn(Vec<ArrayRef>, usize) -> Result<ArrayRef> + Send + Sync>;
type Linker = Box<dyn Fn(&Signature) -> Result<Implementation>>;

thread_local! {
    static SIGNATURES: RefCell<Vec<Signature>> = const { RefCell::new(Vec::new()) };
    static LINKER: RefCell<Option<Linker>> = const { RefCell::new(None) };
}

/// Restores the enclosing scope when it is dropped.
#[must_use]
pub struct Scope<T: Default + 'static>(&'static LocalKey<RefCell<T>>, T);

impl<T: Default> Drop for Scope<T> {
    fn drop(&mut self) {
        self.0.set(std::mem::take(&mut self.1));
    }
}

/// SQL that this thread parses within the scope can call these functions.
pub fn declare(signatures: &[Signature]) -> Scope<Vec<Signature>> {
    Scope(&SIGNATURES, SIGNATURES.replace(signatures.to_vec()))
}

/// Expressions that this thread binds within the scope get their implementations from `linker`.
pub fn link(linker: Linker) -> Scope<Option<Linker>> {
    Scope(&LINKER, LINKER.replace(Some(linker)))
}

pub(super) fn declared(name: &str) -> Option<Signature> {
    SIGNATURES.with_borrow(|all| all.iter().find(|s| s.name.eq_ignore_ascii_case(name)).cloned())
}

pub(super) fn bind(args: &[Expr], bind: &dyn Fn(&Expr) -> Result<TypedNode>) -> Result<TypedNode> {
    let (signature, values) = Signature::parse(args).ok_or_else(|| {
        Error::invalid_arg(format!(
            "{CALL} takes a name, a return type, and a type before each argument"
        ))
    })?;
    let implementation =
        LINKER.with_borrow(|linker| linker.as_ref().map(|link| link(&signature)).transpose())?;
    let Signature { name, args: types, returns } = signature;
    let argument = |(value, ty): (&Expr, &Type)| {
        coerce(bind(value)?, ty, value)
            .map_err(|e| Error::invalid_arg(format!("{name}: {}", e.message())))
    };
    let list = values.into_iter().zip(&types).map(argument).collect::<Result<_>>()?;
    let kernel: Kernel = Arc::new(move |args, rows| {
        let implementation = implementation.as_ref().ok_or_else(|| {
            Error::invalid_arg(format!("{name} can only be called in a continuous query"))
        })?;
        let columns = args.iter().map(|a| a.clone().into_array(rows));
        implementation(columns.collect::<Result<_>>()?, rows)
    });
    node(list, returns, kernel, false)
}
