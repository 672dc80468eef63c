//! The settings of a session. One that would change a result either works or is refused.

use crate::error::{SqlError, SqlResult};
use Rule::{Duration, Fixed, Flag, Ignored, OneOf, SearchPath, Zone};
use std::collections::BTreeMap;
use wellhead_base::SqlState;
use wellhead_expr::postgres::text::parse_bool;
use wellhead_sql::Postgres;

pub const ALLOW_INCOMPLETE: &str = "wellhead.allow_incomplete";
pub const READ_ONLY: &str = "default_transaction_read_only";
const TIME_ZONE: &str = "TimeZone";
const STATEMENT_TIMEOUT: &str = "statement_timeout";
/// For the names and values that a session has set. Each savepoint copies them.
const BYTES_MAX: usize = 8 << 10;

#[derive(Clone, Copy)]
enum Rule {
    Fixed,
    /// These spellings mean the default.
    OneOf(&'static [&'static str]),
    /// It tunes or names what does not exist here.
    Ignored,
    Flag,
    Duration,
    Zone,
    SearchPath,
}

/// The first entries of [`SETTINGS`] are reported to the client whenever they change.
const REPORTED: usize = 12;
const SETTINGS: [(&str, &str, Rule); 32] = [
    ("application_name", "", Ignored),
    // With SQL_ASCII, PostgreSQL converts nothing.
    ("client_encoding", "UTF8", OneOf(&["utf-8", "'utf-8'", "unicode", "sql_ascii"])),
    ("DateStyle", "ISO, MDY", OneOf(&["iso", "iso,mdy"])),
    (READ_ONLY, "off", Flag),
    ("in_hot_standby", "off", Fixed),
    ("integer_datetimes", "on", Fixed),
    ("IntervalStyle", "postgres", Fixed),
    ("is_superuser", "off", Fixed),
    ("server_encoding", "UTF8", Fixed),
    ("server_version", "15.0", Fixed),
    ("standard_conforming_strings", "on", OneOf(&["true"])),
    (TIME_ZONE, "UTC", Zone),
    ("bytea_output", "hex", Fixed),
    ("client_min_messages", "notice", Ignored),
    ("default_table_access_method", "heap", Fixed),
    ("default_transaction_deferrable", "off", Ignored),
    ("default_transaction_isolation", "read committed", OneOf(&["read uncommitted"])),
    ("dialect", "postgres", Fixed),
    ("extra_float_digits", "1", OneOf(&["2", "3"])),
    ("idle_in_transaction_session_timeout", "0", Ignored),
    ("jit", "off", Ignored),
    ("lc_collate", "C", Fixed),
    ("lock_timeout", "0", Ignored),
    ("max_identifier_length", "63", Fixed),
    ("max_index_keys", "32", Fixed),
    ("search_path", "\"$user\", public", SearchPath),
    ("server_version_num", "150000", Fixed),
    (STATEMENT_TIMEOUT, "0", Duration),
    ("transaction_isolation", "read committed", OneOf(&["read uncommitted"])),
    ("transaction_read_only", "off", Ignored),
    (ALLOW_INCOMPLETE, "off", Flag),
    ("work_mem", "4MB", Ignored),
];

type Values = BTreeMap<String, String>;

/// Each layer hides those before it.
#[derive(Clone, Default)]
pub struct Settings {
    /// From the broker and the startup message. RESET returns to them.
    initial: Values,
    session: Values,
    /// They end with the transaction.
    local: Values,
}

impl Settings {
    /// Takes the parameters of a startup message, without the user and the database.
    pub fn new(mut parameters: Values, allows_incomplete: bool) -> SqlResult<Settings> {
        let mut settings = Settings::default();
        settings.set(ALLOW_INCOMPLETE, Some(&allows_incomplete.to_string()), false)?;
        let options = parameters.remove("options").unwrap_or_default().replace("\\ ", "\0");
        for option in options.split_whitespace().filter(|option| *option != "-c") {
            let assignment = option.trim_start_matches("-c").trim_start_matches("--");
            let (name, value) = assignment.split_once('=').unwrap_or((assignment, ""));
            settings.set(name, Some(&value.replace('\0', " ")), false)?;
        }
        for (name, value) in &parameters {
            settings.set(name, Some(value), false)?;
        }
        Ok(Settings { initial: settings.session, ..Settings::default() })
    }

    /// Returns the usual spelling of the name, and the value.
    pub fn get(&self, name: &str) -> SqlResult<(String, &str)> {
        let (name, default, _) = find(name)?;
        let layers = [&self.local, &self.session, &self.initial];
        let value = layers.into_iter().find_map(|layer| layer.get(&name)).map(String::as_str);
        value.or(default).ok_or_else(|| unknown(&name)).map(|value| (name, value))
    }

