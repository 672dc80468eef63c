//! What the topic's records come to. Owns: every version, the ids, the settings, and how to find
//! them. Does not own: what may be changed (`change`).
//!
//! It changes by [`State::replay`] alone, record by record in the topic's order, so that whoever
//! reads the same topic has the same state.

use crate::bound::{Association, Place};
use crate::format::{References, Schema};
use crate::json::Json;
use crate::model::{Reference, guid};
use crate::record::{Key, Version};
use crate::settings::{Config, Mode};
use crate::subject::{self, DEFAULT, GLOBAL};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

/// Schemas that one may refer to, with those that they refer to.
const REFERENCES_MAX: usize = 1_000;
/// And the bytes of all of them.
const REFERENCES_BYTES_MAX: usize = 16 << 20;

/// A version as it was read.
#[derive(Debug, Default)]
pub struct Stored {
    pub version: Version,
    pub guid: [u8; 16],
    pub timestamp_ms: i64,
    /// What it is compared by, once somebody asked.
    likeness: OnceLock<Option<String>>,
}

impl Stored {
    pub fn new(version: Version, timestamp_ms: i64) -> Stored {
        let (metadata, rules) = (version.metadata.as_ref(), version.rules.as_ref());
        let guid = guid(&version.schema, &version.references, metadata, rules);
        Stored { version, guid, timestamp_ms, likeness: OnceLock::new() }
    }
}

impl Deref for Stored {
    type Target = Version;
    fn deref(&self) -> &Version {
        &self.version
    }
}

#[derive(Debug, Default, Clone)]
pub struct State {
    versions: BTreeMap<String, BTreeMap<i32, Arc<Stored>>>,
    /// By context and id: the versions that have it, the newest of each subject.
    ids: HashMap<(String, i32), BTreeMap<String, i32>>,
    /// By context and guid.
    guids: HashMap<(String, [u8; 16]), i32>,
    /// The largest id that a context ever had.
    last_ids: HashMap<String, i32>,
    /// By subject, or a context's prefix; the empty one holds for all.
    configs: BTreeMap<String, Config>,
    modes: BTreeMap<String, Mode>,
    contexts: BTreeSet<String>,
    associations: BTreeMap<Place, Association>,
}

