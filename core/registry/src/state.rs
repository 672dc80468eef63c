//! The registry's in-memory state: versions, ids, settings and their indexes (Confluent's
//! `InMemoryCache`).
//!
//! Only [`State::replay`] changes it, in topic order, so all readers of the topic agree.

use crate::association_record::{Association, AssociationKey};
use crate::compat::PassedChecks;
use crate::json::Json;
use crate::model::{Fingerprint, Reference, read_guid};
use crate::record::{Key, Record, Version};
use crate::settings::{ACROSS_CONTEXTS, Config, INHERITED, Mode};
use crate::spellings::KeySpellings;
use crate::subject::{self, DEFAULT, GLOBAL};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

/// A replayed version with its cached derived values.
#[derive(Debug, Default)]
pub struct StoredVersion {
    pub version: Version,
    pub guid: [u8; 16],
    pub timestamp_ms: i64,
    /// Computed by the first lookup that needs it.
    pub lookup_fingerprint: OnceLock<Fingerprint>,
    pub normalized_fingerprint: OnceLock<Fingerprint>,
    pub passed: PassedChecks,
}

impl StoredVersion {
    pub fn new(version: Version, timestamp_ms: i64) -> StoredVersion {
        StoredVersion { guid: version.guid(), version, timestamp_ms, ..StoredVersion::default() }
    }
}

impl Deref for StoredVersion {
    type Target = Version;
    fn deref(&self) -> &Version {
        &self.version
    }
}

/// The schema of an id, and the subjects that use it.
#[derive(Debug, Clone)]
struct IdEntry {
    /// The first version that had the id. No later record changes this.
    schema: Arc<StoredVersion>,
    /// The newest version with the id in each subject.
    subjects: BTreeMap<String, i32>,
}

#[derive(Debug, Default, Clone)]
pub struct State {
    versions: BTreeMap<String, BTreeMap<i32, Arc<StoredVersion>>>,
    /// By context and id.
    ids: HashMap<(String, i32), IdEntry>,
    /// By context and id: the guids of permanently deleted versions.
    reserved_ids: HashMap<(String, i32), [u8; 16]>,
    /// By context and guid, oldest first.
    guids: HashMap<(String, [u8; 16]), Vec<i32>>,
    /// The largest id that a context ever had.
    last_ids: HashMap<String, i32>,
    /// By subject or context prefix. The empty key is the top-level config.
    configs: BTreeMap<String, Config>,
    modes: BTreeMap<String, Mode>,
    contexts: BTreeSet<String>,
    associations: BTreeMap<AssociationKey, Association>,
    spellings: KeySpellings,
}

