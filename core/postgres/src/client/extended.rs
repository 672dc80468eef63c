//! The extended query protocol: prepared statements, and the portals that bind values to them.
//!
//! A statement is described once, and each execution must have the described types. It keeps
//! only its text, because the connection bounds the memory of the statements that stay parsed.

use super::Client;
use super::execute::{Completed, Execution, is_copy};
use crate::backend::Described;
use crate::decode;
use crate::error::{SqlError, SqlResult};
use crate::limits::Reservation;
use crate::rows::Field;
use crate::wire::{BUFFER_BYTES, violation};
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
};
use pgwire::messages::response::EmptyQueryResponse;
use std::rc::Rc;
use wellhead_base::SqlState;
use wellhead_session::Parameters;
use wellhead_sql::parse::command_tag;
use wellhead_sql::system::types::{Base, PgType};

const STATEMENTS_MAX: usize = 4096;
const PORTALS_MAX: usize = 64;
/// Approximates what a statement, a column or a parameter needs besides its text.
const OVERHEAD_BYTES: usize = 128;
/// The object ids with which a client leaves a parameter's type to the server.
const UNSPECIFIED: [u32; 2] = [0, 705];

pub struct Prepared {
    text: String,
    is_copy: bool,
    parameters: Vec<Option<PgType>>,
    /// Some statements can be described only with their values, such as a window's size.
    fields: SqlResult<Vec<Field>>,
    _reserved: Reservation,
}

pub struct Portal {
    statement: Rc<Prepared>,
    parameters: Parameters,
    fields: Vec<Field>,
    /// A portal runs once.
    result: Option<Completed>,
    /// The size of its statement and values.
    bytes: usize,
    reserved: Reservation,
}

impl Portal {
    pub fn is_suspended(&self) -> bool {
        self.result.as_ref().is_some_and(|result| result.rows.left > 0)
    }
}