impl State {
    /// Takes in the topic's next record. An error says why it is of no use; the state is as before.
    pub fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        timestamp_ms: i64,
    ) -> Result<(), String> {
        let key = Key::read(key)?;
        let value = match value {
            Some(bytes) => {
                let text = std::str::from_utf8(bytes).map_err(|_| "its value is not text")?;
                Some(Json::read(text).map_err(|e| format!("its value is {e}"))?)
            }
            None => None,
        };
        match (key, value) {
            (Key::Schema { subject, version }, None) => self.forget(&subject, version),
            (Key::Schema { subject, version }, Some(value)) => {
                let found = Version { subject, version, ..Version::read(&value)? };
                self.keep(found, timestamp_ms);
            }
            (Key::Config(subject), None) => drop(self.configs.remove(&subject)),
            (Key::Config(subject), Some(value)) => {
                drop(self.configs.insert(subject, Config::read(&value)));
            }
            (Key::Mode(subject), None) => drop(self.modes.remove(&subject)),
            (Key::Mode(subject), Some(value)) => {
                let mode = value.get("mode").and_then(Json::as_str).and_then(Mode::of);
                self.modes.insert(subject, mode.ok_or("its mode is not known")?);
            }
            (Key::DeleteSubject(subject), Some(value)) => {
                let last =
                    value.get("version").and_then(Json::as_int).ok_or("it has no version")?;
                let versions = self.versions.get_mut(&subject).into_iter().flatten();
                for (_, stored) in versions.filter(|(v, s)| i64::from(**v) <= last && !s.deleted) {
                    let version = Version { deleted: true, ..stored.version.clone() };
                    *stored = Arc::new(Stored::new(version, timestamp_ms));
                }
            }
            (Key::ClearSubject(scope), Some(_)) => {
                let gone: Vec<_> = self
                    .all()
                    .filter(|s| s.deleted && subject::covers(&scope, &s.subject))
                    .cloned()
                    .collect();
                gone.iter().for_each(|s| self.forget(&s.subject, s.version.version));
            }
            (Key::Context(context), None) => drop(self.contexts.remove(&context)),
            (Key::Context(context), Some(_)) => drop(self.contexts.insert(context)),
            (Key::Association(place), None) => drop(self.associations.remove(&place)),
            (Key::Association(place), Some(value)) => {
                let made = Association { place: place.clone(), ..Association::read(&value) };
                self.associations.insert(place, made);
            }
            (Key::DeleteSubject(_) | Key::ClearSubject(_), None) | (Key::Other, _) => {}
        }
        Ok(())
    }

    fn keep(&mut self, version: Version, timestamp_ms: i64) {
        let (id, number) = (version.id, version.version);
        let subject = version.subject.clone();
        let context = subject::context_of(&subject).to_owned();
        let stored = Arc::new(Stored::new(version, timestamp_ms));
        let subjects = self.ids.entry((context.clone(), id)).or_default();
        subjects.insert(subject.clone(), number);
        self.guids.insert((context.clone(), stored.guid), id);
        let last = self.last_ids.entry(context).or_insert(0);
        *last = id.max(*last);
        self.versions.entry(subject).or_default().insert(number, stored);
    }

    fn forget(&mut self, subject: &str, version: i32) {
        let Some(versions) = self.versions.get_mut(subject) else { return };
        let Some(gone) = versions.remove(&version) else { return };
        // An earlier version may have the same schema.
        let other = versions.values().rev().find(|s| s.id == gone.id).map(|s| s.version.version);
        if versions.is_empty() {
            self.versions.remove(subject);
        }
        let place = (subject::context_of(subject).to_owned(), gone.id);
        if let Some(subjects) = self.ids.get_mut(&place) {
            match other {
                Some(other) => drop(subjects.insert(subject.to_owned(), other)),
                None => drop(subjects.remove(subject)),
            }
            if subjects.is_empty() {
                self.ids.remove(&place);
            }
        }
    }

    /// Every version, by subject and number.
    pub fn all(&self) -> impl Iterator<Item = &Arc<Stored>> {
        self.versions.values().flat_map(BTreeMap::values)
    }
    /// A subject's versions, the first one first.
    pub fn versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = &Arc<Stored>> {
        self.versions.get(subject).into_iter().flat_map(BTreeMap::values)
    }
    pub fn subjects(&self) -> impl Iterator<Item = (&String, &BTreeMap<i32, Arc<Stored>>)> {
        self.versions.iter()
    }
    /// A version; -1 is the latest that is not deleted.
    pub fn version(&self, subject: &str, version: i32, deleted: bool) -> Option<&Arc<Stored>> {
        if version == -1 {
            return self.versions(subject).rev().find(|s| !s.deleted);
        }
        self.versions.get(subject)?.get(&version).filter(|s| deleted || !s.deleted)
    }
    /// Whether there are schemas under a subject or, with a context's prefix, in it.
    pub fn has(&self, scope: &str, deleted: bool) -> bool {
        let there = |s: &Arc<Stored>| deleted || !s.deleted;
        self.versions(scope).any(there)
            || subject::split(scope).1.is_empty()
                && self.all().any(|s| there(s) && subject::covers(scope, &s.subject))
    }

    pub fn associations(&self) -> impl Iterator<Item = &Association> {
        self.associations.values()
    }
    pub fn contexts(&self) -> impl Iterator<Item = &str> {
        self.contexts.iter().map(|c| &**c)
    }
    pub fn has_context(&self, context: &str) -> bool {
        context == DEFAULT || self.contexts.contains(context)
    }

    /// The versions that have an id, one of each subject.
    pub fn with_id(&self, context: &str, id: i32) -> impl Iterator<Item = &Arc<Stored>> {
        let subjects = self.ids.get(&(context.to_owned(), id)).into_iter().flatten();
        subjects.filter_map(|(subject, version)| self.versions.get(subject)?.get(version))
    }
    /// The schema of an id, as `subject` has it, or whoever of its context. A subject that names no
    /// context is looked for in all of them.
    pub fn by_id(&self, id: i32, subject: &str) -> Option<&Arc<Stored>> {
        let (context, name) = subject::split(subject);
        let under = |context: &str| {
            let full = subject::prefix(context) + name;
            self.with_id(context, id).find(|s| name.is_empty() || s.subject == full)
        };
        if context != DEFAULT || name.is_empty() {
            return under(context);
        }
        let elsewhere = || self.contexts().find_map(under);
        under(context).or_else(elsewhere).or_else(|| self.with_id(context, id).next())
    }
    /// The id that a schema has in a context.
    pub fn id_of(&self, context: &str, guid: [u8; 16]) -> Option<i32> {
        let id = *self.guids.get(&(context.to_owned(), guid))?;
        self.with_id(context, id).next().map(|_| id)
    }
    pub fn last_id(&self, context: &str) -> i32 {
        self.last_ids.get(context).copied().unwrap_or(0)
    }

    /// The versions that refer to one, deleted ones too.
    pub fn referring<'a>(
        &'a self,
        subject: &'a str,
        version: i32,
    ) -> impl Iterator<Item = &'a Arc<Stored>> {
        let refers = move |s: &Stored, r: &Reference| {
            r.version == version && subject::beside(&s.subject, &r.subject) == subject
        };
        self.all().filter(move |s| s.references.iter().any(|r| refers(s, r)))
    }

    /// What was set for exactly this subject or context.
    pub fn config(&self, subject: &str) -> Option<&Config> {
        self.configs.get(subject)
    }
    pub fn mode(&self, subject: &str) -> Option<Mode> {
        self.modes.get(subject).copied()
    }
    /// Under a context's prefix.
    pub fn modes_in(&self, prefix: &str) -> Vec<String> {
        let context = subject::context_of(prefix);
        self.modes
            .keys()
            .filter(|s| !s.is_empty() && subject::context_of(s) == context)
            .cloned()
            .collect()
    }
    /// What holds for a subject: its own, its context's, or the one for all.
    fn in_scope<'a, T>(map: &'a BTreeMap<String, T>, subject: &str) -> Option<&'a T> {
        let context = map.get(&subject::prefix(subject::context_of(subject)));
        map.get(subject).or(context).or_else(|| map.get(&subject::prefix(GLOBAL)))
    }
    pub fn config_in_scope(&self, subject: &str) -> Config {
        match (self.configs.get(subject), self.configs.get("")) {
            (Some(own), Some(general)) if !subject.is_empty() => own.clone().over(general),
            _ => Self::in_scope(&self.configs, subject).cloned().unwrap_or_default(),
        }
    }
    pub fn mode_in_scope(&self, subject: &str) -> Mode {
        Self::in_scope(&self.modes, subject).copied().unwrap_or(Mode::ReadWrite)
    }

    /// The schemas that `references` of `subject` lead to, with their own before them; and the
    /// references with the versions that they mean today.
    pub fn resolve(
        &self,
        subject: &str,
        references: &[Reference],
        deleted: bool,
    ) -> Result<(Vec<Reference>, References), String> {
        let mut fixed = references.to_vec();
        let mut found = Found::default();
        for reference in &mut fixed {
            let stored = self.follow(subject, reference, deleted, &mut found, 0)?;
            reference.version = stored.version.version;
        }
        Ok((fixed, found.texts))
    }

    fn follow(
        &self,
        subject: &str,
        reference: &Reference,
        deleted: bool,
        found: &mut Found,
        depth: usize,
    ) -> Result<&Stored, String> {
        let target = subject::beside(subject, &reference.subject);
        let missing = || {
            format!(
                "No schema reference found for subject \"{target}\" and version {}",
                reference.version
            )
        };
        let stored = self.version(&target, reference.version, deleted).ok_or_else(missing)?;
        if found.names.insert(reference.name.clone()) {
            found.bytes += stored.schema.len();
            if found.names.len() > REFERENCES_MAX
                || found.bytes > REFERENCES_BYTES_MAX
                || depth > 100
            {
                return Err(format!(
                    "more than {REFERENCES_MAX} references, {REFERENCES_BYTES_MAX} bytes in them, \
                     or 100 of them in a row"
                ));
            }
            for next in &stored.references {
                self.follow(&stored.subject, next, deleted, found, depth + 1)?;
            }
            found.texts.push((reference.name.clone(), stored.schema.clone()));
        }
        Ok(stored)
    }

    /// A version that is here, understood.
    pub fn understand(&self, stored: &Stored) -> Result<Schema, String> {
        let (_, references) = self.resolve(&stored.subject, &stored.references, true)?;
        Schema::read(&stored.kind, &stored.schema, &references, false)
    }
    /// What a version is compared by; None where it cannot be understood.
    pub fn likeness<'a>(&self, stored: &'a Stored) -> Option<&'a str> {
        stored
            .likeness
            .get_or_init(|| self.understand(stored).and_then(|s| s.likeness()).ok())
            .as_deref()
    }
}

#[derive(Default)]
struct Found {
    names: BTreeSet<String>,
    texts: References,
    bytes: usize,
}
