//! The extended query protocol: prepared statements, and the portals that bind values to them.
//!
//! A statement is described once, and each execution must have the described types. The engine
//! plans it again each time, with the values as literals, unless it is a lookup by key.

use super::Client;
use super::execute::{Completed, Execution};
use crate::backend::Described;
use crate::command::{Command, count_placeholders, split};
use crate::decode;
use crate::error::{SqlError, SqlResult};
use crate::limits::Reservation;
use crate::rows::Field;
use crate::types::{Base, PgType};
use crate::wire::{BUFFER_BYTES, violation};
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
};
use pgwire::messages::response::EmptyQueryResponse;
use std::rc::Rc;
use wellhead_base::SqlState;
use wellhead_session::{Connection, Parameters};

const STATEMENTS_MAX: usize = 4096;
const PORTALS_MAX: usize = 64;
/// Approximates what a statement, a column or a parameter needs besides its text.
const OVERHEAD_BYTES: usize = 128;
/// The object ids with which a client leaves a parameter's type to the server.
const UNSPECIFIED: [u32; 2] = [0, 705];

pub struct Prepared {
    /// None for an empty statement.
    command: Option<Command>,
    parameters: Vec<Option<PgType>>,
    /// Some statements can be described only with their values, such as a window's size.
    fields: SqlResult<Vec<Field>>,
    is_lookup: bool,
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
        let texts = split(&query);
        let command = match texts[..] {
            [] => None,
            [one] => Some(Command::parse(one)?),
            _ => {
                return Err(SqlError::new(
                    SqlState::SyntaxError,
                    "only one statement can be prepared at once",
                ));
            }
        };

        let mut parameters =
            type_oids.into_iter().map(declared_type).collect::<SqlResult<Vec<_>>>()?;
        parameters.resize(parameters.len().max(count_placeholders(&query)), None);
        let described = command.as_ref().map(|command| self.describe_command(command, &parameters));
        let fields = match described.transpose() {
            Ok(None) => Ok(Vec::new()),
            Ok(Some(Described { parameters: inferred, fields })) => {
                parameters = inferred;
                Ok(fields)
            }
            Err(e) if parameters.is_empty() || is_independent_of_values(&e) => {
                return Err(command
                    .iter()
                    .fold(e, |e, command| command.locate(e, &query, texts[0])));
            }
            Err(e) => Err(e),
        };

        let parts = 1 + parameters.len() + fields.as_ref().map_or(0, Vec::len);
        let bytes = name.len() + query.len() + parts * OVERHEAD_BYTES;
        let reserved = self.reserve(&name, bytes, "another prepared statement")?;
        let is_lookup =
            command.as_ref().and_then(Command::sql).is_some_and(Connection::may_be_lookup);
        let prepared = Prepared { command, parameters, fields, is_lookup, _reserved: reserved };
        self.statements.insert(name, Rc::new(prepared));
        self.socket.send(&ParseComplete::new());
        Ok(())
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
            let parameter = decode::parameter(value, *ty, is_binary, statement.is_lookup);
            let parameter = parameter.map_err(|e| e.about(&format!("the parameter ${number}")))?;
            parameters = parameters.with_named(&number.to_string(), parameter);
            bytes += OVERHEAD_BYTES + value.map_or(0, <[u8]>::len);
        }

        let mut fields =
            match (&statement.fields, statement.command.as_ref().and_then(Command::sql)) {
                (Err(_), Some(text)) => {
                    self.backend.describe(&parameters.bind(text)?.text, &[])?.fields
                }
                (fields, _) => fields.clone()?,
            };
        if statement.returns_rows(&fields) {
            let formats = self::formats(&bind.result_column_format_codes, fields.len())?;
            fields.iter_mut().zip(formats).for_each(|(field, format)| field.is_binary = format);
        }

        let reserved =
            self.reserve(&name, bytes + fields.len() * OVERHEAD_BYTES, "these parameters")?;
        bytes += statement.command.as_ref().and_then(Command::sql).map_or(0, str::len);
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
        let Some(command) = &statement.command else {
            self.socket.send(&EmptyQueryResponse::new());
            return Ok(());
        };
        self.backend.transaction.check_accepts(command)?;

        let mut result = match portal.result.take() {
            Some(result) => result,
            None => {
                let is_large = portal.bytes > BUFFER_BYTES;
                let _slot = is_large.then(|| self.await_large_slot()).transpose()?;
                let parameters = (!statement.parameters.is_empty()).then_some(&portal.parameters);
                let (fields, is_limited) = (&portal.fields[..], limit.is_some());
                let execution =
                    Execution { command, fields, parameters, following: &[], is_limited };
                let result = self.execute(execution)?;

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
    /// The rows of COPY have messages of their own.
    fn returns_rows(&self, fields: &[Field]) -> bool {
        !fields.is_empty() && !matches!(self.command, Some(Command::Copy(_)))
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

fn no_portal(name: &str) -> SqlError {
    SqlError::new(SqlState::InvalidCursorName, format!("there is no portal \"{name}\""))
}
