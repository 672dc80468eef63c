//! Mutations: registration, deletion, configs and modes (Confluent's `KafkaSchemaRegistry`).
//!
//! These functions only produce records. The state changes when they are replayed from the topic.

use crate::compat::PreviousVersion;
use crate::error::{self, RegistryResult, invalid_schema, not_permitted};
use crate::json::{Json, ObjectBuilder};
use crate::lookup::{ParsedSchema, apply_metadata_and_rules};
use crate::model::guid_text;
use crate::record::{Key, Record, Version, of_subject};
use crate::response::{self, RestResponse};
use crate::session::Session;
use crate::settings::{Config, ConfigError, Mode, config_error};
use crate::state::StoredVersion;
use crate::subject::{self, DEFAULT, GLOBAL};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A response, and the records that must be durable before it is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    pub records: Vec<Record>,
    pub response: RestResponse,
}

impl From<RestResponse> for Decision {
    fn from(response: RestResponse) -> Decision {
        Decision { records: Vec::new(), response }
    }
}

fn ok_decision(records: Vec<Record>, body: &Json) -> RegistryResult<Decision> {
    Ok(Decision { records, response: RestResponse::ok(body) })
}

/// The query parameters of a registration.
#[derive(Debug, Clone, Copy, Default)]
pub struct RegisterOptions {
    pub normalize: bool,
    /// Skips the compatibility check, and lets an import reuse a permanently deleted id.
    pub force: bool,
}

