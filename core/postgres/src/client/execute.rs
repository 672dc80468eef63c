//! Runs one command of either protocol, and sends its rows and its tag.

use super::{Client, Options};
use crate::backend::{Described, Effect};
use crate::error::{self, SqlError, SqlResult};
use crate::rows::{COPY_HEADER, Field, Layout, RowWriter, Watch, Written};
use crate::spool::{Spool, SpooledRows};
use pgwire::messages::copy::{CopyData, CopyDone, CopyOutResponse};
use pgwire::messages::data::{FieldDescription, RowDescription};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::CommandComplete;
use wellhead_base::SqlState;
use wellhead_session::{Parameters, Prepared, RowSink};
use wellhead_sql::parse::command_tag;
use wellhead_sql::syntax::{Command, Parsed, Statement};
use wellhead_sql::syntax::{CopyFormat, CopyOptions};
use wellhead_sql::system::types::{Base, PgType};

#[derive(Clone, Copy)]
pub struct Execution<'a> {
    /// With the values of its placeholders. An edit takes its dependents from it.
    pub script: &'a [Parsed],
    pub at: usize,
    /// Its prepared form and its values, if it has one statement.
    pub prepared: Option<(&'a Prepared, &'a Parameters)>,
    /// What the client expects.
    pub fields: &'a [Field],
    pub is_limited: bool,
}

/// A command that has run.
pub struct Completed {
    pub rows: SpooledRows,
    /// The bytes of those rows that are in memory.
    pub memory_bytes: usize,
    tag: String,
    /// What follows the tag.
    count: Count,
}

enum Count {
    None,
    Fixed(u64),
    /// The rows of the last Execute, which has already sent this many.
    Sent(u64),
}

