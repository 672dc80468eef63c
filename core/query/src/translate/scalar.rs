//! Scalar expressions. Each largest subtree that DataFusion does not evaluate is one function.

use super::Translator;
use super::compile::Compiled;
use super::value::{Definition, Value};
use arrow_schema::DataType;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar, call, col, lit};
use wellhead_expr::failures::FailureScope;
use wellhead_expr::{Type, headers};
use wellhead_sql::SqlType;
use wellhead_sql::plan::{ColumnId, SortKey, arguments, is_volatile, is_volatile_call, rewrite};

/// Below this many of DataFusion's operators, the rest of an expression is a function.
pub const NATIVE_DEPTH_MAX: usize = 12;
/// EXPLAIN omits the text of a longer function.
const DESCRIPTION_BYTES_MAX: usize = 500;

impl Translator<'_> {
    pub fn scalar(&mut self, e: &Expr) -> Result<Value> {
        self.operand(e, 0)
    }

    pub fn scalars(&mut self, all: &[Expr]) -> Result<Vec<Value>> {
        all.iter().map(|e| self.scalar(e)).collect()
    }

    /// An expression below `depth` of DataFusion's operators.
    pub fn operand(&mut self, e: &Expr, depth: usize) -> Result<Value> {
        self.native(e, depth)?.map_or_else(|| self.evaluated(e, depth), Ok)
    }

    /// Makes a value readable by expressions.
    pub fn define(&mut self, value: Value, ty: SqlType) -> Expr {
        let id = self.columns.add("value", ty);
        self.values.insert(id, value);
        id.expr()
    }

    pub fn type_of(&self, e: &Expr) -> Result<Type> {
        Ok(self.compile(e)?.ty().clone())
    }

    /// Its parameters are `e.columns()`.
    pub fn compile(&self, e: &Expr) -> Result<Compiled> {
        let parameter = |name: &str| (name.to_owned(), self.column_type(name));
        Compiled::new(e, e.columns().into_iter().map(parameter).collect())
    }

    /// The value by which a key sorts.
    pub fn sort_value(&mut self, key: &SortKey) -> Result<Value> {
        match self.type_of(&key.expr)? {
            Type::Json => self.scalar(&call("json_sort_key", [key.expr.clone()])),
            _ => self.scalar(&key.expr),
        }
    }

    fn column_type(&self, name: &str) -> SqlType {
        match ColumnId::parse(name) {
            Some(id) => self.columns[id].ty.clone(),
            None if name == "_timestamp" => SqlType::Timestamp,
            None => SqlType::Json,
        }
    }

    fn column(&self, name: &str) -> Result<Value> {
        let (name, value) = match ColumnId::parse(name) {
            Some(id) => (self.columns[id].name.as_str(), self.values.get(&id)),
            None if name == headers::COLUMN => (name, self.headers.as_ref()),
            None => (name, self.event_time.as_ref().filter(|_| name == "_timestamp")),
        };
        value.cloned().ok_or_else(|| {
            let advice = match name {
                headers::COLUMN => "select it with an alias where the topic is read, or qualify it",
                _ => "select it with an alias where the topic is read",
            };
            Error::sql(
                SqlState::UndefinedColumn,
                format!("there is no column \"{name}\" in these rows: {advice}"),
            )
        })
    }

    /// None if DataFusion cannot evaluate the outermost operator with our semantics.
    fn native(&mut self, e: &Expr, depth: usize) -> Result<Option<Value>> {
        if let Some(args) = self.series_arguments(e) {
            return self.series_list(args).map(Some);
        }
        match e {
            Expr::Col(name) => self.column(name).map(Some),
            // One function gets each volatile call once, so that its copies have one value.
            _ if depth >= NATIVE_DEPTH_MAX || e.columns().is_empty() || is_volatile(e) => Ok(None),
            Expr::Call { name, args } if name == "json_get" => self.member(args, depth + 1),
            Expr::Call { name, args } => self.predicate(name, args, depth + 1),
            Expr::Case { .. } | Expr::Cast { .. } | Expr::Lit(_) => Ok(None),
        }
    }

    /// DataFusion's access to a struct lets it skip the other members in Parquet.
    fn member(&mut self, args: &[Expr], depth: usize) -> Result<Option<Value>> {
        let [of, Expr::Lit(Scalar::String(path))] = args else { return Ok(None) };
        let (Some(names), Ok(Type::Struct(_))) = (member_names(path), self.type_of(of)) else {
            return Ok(None);
        };
        let Some(mut value) = self.native(of, depth)? else { return Ok(None) };
        for name in names {
            let DataType::Struct(members) = &value.ty else { return Ok(None) };
            let Some((_, member)) = members.find(name) else { return Ok(None) };
            let sql = format!("get_field({}, {})", value.sql, self.scalar(&lit(name))?.sql);
            value = Value::new(sql, member.data_type().clone());
        }
        Ok(Some(value))
    }

    fn evaluated(&mut self, whole: &Expr, depth: usize) -> Result<Value> {
        let (mut e, mut is_root, mut error) = (whole.clone(), true, None);
        let (mut args, mut parameters) = (Vec::<Value>::new(), Vec::<(String, SqlType)>::new());
        rewrite(&mut e, &mut |part| {
            if std::mem::take(&mut is_root) || error.is_some() {
                return None;
            }
            let argument = self.argument(part, depth);
            let (value, ty) = argument.map_err(|e| error = Some(e)).ok()??;
            let is_same = |at: &usize| args[*at].sql == value.sql && parameters[*at].1 == ty;
            let at = (0..args.len()).find(is_same).unwrap_or_else(|| {
                parameters.push((format!("arg{}", args.len() + 1), ty));
                args.push(value);
                args.len() - 1
            });
            Some(col(&parameters[at].0))
        });
        error.map_or(Ok(()), Err)?;
        if is_volatile_call(&e) {
            // DataFusion neither folds nor shares a call that has a volatile argument.
            parameters.push(("unused".to_owned(), SqlType::Float));
            args.push(Value::new("random()", DataType::Float64));
        }

        let identity = Some(format!("{e:?} {parameters:?}"));
        let folding = FailureScope::enter();
        let compiled = Compiled::new(&e, parameters)?;
        self.catalog.warnings.add_failures(folding.take());
        drop(folding);
        let text = Some(e.to_string()).filter(|text| text.len() <= DESCRIPTION_BYTES_MAX);
        let definition = Definition {
            description: text.unwrap_or_else(|| "a long expression".to_owned()),
            identity,
            returns: compiled.ty().arrow(),
            kernel: Box::new(move |args| compiled.eval(args)),
        };
        self.apply(definition, &args)
    }

    /// The value of a part that DataFusion passes to a function, if it is one.
    fn argument(&mut self, part: &Expr, depth: usize) -> Result<Option<(Value, SqlType)>> {
        if let Expr::Col(name) = part {
            return Ok(Some((self.column(name)?, self.column_type(name))));
        }
        if let Some(args) = self.series_arguments(part) {
            return Ok(Some((self.series_list(args)?, SqlType::List(Box::new(SqlType::Int)))));
        }
        if is_volatile_call(part) {
            return Ok(Some((self.evaluated(part, depth)?, self.type_of(part)?.into())));
        }
        // A part that reads the parameter of a lambda has no type by itself.
        if arguments(part, "json_get").is_some()
            && let Ok(ty) = self.type_of(part)
        {
            return Ok(self.native(part, depth + 1)?.map(|value| (value, ty.into())));
        }
        Ok(None)
    }
}