impl State {
    /// Applies the topic's next record. An error says what was ignored, and why.
    pub fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        timestamp_ms: i64,
    ) -> Result<(), String> {
        let spelling = String::from_utf8_lossy(key);
        let key = Key::read(key)?;
        if key != Key::Other {
            self.spellings.observe(&key.text(), &spelling, value.is_none());
        }

        let value = match value {
            Some(bytes) => {
                let text = std::str::from_utf8(bytes).map_err(|_| "its value is not UTF-8")?;
                Some(Json::read(text).map_err(|e| format!("its value is {e}"))?)
            }
            None => None,
        };

        match (key, value) {
            (Key::Schema { subject, version }, None) => self.remove_version(&subject, version),
            (Key::Schema { subject, version }, Some(value)) => {
                let found = Version { subject, version, ..Version::read(&value)? };
                self.insert_version(found, timestamp_ms)?;
            }
            (Key::ReservedId { context, id }, Some(value)) => {
                let guid = value.get("guid").and_then(Json::as_str).and_then(read_guid);
                self.reserved_ids.insert((context.clone(), id), guid.ok_or("it has no guid")?);
                self.raise_last_id(context, id);
            }
            (Key::ReservedId { context, id }, None) => {
                self.reserved_ids.remove(&(context, id));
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
                    *stored = Arc::new(StoredVersion::new(version, timestamp_ms));
                }
            }
            (Key::ClearSubject(scope), Some(_)) => {
                let removed: Vec<_> = self
                    .all()
                    .filter(|s| s.deleted && subject::covers(&scope, &s.subject))
                    .cloned()
                    .collect();
                removed.iter().for_each(|s| self.remove_version(&s.subject, s.version.version));
            }

            (Key::Context(context), None) => drop(self.contexts.remove(&context)),
            (Key::Context(context), Some(_)) => drop(self.contexts.insert(context)),
            (Key::Association(place), None) => drop(self.associations.remove(&place)),
            (Key::Association(place), Some(value)) => {
                let association = Association { key: place.clone(), ..Association::read(&value) };
                self.associations.insert(place, association);
            }
            (Key::DeleteSubject(_) | Key::ClearSubject(_), None) | (Key::Other, _) => {}
        }
        Ok(())
    }

    /// The last record of a version wins, as in compaction, but the first schema of an id does.
    fn insert_version(&mut self, version: Version, timestamp_ms: i64) -> Result<(), String> {
        let (id, number) = (version.id, version.version);
        let subject = version.subject.clone();
        let context = subject::context_of(&subject).to_owned();
        let stored = Arc::new(StoredVersion::new(version, timestamp_ms));
        let versions = self.versions.entry(subject.clone()).or_default();
        if let Some(replaced) = versions.insert(number, stored.clone()) {
            self.reindex(&subject, replaced.id);
        }
        self.raise_last_id(context.clone(), id);
        let ids = self.guids.entry((context.clone(), stored.guid)).or_default();
        ids.retain(|other| *other != id);
        ids.push(id);
        let new = || IdEntry { schema: stored.clone(), subjects: BTreeMap::new() };
        let entry = self.ids.entry((context, id)).or_insert_with(new);
        let newest = entry.subjects.entry(subject).or_insert(number);
        *newest = number.max(*newest);
        if entry.schema.same_schema(&stored) {
            return Ok(());
        }
        Err(format!(
            "version {number} of {} redefines id {id}, which keeps the schema from {}; check that \
             no other registry writes to the topic",
            stored.subject, entry.schema.subject
        ))
    }

    fn raise_last_id(&mut self, context: String, id: i32) {
        let last = self.last_ids.entry(context).or_insert(0);
        *last = id.max(*last);
    }

    fn remove_version(&mut self, subject: &str, version: i32) {
        let Some(versions) = self.versions.get_mut(subject) else { return };
        let Some(removed) = versions.remove(&version) else { return };
        if versions.is_empty() {
            self.versions.remove(subject);
        }
        self.reindex(subject, removed.id);
        let key = (subject::context_of(subject).to_owned(), removed.id);
        if self.ids.get(&key).is_some_and(|entry| entry.subjects.is_empty()) {
            self.ids.remove(&key);
            self.reserved_ids.insert(key, removed.guid);
        }
    }

    /// Updates an id's entry after one of its versions was removed or replaced.
    fn reindex(&mut self, subject: &str, id: i32) {
        let newest = self.versions(subject).rfind(|s| s.id == id).map(|s| s.version.version);
        if let Some(entry) = self.ids.get_mut(&(subject::context_of(subject).to_owned(), id)) {
            entry.subjects.remove(subject);
            entry.subjects.extend(newest.map(|number| (subject.to_owned(), number)));
        }
    }

    /// Adds the tombstones that other spellings of deleted keys need.
    pub(crate) fn complete_deletions(&self, records: &mut Vec<Record>) {
        if !records.is_empty() {
            // After the id reservations, and before any record that creates a key again.
            let reserves =
                |r: &&Record| matches!(Key::read(r.key.as_bytes()), Ok(Key::ReservedId { .. }));
            let at = records.iter().take_while(reserves).count();
            records.splice(at..at, self.spellings.tombstones(records));
        }
    }

    /// Every version, by subject and number.
    pub fn all(&self) -> impl Iterator<Item = &Arc<StoredVersion>> {
        self.versions.values().flat_map(BTreeMap::values)
    }
    /// A subject's versions, oldest first.
    pub fn versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = &Arc<StoredVersion>> {
        self.versions.get(subject).into_iter().flat_map(BTreeMap::values)
    }
    pub fn subjects(&self) -> impl Iterator<Item = (&String, &BTreeMap<i32, Arc<StoredVersion>>)> {
        self.versions.iter()
    }
    /// A version; -1 is the latest that is not deleted.
    pub fn version(
        &self,
        subject: &str,
        version: i32,
        deleted: bool,
    ) -> Option<&Arc<StoredVersion>> {
        if version == -1 {
            return self.versions(subject).rev().find(|s| !s.deleted);
        }
        self.versions.get(subject)?.get(&version).filter(|s| deleted || !s.deleted)
    }
    /// Whether there are schemas under a subject or, with a context's prefix, in it.
    pub fn has(&self, scope: &str, deleted: bool) -> bool {
        let visible = |s: &Arc<StoredVersion>| deleted || !s.deleted;
        self.versions(scope).any(visible)
            || subject::split(scope).1.is_empty()
                && self.all().any(|s| visible(s) && subject::covers(scope, &s.subject))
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
    pub fn with_id(&self, context: &str, id: i32) -> impl Iterator<Item = &Arc<StoredVersion>> {
        let subjects =
            self.ids.get(&(context.to_owned(), id)).into_iter().flat_map(|e| &e.subjects);
        subjects.filter_map(|(subject, version)| self.versions.get(subject)?.get(version))
    }
    /// The schema that an id means, from a current version if there is one.
    pub fn schema_of(&self, context: &str, id: i32) -> Option<&Arc<StoredVersion>> {
        let first = &self.ids.get(&(context.to_owned(), id))?.schema;
        self.with_id(context, id).find(|s| s.same_schema(first)).or(Some(first))
    }
    /// The guid that an id had when it was permanently deleted.
    pub fn reserved_for(&self, context: &str, id: i32) -> Option<[u8; 16]> {
        self.reserved_ids.get(&(context.to_owned(), id)).copied()
    }
    /// Finds the schema of an id under `subject`, or else in its context. An unqualified subject is
    /// looked up in every context.
    pub fn by_id(&self, id: i32, subject: &str) -> Option<&Arc<StoredVersion>> {
        let (context, name) = subject::split(subject);
        let under = |context: &str| {
            let full = subject::prefix(context) + name;
            let schema =
                self.schema_of(context, id).filter(|s| name.is_empty() || s.subject == full);
            schema.or_else(|| self.with_id(context, id).find(|s| s.subject == full))
        };
        if context != DEFAULT || name.is_empty() {
            return under(context);
        }
        let elsewhere = || self.contexts().find_map(under);
        under(context).or_else(elsewhere).or_else(|| self.schema_of(context, id))
    }
    /// The schemas with a guid in a context, newest first.
    pub fn with_guid(
        &self,
        context: &str,
        guid: [u8; 16],
    ) -> impl Iterator<Item = &Arc<StoredVersion>> {
        let ids = self.guids.get(&(context.to_owned(), guid)).into_iter().flatten().rev();
        ids.filter_map(move |id| self.schema_of(context, *id).filter(|s| s.guid == guid))
    }
    pub fn last_id(&self, context: &str) -> i32 {
        self.last_ids.get(context).copied().unwrap_or(0)
    }

    /// The versions that reference the given one, including soft-deleted ones.
    pub fn referring<'a>(
        &'a self,
        subject: &'a str,
        version: i32,
    ) -> impl Iterator<Item = &'a Arc<StoredVersion>> {
        let refers = move |s: &StoredVersion, r: &Reference| {
            r.version == version && subject::resolve_reference(&s.subject, &r.subject) == subject
        };
        self.all().filter(move |s| s.references.iter().any(|r| refers(s, r)))
    }

    /// The config of exactly this subject or context, without inheritance.
    pub fn config(&self, subject: &str) -> Option<&Config> {
        self.configs.get(subject)
    }
    pub fn mode(&self, subject: &str) -> Option<Mode> {
        self.modes.get(subject).copied()
    }
    /// The subjects in a context that have their own mode.
    pub fn modes_in(&self, prefix: &str) -> Vec<String> {
        let context = subject::context_of(prefix);
        self.modes
            .keys()
            .filter(|s| !s.is_empty() && subject::context_of(s) == context)
            .cloned()
            .collect()
    }
    /// The entries that apply to a subject: its own, its context's, and the global context's.
    fn in_scope<'a, T>(map: &'a BTreeMap<String, T>, subject: &str) -> impl Iterator<Item = &'a T> {
        let context = subject::prefix(subject::context_of(subject));
        [subject, &context, &subject::prefix(GLOBAL)].map(|s| map.get(s)).into_iter().flatten()
    }
    /// Each setting from the narrowest scope that has it.
    pub fn config_in_scope(&self, subject: &str) -> Config {
        let own = self.config(subject);
        let inherit = |config: Config, outer| config.inherit(outer, INHERITED);
        let config =
            Self::in_scope(&self.configs, subject).fold(own.cloned().unwrap_or_default(), inherit);
        match own.and(self.config("")) {
            Some(default_context) => config.inherit(default_context, &ACROSS_CONTEXTS),
            None => config,
        }
    }
    pub fn mode_in_scope(&self, subject: &str) -> Mode {
        Self::in_scope(&self.modes, subject).next().copied().unwrap_or(Mode::ReadWrite)
    }
}
