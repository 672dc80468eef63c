//! The dropped-record report: how many records were excluded from the results, by source and
//! reason, with the first example of each.
//!
//! The engine, queries and file readers add to it; the command and the bindings display it. An
//! update scans a few entries once per batch, and each example is formatted only once.

pub(crate) use crate::plan::format_duration;
use serde::ser::{Serialize, SerializeStruct, Serializer};
use std::fmt;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_expr::failures::{Failure, FailureKind};

/// The reason that a record was excluded from the results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DropReason {
    /// The record could not be decoded, and the application has no `dead_letters()` stream.
    Unreadable,
    /// The record could not be decoded and was sent to `dead_letters()`.
    DeadLetter,
    /// The record arrived after its window had closed.
    Late,
    /// The record arrived after some of its windows had closed. It is counted in the others.
    PartlyLate,
    /// The record was late and was sent to the side output `late()`.
    Aside,
    /// The record lacks a required key or value, a SQL expression could not compute one, or a sink
    /// does not accept it.
    Skipped,
}
impl DropReason {
    /// Whether the application receives such records in a side output, so that they are not lost.
    pub fn has_side_output(self) -> bool {
        matches!(self, DropReason::DeadLetter | DropReason::Aside)
    }
}

/// The location of one dropped record, as far as it is known, and the cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Example {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// The line in a file, starting at 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// The cause, as a sentence without a final period.
    pub reason: String,
}

/// The records of one source that were dropped for the same reason. Its JSON form includes the
/// `Display` text as `text`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub fate: DropReason,
    /// The topic, the file, or the operator that produced the rows.
    pub source: String,
    pub count: u64,
    pub first: Example,
    kind: DropKind,
}

/// What the example of an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DropKind {
    /// An input record, or a row of an operator.
    Record,
    /// A record whose event time is null or before 1970.
    InvalidTime,
    /// A value that could not be computed.
    Value(FailureKind, SqlState),
    /// A row that a sink does not accept.
    Output,
}

/// A report of dropped records. Its JSON form is the list of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(transparent)]
pub struct DroppedRecords {
    entries: Vec<Entry>,
}

impl DroppedRecords {
    /// Counts dropped records. `first` is called only for a new combination of source and reason.
    pub fn add(
        &mut self,
        fate: DropReason,
        source: &str,
        count: u64,
        first: impl FnOnce() -> Example,
    ) {
        self.add_kind(DropKind::Record, fate, source, count, first);
    }

    pub(crate) fn add_kind(
        &mut self,
        kind: DropKind,
        fate: DropReason,
        source: &str,
        count: u64,
        first: impl FnOnce() -> Example,
    ) {
        if count == 0 {
            return;
        }
        match self.entries.iter_mut().find(|e| e.fate == fate && e.source == source) {
            Some(e) => e.count += count,
            None => {
                self.entries.push(Entry {
                    fate,
                    source: source.to_owned(),
                    count,
                    first: first(),
                    kind,
                });
            }
        }
    }
    /// Counts values that could not be computed. Their rows are kept.
    #[doc(hidden)]
    pub fn add_failure(&mut self, Failure { kind, count, example, state, .. }: &Failure) {
        let first =
            || Example { reason: format!("{example}; {}", kind.advice()), ..Example::default() };
        let source = format!("expression: {}", kind.name());
        self.add_kind(DropKind::Value(*kind, *state), DropReason::Skipped, &source, *count, first);
    }

    /// Counts a row that a sink does not accept.
    pub(crate) fn add_unwritable(&mut self, topic: &str, reason: &dyn fmt::Display) {
        let first = || Example { reason: reason.to_string(), ..Example::default() };
        self.add_kind(DropKind::Output, DropReason::Skipped, &format!("sink: {topic}"), 1, first);
    }

    /// Takes back one record of a source that could not be read or computed.
    pub(crate) fn retract(&mut self, source: &str) {
        let reasons = [DropReason::Unreadable, DropReason::DeadLetter, DropReason::Skipped];
        let entries = self.entries.iter_mut().enumerate();
        let entries = entries.filter(|(_, e)| e.source == source && reasons.contains(&e.fate));
        let Some((at, entry)) = entries.min_by_key(|(_, e)| e.fate == DropReason::Skipped) else {
            return;
        };
        entry.count -= 1;
        if entry.count == 0 {
            self.entries.remove(at);
        }
    }

    /// The first entry of records that were late, or whose example has no valid event time.
    #[doc(hidden)]
    pub fn dropped_by_time(&self) -> Option<&Entry> {
        self.entries.iter().find(|e| e.fate == DropReason::Late || e.kind == DropKind::InvalidTime)
    }

    /// The entry of the scalar subqueries that had several rows.
    #[doc(hidden)]
    pub fn cardinality_violation(&self) -> Option<&Entry> {
        self.entries.iter().find(|e| matches!(e.kind, DropKind::Value(FailureKind::Cardinality, _)))
    }

    /// The error of a statement that fails with the first value that could not be computed.
    #[doc(hidden)]
    pub fn failure(&self) -> Option<Error> {
        self.entries.iter().find_map(|entry| match entry.kind {
            DropKind::Value(kind, state) => {
                Some(Error::sql(state, format!("{}: {}", kind.name(), entry.first.reason)))
            }
            _ => None,
        })
    }