    /// Without a value, it restores the initial one.
    pub fn set(&mut self, name: &str, value: Option<&str>, is_local: bool) -> SqlResult<()> {
        let (name, default, rule) = find(name)?;
        let initial = self.initial.get(&name).map(String::as_str).or(default).unwrap_or_default();
        let value = value.map_or(Ok(initial.to_owned()), |value| {
            let invalid = |why| {
                SqlError::new(SqlState::InvalidParameterValue, format!("cannot set {name}: {why}"))
            };
            checked(value, default.unwrap_or_default(), rule).map_err(invalid)
        })?;

        let others = self.session.iter().chain(&self.local).filter(|(other, _)| **other != name);
        if others.chain([(&name, &value)]).map(|(n, v)| n.len() + v.len()).sum::<usize>()
            > BYTES_MAX
        {
            let why = format!("the settings of a session cannot exceed {BYTES_MAX} bytes");
            return Err(SqlError::new(SqlState::ProgramLimitExceeded, why));
        }
        self.local.remove(&name);
        if is_local { &mut self.local } else { &mut self.session }.insert(name, value);
        Ok(())
    }

    pub fn reset_all(&mut self) {
        (self.session, self.local) = Default::default();
    }

    /// Returns whether it had local values.
    pub fn end_transaction(&mut self) -> bool {
        !std::mem::take(&mut self.local).is_empty()
    }

    pub fn reported(&self) -> impl Iterator<Item = (&'static str, &str)> {
        SETTINGS[..REPORTED].iter().map(|(name, ..)| (*name, self.known(name)))
    }

    /// By their names in lower case.
    pub fn all(&self) -> Values {
        let defaults = SETTINGS.iter().map(|(name, default, _)| (*name, *default));
        let layers = [&self.initial, &self.session, &self.local].into_iter().flatten();
        let all = defaults.chain(layers.map(|(name, value)| (name.as_str(), value.as_str())));
        all.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect()
    }

    pub fn is_on(&self, flag: &str) -> bool {
        self.known(flag) == "on"
    }

    pub fn dialect(&self) -> Postgres {
        Postgres::with_zone(self.known(TIME_ZONE)).expect("the zone was checked")
    }

    pub fn statement_timeout(&self) -> Option<std::time::Duration> {
        let ms = milliseconds(self.known(STATEMENT_TIMEOUT)).filter(|ms| *ms > 0);
        ms.map(std::time::Duration::from_millis)
    }

    fn known(&self, name: &str) -> &str {
        self.get(name).expect("the setting has a default").1
    }
}

/// A name with a period is the application's own, and has no default.
fn find(name: &str) -> SqlResult<(String, Option<&'static str>, Rule)> {
    match SETTINGS.iter().find(|(known, ..)| known.eq_ignore_ascii_case(name)) {
        Some((name, default, rule)) => Ok(((*name).to_owned(), Some(default), *rule)),
        None if name.contains('.') && !name.starts_with("wellhead.") => {
            Ok((name.to_lowercase(), None, Ignored))
        }
        None => Err(unknown(name)),
    }
}

fn unknown(name: &str) -> SqlError {
    SqlError::new(SqlState::UndefinedObject, format!("there is no setting {name}"))
}

/// The value as SHOW prints it, or why it is refused.
fn checked(value: &str, default: &str, rule: Rule) -> Result<String, String> {
    let is_value = |other: &&str| other.eq_ignore_ascii_case(value);
    let (accepted, why) = match rule {
        Fixed | OneOf(_) => {
            let others = if let OneOf(others) = rule { others } else { &[] };
            let is_default = is_value(&default) || others.iter().any(is_value);
            (is_default.then(|| default.to_owned()), format!("its only value is '{default}'"))
        }
        Ignored => (Some(value.replace('\0', "")), String::new()),
        Flag => {
            let text = |is_on| if is_on { "on" } else { "off" }.to_owned();
            (parse_bool(value).map(text), "use on or off".to_owned())
        }
        Duration => (milliseconds(value).map(duration_text), "use a time such as '30s'".to_owned()),
        Zone => {
            let dialect = Postgres::with_zone(value).map_err(|e| e.message().to_owned())?;
            return Ok(dialect.zone().to_owned());
        }
        SearchPath => {
            let has_public = value.split(',').any(|name| name.trim_matches([' ', '"']) == "public");
            (has_public.then(|| value.to_owned()), "all tables are in the schema public".to_owned())
        }
    };
    accepted.ok_or(why)
}

const UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1)];

fn milliseconds(text: &str) -> Option<u64> {
    let (digits, unit) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let unit = if unit.is_empty() { "ms" } else { unit.trim() };
    let ms =
        digits.parse::<u64>().ok()?.checked_mul(UNITS.iter().find(|(name, _)| *name == unit)?.1)?;
    i32::try_from(ms).is_ok().then_some(ms)
}

fn duration_text(ms: u64) -> String {
    let unit = UNITS.iter().find(|(_, size)| ms > 0 && ms.is_multiple_of(*size));
    unit.map_or("0".to_owned(), |(name, size)| format!("{}{name}", ms / size))
}
