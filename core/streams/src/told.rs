//! What became of rows that are in no answer: how many there were, why, and the first of each kind.
//!
//! Owns: the counts by fate and source, and the sentences that tell them. Does not own: who counts
//! (the engine, queries, files) and who shows them (the command, the bindings). Adding costs a look
//! at a few entries, once for a batch, and the text of an example is made once for its kind.

use serde::ser::{Serialize, SerializeStruct, Serializer};
use std::fmt;
use wellhead_base::{Code, Error, Result};

/// Why a row is in no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// It could not be read, and nobody takes such records.
    Unreadable,
    /// It could not be read and went to the reader of `dead_letters()`.
    DeadLetter,
    /// It came after its window was closed.
    Late,
    /// It came after some of its windows were closed, and is in the others.
    PartlyLate,
    /// It came after its window was closed, and went to the reader of `late()`.
    Aside,
    /// It has no key or no value where one is needed.
    Skipped,
}
impl Fate {
    /// The program asked for such rows and has them elsewhere: nothing is lost.
    pub fn is_taken(self) -> bool {
        matches!(self, Fate::DeadLetter | Fate::Aside)
    }
}

/// One row of many. What is not known of it is None.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Example {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// Of a file, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// A sentence about "it", without a full stop.
    pub reason: String,
}

/// Rows of one source that share a fate. As JSON it has its sentence too, as `text`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub fate: Fate,
    /// The topic or the file; of rows that an operator made before, that operator.
    pub source: String,
    pub count: u64,
    pub first: Example,
}

/// As JSON it is the list of its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(transparent)]
pub struct Told {
    entries: Vec<Entry>,
}

impl Told {
    /// More rows of a source. `first` is asked only where they are the first of their kind.
    pub fn add(&mut self, fate: Fate, source: &str, count: u64, first: impl FnOnce() -> Example) {
        if count == 0 {
            return;
        }
        match self.entries.iter_mut().find(|e| e.fate == fate && e.source == source) {
            Some(e) => e.count += count,
            None => {
                self.entries.push(Entry { fate, source: source.to_owned(), count, first: first() });
            }
        }
    }
    /// What another one counted, behind what this one did.
    pub fn merge(&mut self, other: &Told) {
        for e in &other.entries {
            self.add(e.fate, &e.source, e.count, || e.first.clone());
        }
    }
    /// In the order in which the first ones came. Each is a sentence by `Display`.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }
    /// Whether rows of the same source and fate are in it.
    pub fn has(&self, other: &Entry) -> bool {
        self.entries.iter().any(|e| (e.fate, &e.source) == (other.fate, &other.source))
    }
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
    /// For those who take only whole answers: an error (`BAD_MSG`) that tells what is lost.
    pub fn strict(&self) -> Result<()> {
        let lost = Told { entries: self.lost().cloned().collect() };
        if lost.is_empty() { Ok(()) } else { Err(Error::new(Code::BAD_MSG, lost.to_string())) }
    }
    /// Those that nobody has.
    pub fn lost(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|e| !e.fate.is_taken())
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

/// A sentence for each entry, each on its line.
impl fmt::Display for Told {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, e) in self.entries.iter().enumerate() {
            write!(f, "{}{e}", if i == 0 { "" } else { "\n" })?;
        }
        Ok(())
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (one, many) = match self.fate {
            Fate::Unreadable => {
                ("could not be read and is left out", "could not be read and are left out")
            }
            Fate::DeadLetter => (
                "could not be read and went to the dead letters",
                "could not be read and went to the dead letters",
            ),
            Fate::Late => ("came too late and is left out", "came too late and are left out"),
            Fate::PartlyLate => {
                ("came too late for some of its windows", "came too late for some of their windows")
            }
            Fate::Aside => ("came too late and went to late()", "came too late and went to late()"),
            Fate::Skipped => ("is left out", "are left out"),
        };
        let source = &self.source;
        match self.count {
            1 => write!(f, "1 row of {source} {one}: ")?,
            n => write!(f, "{n} rows of {source} {many}; the first: ")?,
        }
        write!(f, "{}", self.first)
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

/// A time between rows, in the largest unit that it has two of.
pub(crate) fn format_duration(ms: i64) -> String {
    let units =
        [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes"), (1000, "seconds")];
    match units.iter().find(|(size, _)| ms / size >= 2) {
        Some((size, unit)) => format!("{} {unit}", ms / size),
        None => format!("{ms} ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64, reason: &str) -> Example {
        Example {
            partition: Some(0),
            offset: Some(offset),
            reason: reason.to_owned(),
            ..Example::default()
        }
    }

    #[test]
    fn rows_are_counted_by_fate_and_source_and_the_first_is_kept() {
        let mut told = Told::default();
        told.add(Fate::Late, "orders", 0, || unreachable!("none came"));
        assert!(told.is_empty() && told.strict().is_ok());
        told.add(Fate::Unreadable, "orders", 2, || at(17, "it is no JSON"));
        told.add(Fate::Unreadable, "orders", 3, || unreachable!("it is not the first"));
        let mut other = Told::default();
        other.add(Fate::Unreadable, "orders", 1, || at(4, "another"));
        other.add(Fate::Skipped, "a.csv", 1, || Example {
            line: Some(7),
            reason: "it has no key".to_owned(),
            ..Example::default()
        });
        told.merge(&other);
        let text = "6 rows of orders could not be read and are left out; the first: partition 0, \
                    offset 17: it is no JSON\n1 row of a.csv is left out: line 7: it has no key";
        assert_eq!(told.to_string(), text);
        let e = told.strict().unwrap_err();
        assert_eq!((e.code, e.message()), (Code::BAD_MSG, text));
        let json = serde_json::to_string(&told).unwrap();
        let head = concat!(
            r#"[{"fate":"unreadable","source":"orders","count":6,"#,
            r#""first":{"partition":0,"offset":17,"#
        );
        assert!(json.starts_with(head), "{json}");
        assert!(
            json.contains(
                r#""text":"6 rows of orders could not be read and are left out; the first: "#
            ),
            "{json}"
        );
        // What a reader got is told and no loss.
        let mut taken = Told::default();
        taken.add(Fate::DeadLetter, "orders", 1, || at(1, "it is no JSON"));
        taken.add(Fate::Aside, "orders", 1, || at(2, "it is old"));
        assert!(taken.strict().is_ok() && taken.entries().len() == 2);
    }

    #[test]
    fn a_span_has_a_unit_that_people_read() {
        assert_eq!(
            [1, 1999, 2000, 7_200_000, 200_000_000].map(format_duration),
            ["1 ms", "1999 ms", "2 seconds", "2 hours", "2 days"]
        );
    }
}