impl Client<'_> {
    pub(super) fn watch(&mut self) -> Watch<'_> {
        Watch::new(self.socket, &self.key.is_canceled, self.options.timeout)
    }

    pub(super) fn describe_statement(
        &mut self,
        parsed: &Parsed,
        declared: &[Option<PgType>],
    ) -> SqlResult<Described> {
        self.backend.transaction.check_accepts(Some(&parsed.statement))?;
        let fields = match &parsed.statement {
            Statement::Session(Command::Copy(rows, _)) => {
                return self.describe_statement(rows, declared);
            }
            Statement::Session(Command::Show(name)) => {
                let name = self.backend.settings.get(name)?.0;
                vec![Field { name, ty: Base::Text.into(), is_binary: false, checks_name: false }]
            }
            Statement::Session(_) => Vec::new(),
            _ => {
                let mut watch =
                    Watch::new(self.socket, &self.key.is_canceled, self.options.timeout);
                let described = self.backend.describe(parsed, declared, &mut || watch.goes_on());
                return watch.stop.map_or(described, Err);
            }
        };
        Ok(Described { parameters: declared.to_vec(), fields })
    }

    pub(super) fn send_fields(&mut self, fields: &[Field]) {
        let describe = |Field { name, ty, is_binary, .. }: &Field| {
            let format = (*is_binary).into();
            FieldDescription::new(name.clone(), 0, 0, ty.oid(), ty.bytes(), ty.modifier, format)
        };
        self.socket.send(&RowDescription::new(fields.iter().map(describe).collect()));
    }

    pub(super) fn execute(&mut self, execution: Execution<'_>) -> SqlResult<Completed> {
        let parsed = &execution.script[execution.at];
        self.backend.transaction.check_accepts(Some(&parsed.statement))?;
        let (effect, Written { spool, count, .. }) = match &parsed.statement {
            Statement::Session(Command::Copy(rows, options)) => {
                let script = std::slice::from_ref(&**rows);
                return self
                    .copy(options, Execution { script, at: 0, prepared: None, ..execution });
            }
            Statement::Session(command) if !matches!(command, Command::Show(_)) => {
                let tag =
                    self.run_own(command)?.map_or_else(|| command_tag(&parsed.text), Into::into);
                self.apply_settings();
                return self.without_rows(&tag, Count::None);
            }
            _ => self.write_rows(execution, None)?,
        };

        let truncates = effect.verb == Some("DELETE") && command_tag(&parsed.text) != "DELETE";
        let (tag, count) = match effect.verb.filter(|_| !truncates) {
            Some(verb) => (
                verb.to_owned(),
                effect.count.map_or(Count::Sent(count - spool.rows), Count::Fixed),
            ),
            None => (command_tag(&parsed.text), Count::None),
        };
        let (memory_bytes, tag) = (spool.memory.capacity(), tag.chars().take(64).collect());
        Ok(Completed { rows: spool.into_reader()?, memory_bytes, tag, count })
    }

    /// Sends at most `limit` rows, and then the tag, unless the limit was reached.
    pub(super) fn send_rows(&mut self, result: &mut Completed, limit: u64) -> SqlResult<()> {
        let sent = result.rows.send(self.socket, limit)?;
        if sent == limit {
            self.socket.send(&PortalSuspended::new());
            return Ok(());
        }
        let tag = match &mut result.count {
            Count::None => result.tag.clone(),
            Count::Fixed(count) => format!("{} {count}", result.tag),
            Count::Sent(earlier) => format!("{} {}", result.tag, std::mem::take(earlier) + sent),
        };
        self.socket.send(&CommandComplete::new(tag));
        Ok(())
    }

    fn write_rows(
        &mut self,
        Execution { script, at, prepared, fields, is_limited }: Execution<'_>,
        copy: Option<&CopyOptions>,
    ) -> SqlResult<(Effect, Written)> {
        let Options { zone, timeout, allows_incomplete } = self.options;
        let layout = Layout { fields, copy, zone, is_limited, allows_incomplete };
        let watch = Watch::new(self.socket, &self.key.is_canceled, timeout);
        let mut writer = RowWriter::new(watch, layout, &self.server.limits.disk);
        let outcome = match &script[at].statement {
            Statement::Session(Command::Show(name)) => {
                let found = self.backend.settings.get(name);
                found
                    .and_then(|(_, value)| Ok(writer.message(value.to_owned())?))
                    .map(|()| Effect::default())
            }
            _ => self.backend.run(script, at, prepared, &mut writer),
        };
        // A change has happened even if its RETURNING cannot be sent.
        self.changes += usize::from(std::mem::take(&mut self.backend.has_changed));
        let (effect, written) = writer.finish(outcome)?;

        if std::mem::take(&mut self.backend.has_new_settings) {
            self.apply_settings();
        }
        written.warnings.iter().for_each(|w| self.socket.send(&error::warning(&w.to_string())));
        effect.notice.iter().for_each(|text| self.socket.send(&error::notice(text)));
        Ok((effect, written))
    }

    fn copy(&mut self, copy: &CopyOptions, execution: Execution<'_>) -> SqlResult<Completed> {
        let (fields, is_binary) = (execution.fields, copy.format == CopyFormat::Binary);
        if fields.is_empty() {
            return Err(SqlError::new(
                SqlState::FeatureNotSupported,
                "COPY needs a statement that returns rows",
            ));
        }
        let formats = vec![is_binary.into(); fields.len()];
        self.socket.send(&CopyOutResponse::new(is_binary.into(), fields.len() as i16, formats));
        if copy.has_header && !is_binary {
            let mut line = Vec::new();
            for (at, field) in fields.iter().enumerate() {
                line.extend((at > 0).then_some(crate::copy::delimiter(copy)));
                crate::copy::write_field(copy, Some(field.name.as_bytes()), &mut line);
            }
            line.push(b'\n');
            self.socket.send(&CopyData::new(line.into()));
        }

        let (_, Written { spool, count, .. }) =
            self.write_rows(Execution { is_limited: false, ..execution }, Some(copy))?;
        spool.into_reader()?.send(self.socket, u64::MAX)?;
        if is_binary {
            let header = if count == 0 { COPY_HEADER } else { &[] };
            self.socket.send(&CopyData::new([header, &[0xff; 2]].concat().into()));
        }
        self.socket.send(&CopyDone::new());
        self.without_rows("COPY", Count::Fixed(count))
    }

    fn without_rows(&self, tag: &str, count: Count) -> SqlResult<Completed> {
        let rows = Spool::new(&self.server.limits.disk).into_reader()?;
        Ok(Completed { rows, memory_bytes: 0, tag: tag.to_owned(), count })
    }

    /// Runs a command that concerns only the connection, and returns its tag unless that is its
    /// first word.
    fn run_own(&mut self, command: &Command) -> SqlResult<Option<&'static str>> {
        let (transaction, settings) = (&mut self.backend.transaction, &mut self.backend.settings);
        Ok(Some(match command {
            Command::Begin => {
                transaction.begin(settings);
                "BEGIN"
            }
            Command::Rollback if self.changes > 0 => {
                transaction.end(false, settings);
                return Err(SqlError::new(
                    SqlState::FeatureNotSupported,
                    "ROLLBACK cannot undo a change",
                ));
            }
            Command::Commit | Command::Rollback => {
                self.portals.clear();
                transaction.end(matches!(command, Command::Commit), settings)
            }
            Command::Savepoint(name) => {
                transaction.add_savepoint(name, settings).map(|()| "SAVEPOINT")?
            }
            Command::Release(name) => transaction.release(name).map(|()| "RELEASE")?,
            Command::RollbackTo(name) => {
                transaction.roll_back_to(name, settings).map(|()| "ROLLBACK")?
            }
            Command::Set { name, value, is_local } => {
                return settings.set(name, value.as_deref(), *is_local).map(|()| None);
            }
            Command::ResetAll => {
                settings.reset_all();
                "RESET"
            }
            Command::Deallocate(Some(name)) => {
                self.prepared(name)?;
                self.statements.remove(name);
                "DEALLOCATE"
            }
            Command::Deallocate(None) => {
                self.statements.retain(|name, _| name.is_empty());
                "DEALLOCATE ALL"
            }
            Command::CloseAll => {
                self.portals.clear();
                "CLOSE CURSOR ALL"
            }
            Command::DiscardAll => {
                settings.reset_all();
                (self.statements, self.portals) = Default::default();
                self.backend.discard_temporaries();
                "DISCARD ALL"
            }
            Command::Ignored => return Ok(None),
            Command::Copy(..) | Command::Show(_) => unreachable!("it has rows"),
        }))
    }
}

/// The rows of COPY have messages of their own.
pub fn is_copy(parsed: &Parsed) -> bool {
    matches!(parsed.statement, Statement::Session(Command::Copy(..)))
}