/// The steps of `$.a["b"]`. None if the path has an index or an escape.
fn member_names(path: &str) -> Option<Vec<&str>> {
    let (mut rest, mut names) = (path.strip_prefix('$')?, Vec::new());
    while !rest.is_empty() {
        let (name, tail) = match rest.strip_prefix('.') {
            Some(step) => step.split_at(step.find(['.', '[']).unwrap_or(step.len())),
            None => rest.strip_prefix("[\"")?.split_once("\"]")?,
        };
        names.push(Some(name).filter(|name| !name.contains(['"', '\\']))?);
        rest = tail;
    }
    Some(names)
}

/// ` ORDER BY ...` for the values of these keys, or nothing.
pub fn order_by(keys: &[SortKey], values: &[Value]) -> String {
    let spell = |(key, value): (&SortKey, &Value)| {
        let direction = if key.descending { "DESC" } else { "ASC" };
        let nulls = if key.nulls_first { "FIRST" } else { "LAST" };
        format!("{} {direction} NULLS {nulls}", value.sql)
    };
    let varying = keys.iter().zip(values).filter(|(_, value)| value.constant.is_none());
    super::rows::clause("ORDER BY", &varying.map(spell).collect::<Vec<_>>().join(", "))
}

pub fn ascending(expr: Expr) -> SortKey {
    SortKey { expr, descending: false, nulls_first: false }
}