impl Client<'_> {
    pub(super) fn parse(&mut self, Parse { name, query, type_oids, .. }: Parse) -> SqlResult<()> {
        let name = name.unwrap_or_default();
        if name.is_empty() {
            self.statements.remove("");
        } else if self.statements.contains_key(&name) {
            return Err(SqlError::new(
                SqlState::DuplicatePreparedStatement,
                format!("the statement {name} exists already"),
            ));
        }
        check_count(self.statements.len(), STATEMENTS_MAX, "prepared statements")?;
        let prepared = self.backend.prepare(&query).map_err(|e| e.located(&query))?;
        let script = prepared.script();

        let mut parameters =
            type_oids.into_iter().map(declared_type).collect::<SqlResult<Vec<_>>>()?;
        let numbers = script.placeholders().filter_map(|name| name.parse::<u16>().ok());
        parameters.resize(parameters.len().max(numbers.max().map_or(0, usize::from)), None);

        let described = match script.statements() {
            Some([]) => Ok(None),
            Some([parsed]) => self.describe_statement(parsed, &parameters).map(Some),
            Some(_) => return Err(several_statements()),
            None => self.describe_without_values(&query),
        };
        let fields = match described {
            Ok(None) => Ok(Vec::new()),
            Ok(Some(Described { parameters: inferred, fields })) => {
                parameters = inferred;
                Ok(fields)
            }
            Err(e) if parameters.is_empty() || is_independent_of_values(&e) => {
                return Err(e.located(&query));
            }
            Err(e) => Err(e),
        };

        let parts = 1 + parameters.len() + fields.as_ref().map_or(0, Vec::len);
        let bytes = name.len() + query.len() + parts * OVERHEAD_BYTES;
        let reserved = self.reserve(&name, bytes, "another prepared statement")?;
        let is_copy = script.statements().unwrap_or_default().iter().any(is_copy);
        let prepared = Prepared { text: query, is_copy, parameters, fields, _reserved: reserved };
        self.statements.insert(name, Rc::new(prepared));
        self.socket.send(&ParseComplete::new());
        Ok(())
    }

    /// For a statement that can be parsed only with its values. A definition has no rows.
    fn describe_without_values(&self, text: &str) -> SqlResult<Option<Described>> {
        self.backend.transaction.check_accepts(None)?;
        if command_tag(text).starts_with("CREATE") {
            return Ok(None);
        }
        let why = "the columns of this statement depend on its values: describe its portal";
        Err(SqlError::new(SqlState::FeatureNotSupported, why))
    }

    fn describe_with_values(&mut self, text: &str, values: &Parameters) -> SqlResult<Vec<Field>> {
        let prepared = self.backend.prepare(text)?;
        match &self.backend.bind(&prepared, values)?.statements[..] {
            [parsed] => Ok(self.describe_statement(parsed, &[])?.fields),
            _ => Err(several_statements()),
        }
    }

    pub(super) fn bind(&mut self, bind: Bind) -> SqlResult<()> {
        let statement = self.prepared(bind.statement_name.as_deref().unwrap_or_default())?;
        let name = bind.portal_name.unwrap_or_default();
        if name.is_empty() {
            self.portals.remove("");
        } else if self.portals.contains_key(&name) {
            return Err(SqlError::new(
                SqlState::DuplicateCursor,
                format!("the portal {name} exists already"),
            ));
        }
        check_count(self.portals.len(), PORTALS_MAX, "portals")?;
        if bind.parameters.len() != statement.parameters.len() {
            let (given, needed) = (bind.parameters.len(), statement.parameters.len());
            let why = format!("the statement has {needed} parameter(s), but Bind has {given}");
            return Err(SqlError::new(SqlState::ProtocolViolation, why));
        }

        let (mut parameters, mut bytes) = (Parameters::new(), name.len());
        let formats = formats(&bind.parameter_format_codes, bind.parameters.len())?;
        let values = bind.parameters.iter().zip(&statement.parameters).zip(formats);
        for (((value, ty), is_binary), number) in values.zip(1..) {
            let value = value.as_deref();
            let parameter = decode::parameter(value, *ty, is_binary);
            let parameter = parameter.map_err(|e| e.about(&format!("the parameter ${number}")))?;
            parameters = parameters.with_named(&number.to_string(), parameter);
            bytes += OVERHEAD_BYTES + value.map_or(0, <[u8]>::len);
        }

        let mut fields = match &statement.fields {
            Ok(fields) => fields.clone(),
            Err(_) => self.describe_with_values(&statement.text, &parameters)?,
        };
        if statement.returns_rows(&fields) {
            let formats = self::formats(&bind.result_column_format_codes, fields.len())?;
            fields.iter_mut().zip(formats).for_each(|(field, format)| field.is_binary = format);
        }

        let reserved =
            self.reserve(&name, bytes + fields.len() * OVERHEAD_BYTES, "these parameters")?;
        bytes += statement.text.len();
        let portal = Portal { statement, parameters, fields, result: None, bytes, reserved };
        self.portals.insert(name, portal);
        self.socket.send(&BindComplete::new());
        Ok(())
    }

    pub(super) fn describe(&mut self, describe: Describe) -> SqlResult<()> {
        let name = describe.name.unwrap_or_default();
        let (statement, fields) = match describe.target_type {
            b'S' => {
                let statement = self.prepared(&name)?;
                let fields = statement.fields.clone()?;
                let oid = |ty: &Option<PgType>| ty.unwrap_or(Base::Text.into()).oid();
                let oids = statement.parameters.iter().map(oid).collect();
                self.socket.send(&ParameterDescription::new(oids));
                (statement, fields)
            }
            b'P' => {
                let portal = self.portals.get(&name).ok_or_else(|| no_portal(&name))?;
                (portal.statement.clone(), portal.fields.clone())
            }
            _ => return Err(violation("Describe names neither a statement nor a portal")),
        };
        if statement.returns_rows(&fields) {
            self.send_fields(&fields);
        } else {
            self.socket.send(&NoData::new());
        }
        Ok(())
    }

    pub(super) fn execute_portal(&mut self, execute: Execute) -> SqlResult<()> {
        let name = execute.name.unwrap_or_default();
        let limit = u64::try_from(execute.max_rows).ok().filter(|rows| *rows > 0);
        // A portal that fails is gone.
        let mut portal = self.portals.remove(&name).ok_or_else(|| no_portal(&name))?;
        let statement = portal.statement.clone();
        let mut result = match portal.result.take() {
            Some(result) => self.backend.transaction.check_accepts(None).map(|()| result)?,
            None => {
                let is_large = portal.bytes > BUFFER_BYTES;
                let _slot = is_large.then(|| self.await_large_slot()).transpose()?;
                let outcome = self.run_portal(&portal, limit.is_some());
                let Some(result) = outcome.map_err(|e| e.located(&statement.text))? else {
                    self.socket.send(&EmptyQueryResponse::new());
                    return Ok(());
                };

                portal.parameters = Parameters::new();
                if limit.is_some_and(|limit| result.rows.left > limit) {
                    portal.reserved = self.reserve(&name, result.memory_bytes, "this result")?;
                }
                result
            }
        };
        self.send_rows(&mut result, limit.unwrap_or(u64::MAX))?;
        portal.result = Some(result);
        self.portals.insert(name, portal);
        Ok(())
    }

    /// None for an empty statement.
    fn run_portal(&mut self, portal: &Portal, is_limited: bool) -> SqlResult<Option<Completed>> {
        let Portal { statement, parameters, fields, .. } = portal;
        let prepared = self.backend.prepare(&statement.text)?;
        let bound = self.backend.bind(&prepared, parameters)?;
        let script = match &bound.statements[..] {
            [] => return Ok(None),
            one @ [_] => one,
            _ => return Err(several_statements()),
        };

        // A query relocates its own errors.
        let is_read = script[0].statement.is_read();
        let prepared = Some((&*prepared, parameters));
        let outcome = self.execute(Execution { script, at: 0, prepared, fields, is_limited });
        outcome.map(Some).map_err(|mut e| {
            if !is_read {
                e.error = bound.relocate(&e.error);
            }
            e
        })
    }

    pub(super) fn close(&mut self, close: Close) -> SqlResult<()> {
        let name = close.name.unwrap_or_default();
        match close.target_type {
            b'S' => drop(self.statements.remove(&name)),
            b'P' => drop(self.portals.remove(&name)),
            _ => return Err(violation("Close names neither a statement nor a portal")),
        }
        self.socket.send(&CloseComplete::new());
        Ok(())
    }

    pub(super) fn prepared(&self, name: &str) -> SqlResult<Rc<Prepared>> {
        let missing = || {
            SqlError::new(
                SqlState::InvalidSqlStatementName,
                format!("there is no prepared statement \"{name}\""),
            )
        };
        self.statements.get(name).cloned().ok_or_else(missing)
    }

    /// A small unnamed statement or portal is free, so other connections cannot make it fail.
    fn reserve(&self, name: &str, bytes: usize, what: &str) -> SqlResult<Reservation> {
        let is_free = name.is_empty() && bytes <= BUFFER_BYTES;
        self.server.limits.buffers.reserve(if is_free { 0 } else { bytes }, what)
    }
}

