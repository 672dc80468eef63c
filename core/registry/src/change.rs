//! What may be changed, and the records that say it. Owns: registering, deleting, settings. Nothing
//! here changes the state: it decides, the records go to the topic, and the state changes when they
//! come back.

use crate::answer::{self, Answer};
use crate::compat::Earlier;
use crate::json::{Json, Members};
use crate::lookup::{Understood, dress};
use crate::model::guid_text;
use crate::record::{Key, Record, Version, of_subject};
use crate::refusal::{self, Granted, invalid_schema, not_permitted};
use crate::session::Session;
use crate::settings::{Config, Mode, Wrong, wrong};
use crate::state::Stored;
use crate::subject::{self, DEFAULT, GLOBAL};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An answer, and the records that have to be durable before it is given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    pub records: Vec<Record>,
    pub answer: Answer,
}

impl From<Answer> for Decision {
    fn from(answer: Answer) -> Decision {
        Decision { records: Vec::new(), answer }
    }
}

fn decided(records: Vec<Record>, body: &Json) -> Granted<Decision> {
    Ok(Decision { records, answer: Answer::ok(body) })
}

/// How a schema is to be registered.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ways {
    pub normalize: bool,
    /// Skips the compatibility check, and lets an import reuse a permanently deleted id.
    pub force: bool,
}