    /// Adds the counts of another report. Existing examples are kept.
    pub fn merge(&mut self, other: &DroppedRecords) {
        for e in &other.entries {
            self.add_kind(e.kind, e.fate, &e.source, e.count, || e.first.clone());
        }
    }
    /// The entries in order of first occurrence.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }
    /// Whether the report has an entry with the same source and reason.
    pub fn has(&self, other: &Entry) -> bool {
        self.entries.iter().any(|e| (e.fate, &e.source) == (other.fate, &other.source))
    }
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
    /// Fails with `BAD_MSG` if any record was lost. The message lists the losses.
    pub fn strict(&self) -> Result<()> {
        let lost: Vec<String> = self.lost().map(Entry::to_string).collect();
        if lost.is_empty() { Ok(()) } else { Err(Error::new(Code::BAD_MSG, lost.join("\n"))) }
    }
    /// The entries whose records did not go to a side output.
    pub fn lost(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|e| !e.fate.has_side_output())
    }
}

impl Serialize for Entry {
    fn serialize<S: Serializer>(&self, s: S) -> std::result::Result<S::Ok, S::Error> {
        let mut s = s.serialize_struct("Entry", 5)?;
        s.serialize_field("fate", &self.fate)?;
        s.serialize_field("source", &self.source)?;
        s.serialize_field("count", &self.count)?;
        s.serialize_field("first", &self.first)?;
        s.serialize_field("text", &self.to_string())?;
        s.end()
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { fate, source, count, first, kind } = self;
        let outcome = match fate {
            DropReason::Unreadable => "dropped as invalid",
            DropReason::DeadLetter => "sent to dead_letters()",
            DropReason::Late => "dropped as late",
            DropReason::PartlyLate => "late for some windows",
            DropReason::Aside => "sent to late()",
            DropReason::Skipped => "skipped",
        };

        match (kind, count) {
            (DropKind::Value(failure, _), 1) => write!(f, "{} in 1 value", failure.name()),
            (DropKind::Value(failure, _), n) => write!(f, "{} in {n} values", failure.name()),
            (DropKind::Output, 1) => write!(f, "1 row became a dead letter"),
            (DropKind::Output, n) => write!(f, "{n} rows became dead letters"),
            (_, 1) => write!(f, "1 row of {source} was {outcome}"),
            (_, n) => write!(f, "{n} rows of {source} were {outcome}"),
        }?;
        write!(f, "{}: {first}", if *count == 1 { "" } else { "; the first" })
    }
}

/// One line per entry.
impl fmt::Display for DroppedRecords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, e) in self.entries.iter().enumerate() {
            write!(f, "{}{e}", if i == 0 { "" } else { "\n" })?;
        }
        Ok(())
    }
}

impl fmt::Display for Example {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.partition, self.offset, self.line) {
            (Some(p), Some(o), _) => write!(f, "partition {p}, offset {o}: ")?,
            (_, _, Some(line)) => write!(f, "line {line}: ")?,
            _ => {}
        }
        f.write_str(&self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::{Builder, Source};
    use crate::ops::Functions;
    use crate::{TestDriver, Type};

    fn at(offset: i64, reason: &str) -> Example {
        Example {
            partition: Some(0),
            offset: Some(offset),
            reason: reason.to_owned(),
            ..Example::default()
        }
    }

    #[test]
    fn counts_by_reason_and_source_and_keeps_the_first() {
        let mut report = DroppedRecords::default();
        report.add(DropReason::Late, "orders", 0, || unreachable!("none came"));
        assert!(report.is_empty() && report.strict().is_ok());
        report.add(DropReason::Unreadable, "orders", 2, || at(17, "it is no JSON"));
        report.add(DropReason::Unreadable, "orders", 3, || unreachable!("it is not the first"));
        let mut other = DroppedRecords::default();
        other.add(DropReason::Unreadable, "orders", 1, || at(4, "another"));
        other.add(DropReason::Skipped, "a.csv", 1, || Example {
            line: Some(7),
            reason: "it has no key".to_owned(),
            ..Example::default()
        });
        report.merge(&other);
        let text = "6 rows of orders were dropped as invalid; the first: partition 0, \
                    offset 17: it is no JSON\n1 row of a.csv was skipped: line 7: it has no key";
        assert_eq!(report.to_string(), text);
        let e = report.strict().unwrap_err();
        assert_eq!((e.code, e.message()), (Code::BAD_MSG, text));
        let json = serde_json::to_string(&report).unwrap();
        let head = concat!(
            r#"[{"fate":"unreadable","source":"orders","count":6,"#,
            r#""first":{"partition":0,"offset":17,"#
        );
        assert!(json.starts_with(head), "{json}");
        assert!(
            json.contains(r#""text":"6 rows of orders were dropped as invalid; the first: "#),
            "{json}"
        );
        // What a reader got is report and no loss.
        let mut taken = DroppedRecords::default();
        taken.add(DropReason::DeadLetter, "orders", 1, || at(1, "it is no JSON"));
        taken.add(DropReason::Aside, "orders", 1, || at(2, "it is old"));
        assert!(taken.strict().is_ok() && taken.entries().len() == 2);
    }

    #[test]
    fn an_invalid_event_time_is_known_by_its_kind_and_not_by_its_text() {
        let builder = Builder::new();
        builder.stream(Source::json("in", &[("at", Type::Timestamp)]).time("at")).to("out");
        let plan = builder.plan().unwrap();
        for (value, is_by_time) in
            [("{}", true), (r#"{"at":-1}"#, true), (r#"{"at":"no event time here"}"#, false)]
        {
            let mut driver = TestDriver::new(&plan, Functions::default()).unwrap();
            driver.pipe("in", None, Some(value.as_bytes()), 1).unwrap();
            let report = driver.dropped_records();
            assert_eq!(report.entries().len(), 1, "{value}");
            assert_eq!(report.dropped_by_time().is_some(), is_by_time, "{report}");
        }
    }

    #[test]
    fn durations_use_readable_units() {
        assert_eq!(
            [1, 1999, 2000, 7_200_000, 200_000_000].map(format_duration),
            ["1 ms", "1999 ms", "2 seconds", "2 hours", "2 days"]
        );
    }
}