impl Prepared {
    fn returns_rows(&self, fields: &[Field]) -> bool {
        !fields.is_empty() && !self.is_copy
    }
}

fn declared_type(oid: u32) -> SqlResult<Option<PgType>> {
    match PgType::from_oid(oid) {
        None if !UNSPECIFIED.contains(&oid) => {
            let why = format!("a parameter of the type with the oid {oid} is not supported");
            Err(SqlError::new(SqlState::FeatureNotSupported, why))
        }
        ty => Ok(ty),
    }
}

fn is_independent_of_values(e: &SqlError) -> bool {
    e.is_fatal
        || [
            SqlState::InFailedSqlTransaction,
            SqlState::InsufficientPrivilege,
            SqlState::QueryCanceled,
            SqlState::UndefinedTable,
            SqlState::UndefinedColumn,
        ]
        .contains(&e.error.sql_state())
}

/// Whether each of `count` values is binary. No code means text, and one code applies to all.
fn formats(codes: &[i16], count: usize) -> SqlResult<impl Iterator<Item = bool>> {
    if codes.len() > 1 && codes.len() != count || codes.iter().any(|code| !(0..=1).contains(code)) {
        let why = format!("Bind has invalid format codes for {count} value(s)");
        return Err(SqlError::new(SqlState::ProtocolViolation, why));
    }
    Ok((0..count).map(|at| codes.get(at).or(codes.first()) == Some(&1)))
}

fn check_count(count: usize, max: usize, what: &str) -> SqlResult<()> {
    let why = || format!("a connection can have at most {max} {what}: close some");
    if count < max { Ok(()) } else { Err(SqlError::new(SqlState::ProgramLimitExceeded, why())) }
}

fn several_statements() -> SqlError {
    SqlError::new(SqlState::SyntaxError, "only one statement can be prepared at once")
}

fn no_portal(name: &str) -> SqlError {
    SqlError::new(SqlState::InvalidCursorName, format!("there is no portal \"{name}\""))
}