impl Session<'_> {
    fn may_write(&self, subject: &str) -> Granted<()> {
        if self.mode_in_scope(subject).reads_only() {
            let context = subject::prefix(subject::context_of(subject));
            return Err(not_permitted(format!(
                "Subject {subject} in context {context} is in read-only mode"
            )));
        }
        Ok(())
    }

    /// Registers a schema, or finds it where it is.
    pub fn register(
        &self,
        asked: Version,
        ways: Ways,
        shown: impl Fn(&Stored) -> Granted<String>,
    ) -> Granted<Decision> {
        let subject = asked.subject.clone();
        let config = self.config_in_scope(&subject);
        let ways = Ways { normalize: ways.normalize || config.is("normalize"), ..ways };
        if !config.adds()
            && !asked.schema.trim().is_empty()
            && let Some(found) = self.budget.scoped(|| self.already(&asked, ways.normalize))?
        {
            return decided(Vec::new(), &answer::registered(found, &shown(found)?));
        }
        let mode = self.mode_in_scope(&subject);
        self.may_write(&subject)?;
        let context = subject::prefix(subject::context_of(&subject));
        if asked.id >= 0 && !mode.imports() {
            return Err(not_permitted(format!(
                "Subject {subject} in context {context} is not in import mode"
            )));
        }
        if asked.id < 0 && mode != Mode::ReadWrite {
            return Err(not_permitted(format!(
                "Subject {subject} in context {context} is not in read-write mode"
            )));
        }
        let next =
            self.versions(&subject).next_back().map_or(1, |s| s.version.version.saturating_add(1));
        let mut new = asked;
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
            dress(&mut new, &config, latest, Some(next));
        }
        let validate =
            new.id < 0 && config.get("validateNewSchemas").and_then(Json::as_bool) != Some(false);
        let new = self.understand_asked(&new, validate, ways.normalize)?;
        // The same, now that metadata and rules of the subject came to it.
        if new.version.version == 0
            && let Some(found) = self
                .find(&new, false, false)
                .filter(|f| new.version.id < 0 || new.version.id == f.id)
        {
            return decided(Vec::new(), &answer::registered(found, &shown(found)?));
        }
        if !mode.imports() && !ways.force {
            let clashes = self.clashes(&new, &config, self.versions(&subject).rev());
            if !clashes.is_empty() {
                return Err(refusal::incompatible(&subject, &clashes));
            }
        }
        if new.version.id >= 0 {
            self.check_import(&new.version, ways.force)?;
        }
        let known = self.known_id(&new).filter(|id| new.version.id < 0 || new.version.id == *id);
        self.write(new.version, next, known, mode, shown)
    }

    fn already(&self, asked: &Version, normalize: bool) -> Granted<Option<&Arc<Stored>>> {
        let latest = asked.version == -1;
        let understood = self.understand_asked(asked, false, normalize)?;
        let Some(found) = self.find(&understood, false, latest) else { return Ok(None) };
        let same_id = asked.id < 0 || asked.id == found.id;
        // Only a repeated import may name an existing version: otherwise it is a compare-and-set.
        let repeated = asked.id == found.id && asked.version == found.version.version;
        Ok((repeated || same_id && (latest || asked.version == 0)).then_some(found))
    }

    fn write(
        &self,
        mut new: Version,
        next: i32,
        known: Option<i32>,
        mode: Mode,
        shown: impl Fn(&Stored) -> Granted<String>,
    ) -> Granted<Decision> {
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
                .ok_or_else(|| not_permitted("there is no id left"))?,
        };
        let mut records = Vec::new();
        if !self.has_context(context) {
            let value = Members::default().text("tenant", "default").text("context", context);
            records.push(Key::Context(context.to_owned()).with(value.done()));
        }
        // A deleted version of the same schema gives way, unless somebody still refers to it.
        let old = self
            .versions(&new.subject)
            .filter(|s| s.deleted && s.id == new.id && s.version.version < new.version);
        let old = old.filter(|s| self.referring(&s.subject, s.version.version).next().is_none());
        records.extend(old.map(|s| s.key().gone()));
        records.push(new.record());
        let stored = Stored::new(new, 0);
        decided(records, &answer::registered(&stored, &shown(&stored)?))
    }

    /// An imported id must not mean, or have meant, another schema.
    fn check_import(&self, new: &Version, force: bool) -> Granted<()> {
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

    /// What stands between a schema and those versions, the latest of them first; deleted ones do
    /// not count.
    pub fn clashes<'a>(
        &'a self,
        new: &Understood,
        config: &Config,
        versions: impl Iterator<Item = &'a Arc<Stored>>,
    ) -> Vec<String> {
        let level = config.level();
        let versions: Vec<_> = versions.filter(|s| !s.deleted).collect();
        let mut all = Vec::new();
        if config.is("validateFields") {
            all.extend(reserved_clashes(new, versions.first().copied()));
        }
        let group = config.text("compatibilityGroup");
        let of_group =
            |v: &Version| group.and_then(|g| v.metadata.as_ref()?.properties.get(g).cloned());
        let own = of_group(&new.version);
        let lenient = config.text("compatibilityPolicy") == Some("LENIENT");
        let check = (new.fingerprint, level, lenient);
        let earlier = versions.into_iter().filter(|s| of_group(&s.version) == own);
        for old in earlier.take(level.versions()).filter(|s| !s.passed.contains(&check)) {
            let clashes = self.budget.scoped(|| {
                let schema = self.understand(old);
                let old = Earlier { version: old.version.version, text: &old.schema, schema };
                level.clashes(&new.schema, lenient, old, self.budget)
            });
            if !clashes.is_empty() || self.budget.check().is_err() {
                all.extend(clashes);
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

    pub fn delete_version(&self, subject: &str, number: i32, permanent: bool) -> Granted<Decision> {
        let Some(stored) = self.version(subject, number, true) else {
            return Err(if self.has(subject, true) {
                refusal::no_version(number)
            } else {
                refusal::no_subject(subject)
            });
        };
        let number = stored.version.version;
        if stored.deleted && !permanent {
            return Err(refusal::version_deleted(subject, number));
        }
        self.may_write(subject)?;
        if self.referring(subject, number).any(|s| permanent || !s.deleted) {
            return Err(refusal::referred_to(subject, number));
        }
        if !permanent {
            let deleted = Version { deleted: true, ..stored.version.clone() };
            return decided(vec![deleted.record()], &Json::int(number));
        }
        if !stored.deleted {
            return Err(refusal::version_not_deleted(subject, number));
        }
        let mut records = purge(&[stored]);
        if self.versions(subject).count() == 1 {
            records.extend(self.settings_gone(subject));
        }
        decided(records, &Json::int(number))
    }

    fn settings_gone(&self, subject: &str) -> Vec<Record> {
        let mode = self.mode(subject).map(|_| Key::Mode(subject.to_owned()).gone());
        let config = self.config(subject).map(|_| Key::Config(subject.to_owned()).gone());
        mode.into_iter().chain(config).collect()
    }

    pub fn delete_subject(&self, subject: &str, permanent: bool) -> Granted<Decision> {
        if self.versions(subject).next().is_none() {
            return Err(refusal::no_subject(subject));
        }
        if !permanent && self.version(subject, -1, false).is_none() {
            return Err(refusal::subject_deleted(subject));
        }
        self.may_write(subject)?;
        let going: Vec<_> = self.versions(subject).filter(|s| permanent || !s.deleted).collect();
        for stored in &going {
            let number = stored.version.version;
            if self
                .referring(subject, number)
                .any(|s| s.subject != subject && (permanent || !s.deleted))
            {
                return Err(refusal::referred_to(subject, number));
            }
            if permanent && !stored.deleted {
                return Err(refusal::subject_not_deleted(subject));
            }
        }
        let last = going.last().map_or(0, |s| s.version.version);
        let records = if permanent {
            [purge(&going), self.settings_gone(subject)].concat()
        } else {
            vec![
                Key::DeleteSubject(subject.to_owned())
                    .with(of_subject(subject).int("version", last).done()),
            ]
        };
        decided(records, &Json::List(going.iter().map(|s| Json::int(s.version.version)).collect()))
    }

    /// The empty subject stands for the settings of all.
    pub fn set_config(&self, subject: &str, request: &Json) -> Granted<Decision> {
        match wrong(request) {
            None => {}
            Some(Wrong::Level) => return Err(refusal::invalid_level()),
            Some(Wrong::Unsupported(what)) => return Err(not_permitted(what)),
            Some(Wrong::Rules(why)) => return Err(refusal::invalid_rules(why)),
        }
        self.may_write(subject)?;
        let config = self.config(subject).cloned().unwrap_or_default().updated(request);
        let record = Key::Config(subject.to_owned()).with(config.json(of_subject(subject)));
        decided(vec![record], &config.asked())
    }

    pub fn delete_config(&self, subject: &str) -> Granted<Decision> {
        let config = self.config(subject).cloned();
        if config.is_none() && !subject.is_empty() {
            return Err(refusal::no_subject(subject));
        }
        self.may_write(subject)?;
        let record = config.is_some().then(|| Key::Config(subject.to_owned()).gone());
        let body = config
            .unwrap_or_default()
            .with_level(self.config_in_scope(subject).level())
            .json(Members::default());
        decided(record.into_iter().collect(), &body)
    }

    /// `mode` None takes the subject's own away.
    pub fn set_mode(&self, subject: &str, mode: Option<&str>, force: bool) -> Granted<Decision> {
        let known = "Invalid mode. Valid values are READWRITE, READONLY, IMPORT and FORWARD.";
        let new = match mode {
            None => None,
            Some(name) => Some(Mode::of(name).ok_or_else(|| refusal::invalid_mode(known))?),
        };
        if new == Some(Mode::Forward) && subject != subject::prefix(GLOBAL) {
            return Err(refusal::invalid_mode("Forward mode only supported on global level"));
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
                    return Err(refusal::referred_to(&stored.subject, number));
                }
            }
            records = purge(&deleted);
            records.push(Key::ClearSubject(subject.to_owned()).with(of_subject(subject).done()));
        }
        let key = Key::Mode(subject.to_owned());
        records.push(new.map_or_else(
            || key.gone(),
            |m| key.with(of_subject(subject).text("mode", m.name()).done()),
        ));
        decided(records, &Members::default().text("mode", mode).done())
    }

    /// With `all`, of a context: those of its subjects too.
    pub fn delete_mode(&self, subject: &str, all: bool) -> Granted<Decision> {
        let own = self.mode(subject);
        if own.is_none() && !subject.is_empty() && !all {
            return Err(refusal::no_subject(subject));
        }
        let mut going: Vec<String> = own.map(|_| subject.to_owned()).into_iter().collect();
        if all && subject::split(subject).1.is_empty() {
            going.extend(self.modes_in(subject).into_iter().filter(|s| s != subject));
        }
        let name =
            own.map(Mode::name).or_else(|| subject.is_empty().then_some(Mode::ReadWrite.name()));
        let records = going.into_iter().map(|s| Key::Mode(s).gone()).collect();
        decided(records, &Members::default().text("mode", name).done())
    }

    pub fn delete_context(&self, prefix: &str) -> Granted<Decision> {
        if self.has(prefix, true) {
            return Err(refusal::context_not_empty(prefix));
        }
        let context = subject::context_of(prefix);
        let known = context != DEFAULT && self.has_context(context);
        let records = known.then(|| Key::Context(context.to_owned()).gone()).into_iter().collect();
        Ok(Decision { records, answer: Answer::empty() })
    }
}

/// The records that delete versions permanently and keep their ids from being reused.
fn purge(versions: &[&Arc<Stored>]) -> Vec<Record> {
    let reservations = versions.iter().map(|s| {
        let key = Key::ReservedId { context: subject::context_of(&s.subject).to_owned(), id: s.id };
        key.with(Members::default().text("guid", &*guid_text(s.guid)).done())
    });
    // The last first: versions may refer to earlier ones.
    reservations.chain(versions.iter().rev().map(|s| s.key().gone())).collect()
}

/// Fields that the metadata reserve stay reserved, and no schema has them.
fn reserved_clashes(new: &Understood, latest: Option<&Arc<Stored>>) -> Vec<String> {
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
    let before = latest.map(|l| reserved(&l.version)).unwrap_or_default();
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
