//! Receives a statement's result, encodes it, and passes it on as fast as the client takes it.

use crate::encode::{Value, write_field};
use crate::error::{SqlError, SqlResult};
use crate::limits::Budget;
use crate::spool::Spool;
use crate::wire::{BUFFER_BYTES, Socket};
use arrow_array::ArrayRef;
use bytes::BufMut;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_expr::expr::{Bound, col};
use wellhead_expr::postgres::zone::Zone;
use wellhead_expr::{Type, chunk::Chunk};
use wellhead_session::{Notice, Output, RowSink};
use wellhead_sql::SqlType;
use wellhead_sql::syntax::{CopyFormat, CopyOptions};
use wellhead_sql::system::types::{Base, PgType, is_nested, pg_type};
use wellhead_sql::typing::postgres::{Modifier, Target};

/// How often a statement looks for a disconnect.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a query waits for its client in all, before it spools the rest.
const PATIENCE: Duration = Duration::from_secs(1);

/// A column of a result.
#[derive(Clone, Debug)]
pub struct Field {
    pub name: String,
    pub ty: PgType,
    pub is_binary: bool,
    /// The name may come from a `*`, so an edit can put another column in its place.
    pub checks_name: bool,
}

/// Decides whether a statement goes on.
pub struct Watch<'a> {
    pub socket: &'a mut Socket,
    is_canceled: &'a AtomicBool,
    deadline: Option<Instant>,
    next_poll: Instant,
    /// Why it has stopped. This replaces the engine's own outcome.
    pub stop: Option<SqlError>,
}

impl<'a> Watch<'a> {
    pub fn new(
        socket: &'a mut Socket,
        is_canceled: &'a AtomicBool,
        timeout: Option<Duration>,
    ) -> Self {
        let now = Instant::now();
        let (deadline, next_poll) = (timeout.map(|timeout| now + timeout), now + POLL_INTERVAL);
        Watch { socket, is_canceled, deadline, next_poll, stop: None }
    }

    pub fn goes_on(&mut self) -> bool {
        if self.stop.is_none() {
            self.stop = self.check().err();
        }
        self.stop.is_none()
    }

    fn check(&mut self) -> SqlResult<()> {
        let now = Instant::now();
        if self.is_canceled.load(Relaxed) {
            return Err(SqlError::new(
                SqlState::QueryCanceled,
                "the statement was canceled by the client",
            ));
        } else if self.deadline.is_some_and(|deadline| now >= deadline) {
            return Err(SqlError::new(
                SqlState::QueryCanceled,
                "the statement was canceled by statement_timeout",
            ));
        } else if now >= self.next_poll {
            self.next_poll = now + POLL_INTERVAL;
            self.socket.check_open()?;
        }
        Ok(())
    }
}

/// How the rows of one statement are written.
pub struct Layout<'a> {
    pub fields: &'a [Field],
    pub copy: Option<&'a CopyOptions>,
    pub zone: Zone,
    /// The client takes only some rows at a time, so none is sent before the result is complete.
    pub is_limited: bool,
    pub allows_incomplete: bool,
}

pub struct RowWriter<'a> {
    pub watch: Watch<'a>,
    layout: Layout<'a>,
    disk: &'a Budget,
    types: Vec<SqlType>,
    spool: Spool,
    patience: Duration,
    /// Also those that were sent.
    count: u64,
    warnings: Vec<Notice>,
}

/// What is left to send of a complete result.
pub struct Written {
    pub spool: Spool,
    pub count: u64,
    pub warnings: Vec<Notice>,
}