impl Session<'_> {
    fn check_writable(&self, subject: &str) -> RegistryResult<()> {
        if self.mode_in_scope(subject).is_read_only() {
            let context = subject::prefix(subject::context_of(subject));
            return Err(not_permitted(format!(
                "Subject {subject} in context {context} is in read-only mode"
            )));
        }
        Ok(())
    }

    /// Registers a schema, or returns the version that already has it.
    pub fn register(
        &self,
        requested: Version,
        options: RegisterOptions,
        format_schema: impl Fn(&StoredVersion) -> RegistryResult<String>,
    ) -> RegistryResult<Decision> {
        let subject = requested.subject.clone();
        let config = self.config_in_scope(&subject);
        let options =
            RegisterOptions { normalize: options.normalize || config.is("normalize"), ..options };
        if !config.has_metadata_or_rules()
            && !requested.schema.trim().is_empty()
            && let Some(found) =
                self.budget.scoped(|| self.find_registered(&requested, options.normalize))?
        {
            return ok_decision(Vec::new(), &response::registered(found, &format_schema(found)?));
        }

        let mode = self.mode_in_scope(&subject);
        self.check_writable(&subject)?;
        let context = subject::prefix(subject::context_of(&subject));
        if requested.id >= 0 && !mode.imports() {
            return Err(not_permitted(format!(
                "Subject {subject} in context {context} is not in import mode"
            )));
        }
        if requested.id < 0 && mode != Mode::ReadWrite {
            return Err(not_permitted(format!(
                "Subject {subject} in context {context} is not in read-write mode"
            )));
        }

        let next =
            self.versions(&subject).next_back().map_or(1, |s| s.version.version.saturating_add(1));
        let mut new = requested;
        if !mode.imports() {
            let latest = self.version(&subject, -1, false);
            if let Some(latest) = latest.filter(|_| new.schema.trim().is_empty()) {
                new = Version {
                    schema: latest.schema.clone(),
                    kind: latest.kind.clone(),
                    references: latest.references.clone(),
                    ..new
                };
            }
            apply_metadata_and_rules(&mut new, &config, latest, Some(next));
        }

        let validate =
            new.id < 0 && config.get("validateNewSchemas").and_then(Json::as_bool) != Some(false);
        let new = self.parse_requested(&new, validate, options.normalize)?;
        // Look again, now that the subject's metadata and rules have been applied.
        if new.version.version == 0
            && let Some(found) = self
                .find(&new, false, false)
                .filter(|f| new.version.id < 0 || new.version.id == f.id)
        {
            return ok_decision(Vec::new(), &response::registered(found, &format_schema(found)?));
        }

        if !mode.imports() && !options.force {
            let incompatibilities =
                self.incompatibilities(&new, &config, self.versions(&subject).rev());
            if !incompatibilities.is_empty() {
                return Err(error::incompatible(&subject, &incompatibilities));
            }
        }

        if new.version.id >= 0 {
            self.check_import(&new.version, options.force)?;
        }
        let known = self.known_id(&new).filter(|id| new.version.id < 0 || new.version.id == *id);
        self.write(new.version, next, known, mode, format_schema)
    }

    fn find_registered(
        &self,
        requested: &Version,
        normalize: bool,
    ) -> RegistryResult<Option<&Arc<StoredVersion>>> {
        let latest = requested.version == -1;
        let parsed = self.parse_requested(requested, false, normalize)?;
        let Some(found) = self.find(&parsed, false, latest) else { return Ok(None) };
        let same_id = requested.id < 0 || requested.id == found.id;
        // Only a repeated import may name an existing version: otherwise it is a compare-and-set.
        let repeated = requested.id == found.id && requested.version == found.version.version;
        Ok((repeated || same_id && (latest || requested.version == 0)).then_some(found))
    }

    fn write(
        &self,
        mut new: Version,
        next: i32,
        known: Option<i32>,
        mode: Mode,
        format_schema: impl Fn(&StoredVersion) -> RegistryResult<String>,
    ) -> RegistryResult<Decision> {
        let context = subject::context_of(&new.subject);
        if new.version <= 0 {
            new.version = next;
        } else if new.version != next && !mode.imports() {
            return Err(invalid_schema("Version is not one more than previous version"));
        }
        if let Some(old) = self.version(&new.subject, new.version, true)
            && (old.id != new.id || !old.same_schema(&new))
        {
            return Err(not_permitted(format!(
                "Version {} of subject {} already exists with id {}; import the schema under \
                 another version, subject or context",
                new.version, new.subject, old.id
            )));
        }

        new.id = match known {
            Some(id) => id,
            None if new.id >= 0 => new.id,
            None => self
                .last_id(context)
                .checked_add(1)
                .ok_or_else(|| not_permitted("all schema ids of this context are in use"))?,
        };

        let mut records = Vec::new();
        if !self.has_context(context) {
            let value = ObjectBuilder::default().text("tenant", "default").text("context", context);
            records.push(Key::Context(context.to_owned()).with(value.build()));
        }

        // Purge soft-deleted versions of the same schema, unless they are still referenced.
        let old = self
            .versions(&new.subject)
            .filter(|s| s.deleted && s.id == new.id && s.version.version < new.version);
        let old = old.filter(|s| self.referring(&s.subject, s.version.version).next().is_none());
        records.extend(old.map(|s| s.key().tombstone()));

        records.push(new.record());
        let stored = StoredVersion::new(new, 0);
        ok_decision(records, &response::registered(&stored, &format_schema(&stored)?))
    }

    /// An imported id must not mean, or have meant, another schema.
    fn check_import(&self, new: &Version, force: bool) -> RegistryResult<()> {
        let context = subject::context_of(&new.subject);
        let hint = match (self.schema_of(context, new.id), self.reserved_for(context, new.id)) {
            (Some(other), _) if !other.same_schema(new) => "",
            (None, Some(guid)) if guid != new.guid() && !force => {
                " A permanently deleted schema had this id. Add force=true if no record uses it."
            }
            _ => return Ok(()),
        };
        Err(not_permitted(format!(
            "Overwrite new schema with id {} in context {} is not permitted.{hint}",
            new.id,
            subject::prefix(context)
        )))
    }

    /// Checks a schema against `versions`, which are ordered newest first. Skips deleted versions.
    pub fn incompatibilities<'a>(
        &'a self,
        new: &ParsedSchema,
        config: &Config,
        versions: impl Iterator<Item = &'a Arc<StoredVersion>>,
    ) -> Vec<String> {
        let level = config.level();
        let versions: Vec<_> = versions.filter(|s| !s.deleted).collect();
        let mut all = Vec::new();
        if config.is("validateFields") {
            all.extend(reserved_field_violations(new, versions.first().copied()));
        }
        let group = config.text("compatibilityGroup");
        let of_group =
            |v: &Version| group.and_then(|g| v.metadata.as_ref()?.properties.get(g).cloned());
        let own = of_group(&new.version);
        let lenient = config.text("compatibilityPolicy") == Some("LENIENT");
        let check = (new.fingerprint, level, lenient);
        let earlier = versions.into_iter().filter(|s| of_group(&s.version) == own);
        for old in earlier.take(level.versions()).filter(|s| !s.passed.contains(&check)) {
            let incompatibilities = self.budget.scoped(|| {
                let schema = self.parse_stored(old);
                let old =
                    PreviousVersion { version: old.version.version, text: &old.schema, schema };
                level.incompatibilities(&new.schema, lenient, old, self.budget)
            });
            if !incompatibilities.is_empty() || self.budget.check().is_err() {
                all.extend(incompatibilities);
                break;
            }
            old.passed.insert(check);
        }
        if !all.is_empty() {
            let fields = config.is("validateFields");
            all.push(format!("{{validateFields: '{fields}', compatibility: '{}'}}", level.name));
        }
        all
    }

    pub fn delete_version(
        &self,
        subject: &str,
        number: i32,
        permanent: bool,
    ) -> RegistryResult<Decision> {
        let Some(stored) = self.version(subject, number, true) else {
            return Err(if self.has(subject, true) {
                error::version_not_found(number)
            } else {
                error::subject_not_found(subject)
            });
        };
        let number = stored.version.version;
        if stored.deleted && !permanent {
            return Err(error::version_deleted(subject, number));
        }
        self.check_writable(subject)?;
        if self.referring(subject, number).any(|s| permanent || !s.deleted) {
            return Err(error::reference_exists(subject, number));
        }
        if !permanent {
            let deleted = Version { deleted: true, ..stored.version.clone() };
            return ok_decision(vec![deleted.record()], &Json::int(number));
        }
        if !stored.deleted {
            return Err(error::version_not_deleted(subject, number));
        }
        let mut records = purge(&[stored]);
        if self.versions(subject).count() == 1 {
            records.extend(self.settings_tombstones(subject));
        }
        ok_decision(records, &Json::int(number))
    }

    fn settings_tombstones(&self, subject: &str) -> Vec<Record> {
        let mode = self.mode(subject).map(|_| Key::Mode(subject.to_owned()).tombstone());
        let config = self.config(subject).map(|_| Key::Config(subject.to_owned()).tombstone());
        mode.into_iter().chain(config).collect()
    }

    pub fn delete_subject(&self, subject: &str, permanent: bool) -> RegistryResult<Decision> {
        if self.versions(subject).next().is_none() {
            return Err(error::subject_not_found(subject));
        }
        if !permanent && self.version(subject, -1, false).is_none() {
            return Err(error::subject_deleted(subject));
        }
        self.check_writable(subject)?;
        let deleting: Vec<_> = self.versions(subject).filter(|s| permanent || !s.deleted).collect();
        for stored in &deleting {
            let number = stored.version.version;
            if self
                .referring(subject, number)
                .any(|s| s.subject != subject && (permanent || !s.deleted))
            {
                return Err(error::reference_exists(subject, number));
            }
            if permanent && !stored.deleted {
                return Err(error::subject_not_deleted(subject));
            }
        }
        let last = deleting.last().map_or(0, |s| s.version.version);
        let records = if permanent {
            [purge(&deleting), self.settings_tombstones(subject)].concat()
        } else {
            vec![
                Key::DeleteSubject(subject.to_owned())
                    .with(of_subject(subject).int("version", last).build()),
            ]
        };
        ok_decision(
            records,
            &Json::List(deleting.iter().map(|s| Json::int(s.version.version)).collect()),
        )
    }

    /// An empty subject means the top-level config.
    pub fn set_config(&self, subject: &str, request: &Json) -> RegistryResult<Decision> {
        match config_error(request) {
            None => {}
            Some(ConfigError::Level) => return Err(error::invalid_level()),
            Some(ConfigError::Unsupported(what)) => return Err(not_permitted(what)),
            Some(ConfigError::Rules(why)) => return Err(error::invalid_rules(why)),
        }
        self.check_writable(subject)?;
        let config = self.config(subject).cloned().unwrap_or_default().updated(request);
        let record = Key::Config(subject.to_owned()).with(config.json(of_subject(subject)));
        ok_decision(vec![record], &config.update_response())
    }

    pub fn delete_config(&self, subject: &str) -> RegistryResult<Decision> {
        let config = self.config(subject).cloned();
        if config.is_none() && !subject.is_empty() {
            return Err(error::subject_not_found(subject));
        }
        self.check_writable(subject)?;
        let record = config.is_some().then(|| Key::Config(subject.to_owned()).tombstone());
        let body = config
            .unwrap_or_default()
            .with_level(self.config_in_scope(subject).level())
            .json(ObjectBuilder::default());
        ok_decision(record.into_iter().collect(), &body)
    }

    /// A `mode` of `None` removes the subject's override.
    pub fn set_mode(
        &self,
        subject: &str,
        mode: Option<&str>,
        force: bool,
    ) -> RegistryResult<Decision> {
        let known = "Invalid mode. Valid values are READWRITE, READONLY, IMPORT and FORWARD.";
        let new = match mode {
            None => None,
            Some(name) => Some(Mode::of(name).ok_or_else(|| error::invalid_mode(known))?),
        };
        if new == Some(Mode::Forward) && subject != subject::prefix(GLOBAL) {
            return Err(error::invalid_mode("Forward mode only supported on global level"));
        }
        let mut records = Vec::new();
        if new == Some(Mode::Import) && self.mode_in_scope(subject) != Mode::Import && !force {
            if self.has(subject, false) {
                return Err(not_permitted("Cannot import since found existing subjects"));
            }
            let deleted: Vec<_> =
                self.all().filter(|s| subject::covers(subject, &s.subject)).collect();
            for stored in &deleted {
                let number = stored.version.version;
                if self
                    .referring(&stored.subject, number)
                    .any(|s| !subject::covers(subject, &s.subject))
                {
                    return Err(error::reference_exists(&stored.subject, number));
                }
            }
            records = purge(&deleted);
            records.push(Key::ClearSubject(subject.to_owned()).with(of_subject(subject).build()));
        }
        let key = Key::Mode(subject.to_owned());
        records.push(new.map_or_else(
            || key.tombstone(),
            |m| key.with(of_subject(subject).text("mode", m.name()).build()),
        ));
        ok_decision(records, &ObjectBuilder::default().text("mode", mode).build())
    }

    /// For a context, `all` also deletes the modes of its subjects.
    pub fn delete_mode(&self, subject: &str, all: bool) -> RegistryResult<Decision> {
        let own = self.mode(subject);
        if own.is_none() && !subject.is_empty() && !all {
            return Err(error::subject_not_found(subject));
        }
        let mut deleting: Vec<String> = own.map(|_| subject.to_owned()).into_iter().collect();
        if all && subject::split(subject).1.is_empty() {
            deleting.extend(self.modes_in(subject).into_iter().filter(|s| s != subject));
        }
        let name =
            own.map(Mode::name).or_else(|| subject.is_empty().then_some(Mode::ReadWrite.name()));
        let records = deleting.into_iter().map(|s| Key::Mode(s).tombstone()).collect();
        ok_decision(records, &ObjectBuilder::default().text("mode", name).build())
    }

    pub fn delete_context(&self, prefix: &str) -> RegistryResult<Decision> {
        if self.has(prefix, true) {
            return Err(error::context_not_empty(prefix));
        }
        let context = subject::context_of(prefix);
        let known = context != DEFAULT && self.has_context(context);
        let records =
            known.then(|| Key::Context(context.to_owned()).tombstone()).into_iter().collect();
        Ok(Decision { records, response: RestResponse::empty() })
    }
}