impl<'a> RowWriter<'a> {
    pub fn new(watch: Watch<'a>, layout: Layout<'a>, disk: &'a Budget) -> RowWriter<'a> {
        let (spool, (types, warnings)) = (Spool::new(disk), Default::default());
        RowWriter { watch, layout, disk, types, spool, patience: PATIENCE, count: 0, warnings }
    }

    /// Writes a result that is in memory.
    pub fn replay(&mut self, output: Output) -> Result<()> {
        self.set_types(&output.types);
        output.chunks.iter().try_for_each(|chunk| self.rows(chunk))
    }

    /// Adds the warnings of a change, which has happened whatever they say.
    pub fn note(&mut self, warnings: Vec<Notice>) {
        self.warnings = warnings;
    }

    /// A query that was stopped ends like a complete one, so only this tells them apart.
    pub fn finish<T>(self, outcome: SqlResult<T>) -> SqlResult<(T, Written)> {
        let RowWriter { spool, count, warnings, watch, .. } = self;
        watch.stop.map_or(outcome, Err).map(|value| (value, Written { spool, count, warnings }))
    }

    fn write_chunk(&mut self, chunk: &Chunk) -> SqlResult<()> {
        let columns = self.columns(chunk)?;
        let mut values = Vec::with_capacity(columns.len());
        for row in 0..chunk.len() {
            values.clear();
            for ((column, ty), field) in columns.iter().zip(self.layout.fields) {
                values.push(Value::read(column, ty, row).map_err(|e| in_column(field, e))?);
            }
            self.write_row(&values)?;
        }
        Ok(())
    }

    /// Each with its type. They must be what the client was told.
    fn columns(&self, chunk: &Chunk) -> SqlResult<Vec<(ArrayRef, SqlType)>> {
        if chunk.columns.len() != self.layout.fields.len() {
            return Err(SqlError::changed_result());
        }
        let column = |(at, stored): (usize, &wellhead_expr::Field)| {
            let ty = self.types.get(at).cloned().unwrap_or_else(|| (&stored.ty).into());
            let is_untyped = matches!(&ty, SqlType::Null | SqlType::Opaque(_))
                || chunk.columns[at].null_count() == chunk.len() && ty == SqlType::Json;
            let promised = &self.layout.fields[at];
            let is_jsonb = promised.ty == Base::Jsonb.into();
            let modifier = if is_jsonb { Modifier::None } else { Modifier::Composite };
            let found = pg_type(&Target { ty: ty.clone(), modifier });
            if !is_untyped && found.widest() != promised.ty.widest()
                || promised.checks_name && promised.name != stored.name
            {
                Err(SqlError::changed_result())
            } else if is_jsonb && is_nested(&ty) {
                let json = Bound::new(&col(&stored.name).cast(Type::Json), &chunk.schema)?;
                Ok((json.eval(chunk)?, SqlType::Json))
            } else {
                Ok((chunk.columns[at].clone(), ty))
            }
        };
        chunk.schema.fields().iter().enumerate().map(column).collect()
    }

    fn write_row(&mut self, values: &[Option<Value<'_>>]) -> SqlResult<()> {
        let (Layout { fields, copy, zone, .. }, out) = (&self.layout, &mut self.spool.memory);
        out.push(if copy.is_some() { b'd' } else { b'D' });
        let start = out.len();
        out.put_u32(0);

        if let Some(copy) = copy.filter(|copy| copy.format != CopyFormat::Binary) {
            let mut text = Vec::new();
            for (at, (value, field)) in values.iter().zip(*fields).enumerate() {
                text.clear();
                if let Some(value) = value {
                    let written = value.write_text(field.ty.base, *zone, &mut text);
                    written.map_err(|e| in_column(field, e))?;
                }
                out.extend((at > 0).then_some(crate::copy::delimiter(copy)));
                crate::copy::write_field(copy, value.as_ref().map(|_| &text[..]), out);
            }
            out.push(b'\n');
        } else {
            if copy.is_some() && self.count == 0 {
                out.extend(COPY_HEADER);
            }
            out.put_u16(values.len() as u16);
            for (value, field) in values.iter().zip(*fields) {
                let write = |value: &Value<'_>, out: &mut Vec<u8>| {
                    if field.is_binary || copy.is_some() {
                        value.write_binary(field.ty.base, out)
                    } else {
                        value.write_text(field.ty.base, *zone, out)
                    }
                };
                write_field(value.as_ref(), out, &write).map_err(|e| in_column(field, e))?;
            }
        }

        let too_large = |_| SqlError::new(SqlState::ProgramLimitExceeded, "a row exceeds 2 GiB");
        let length = i32::try_from(out.len() - start).map_err(too_large)?;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
        (self.count, self.spool.rows) = (self.count + 1, self.spool.rows + 1);
        if self.spool.memory.len() < BUFFER_BYTES { Ok(()) } else { self.make_room() }
    }

    fn make_room(&mut self) -> SqlResult<()> {
        let (socket, is_limited) = (&mut *self.watch.socket, self.layout.is_limited);
        if !is_limited && !self.spool.has_file() {
            let began = Instant::now();
            let is_taken = socket.flush_within(self.patience)?;
            self.patience = self.patience.saturating_sub(began.elapsed());
            if is_taken {
                socket.wire.output.extend_from_slice(&self.spool.memory);
                self.spool.memory.clear();
                self.spool.rows = 0;
                return Ok(());
            }
        }

        if self.spool.spill()? {
            Ok(())
        } else if is_limited {
            let why = "the results that wait for their clients exceed 1 GiB: read this one without \
                       a fetch size, or select fewer rows";
            Err(SqlError::new(SqlState::ConfigurationLimitExceeded, why))
        } else {
            let full = std::mem::replace(&mut self.spool, Spool::new(self.disk));
            full.into_reader()?.send(socket, u64::MAX).map(drop)
        }
    }

    /// The engine's interface has its own errors, so ours waits in the watch.
    fn stop_at_error(&mut self, outcome: SqlResult<()>) -> Result<()> {
        outcome.map_err(|e| {
            self.watch.stop.get_or_insert(e);
            Error::code(Code::INTR)
        })
    }
}

/// The signature, flags and extension length of COPY's binary format. Clients expect them in one
/// message with the first row.
pub const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

fn in_column(field: &Field, e: SqlError) -> SqlError {
    e.about(&format!("column {}", field.name))
}

impl RowSink for RowWriter<'_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        let outcome = self.watch.stop.clone().map_or_else(|| self.write_chunk(chunk), Err);
        self.stop_at_error(outcome)
    }

    fn message(&mut self, text: String) -> Result<()> {
        let mut lines = text.trim_end_matches('\n').split('\n');
        let outcome = lines.try_for_each(|line| self.write_row(&[Some(Value::Text(line))]));
        self.stop_at_error(outcome)
    }

    fn warnings(&mut self, warnings: Vec<Notice>) {
        // Drivers hide notices.
        let loss = warnings.iter().find(|notice| notice.is_loss());
        if let Some(why) = loss.filter(|_| !self.layout.allows_incomplete) {
            self.watch.stop.get_or_insert(SqlError::incomplete(&why.to_string()));
        }
        self.warnings = warnings;
    }

    fn wants_more(&mut self) -> bool {
        self.watch.goes_on()
    }

    fn set_types(&mut self, types: &[SqlType]) {
        self.types = types.to_vec();
    }
}