/// The records that delete versions permanently and keep their ids from being reused.
fn purge(versions: &[&Arc<StoredVersion>]) -> Vec<Record> {
    let reservations = versions.iter().map(|s| {
        let key = Key::ReservedId { context: subject::context_of(&s.subject).to_owned(), id: s.id };
        key.with(ObjectBuilder::default().text("guid", &*guid_text(s.guid)).build())
    });
    // Newest first, because a version may reference earlier ones.
    reservations.chain(versions.iter().rev().map(|s| s.key().tombstone())).collect()
}

/// Fields in `confluent:reserved` must stay reserved, and the schema must not use them.
fn reserved_field_violations(
    new: &ParsedSchema,
    latest: Option<&Arc<StoredVersion>>,
) -> Vec<String> {
    let reserved = |v: &Version| {
        let text =
            v.metadata.as_ref().and_then(|m| m.properties.get("confluent:reserved").cloned());
        text.unwrap_or_default()
            .split(',')
            .map(|f| f.trim().to_owned())
            .filter(|f| !f.is_empty())
            .collect::<BTreeSet<_>>()
    };
    let now = reserved(&new.version);
    let before = latest.map_or_default(|l| reserved(&l.version));
    let removed = before.difference(&now);
    let removed = removed.map(|f| {
        let what = "removed from its metadata which is present in the old schema's metadata.";
        format!("The new schema has reserved field {f} {what}")
    });
    let taken =
        new.schema.field_names().into_iter().filter(|f| now.contains(*f)).map(|f| {
            format!("The new schema has field that conflicts with the reserved field {f}.")
        });
    removed.chain(taken).collect()
}
