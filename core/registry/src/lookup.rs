//! Schema lookup: converts a requested schema to its stored form and finds an equivalent version.

use crate::error::{RegistryResult, bad_request, invalid_schema};
use crate::format::{AVRO, JSON, PROTOBUF, Schema, Validation};
use crate::json::Json;
use crate::model::{
    CONFLUENT_VERSION, Fingerprint, Metadata, Reference, RuleSet, fingerprint, int_of, text_of,
};
use crate::record::Version;
use crate::session::Session;
use crate::settings::Config;
use crate::state::StoredVersion;
use crate::subject;
use std::sync::Arc;

/// A requested schema, parsed and in its stored form.
pub struct ParsedSchema {
    pub version: Version,
    pub schema: Schema,
    /// Covers the request's text and everything that it references.
    pub fingerprint: Fingerprint,
    /// As sent and, where that can differ, as stored.
    lookup_fingerprints: Vec<Fingerprint>,
    /// Set for a normalized Protobuf schema that may have custom options or options on extension
    /// ranges. Releases up to 0.3.0 stored those as written, so versions are normalized again.
    normalized_fingerprint: Option<Fingerprint>,
}

/// Reads the schema in a request body. The version defaults to 0 and the id to -1.
pub fn requested_version(subject: &str, request: &Json) -> RegistryResult<Version> {
    if !matches!(request, Json::Object(_)) {
        return Err(bad_request("the request body must be a JSON object with a \"schema\" field"));
    }
    for unknown in ["schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags"] {
        if request.get(unknown).is_some_and(|v| !v.is_null() && v.as_bool() != Some(false)) {
            return Err(invalid_schema(format!(
                "{unknown} is not supported; write the tags into the schema"
            )));
        }
    }
    let int = |name| int_of(request, name).map_err(bad_request);
    Ok(Version {
        subject: subject.to_owned(),
        version: int("version")?.unwrap_or(0),
        id: int("id")?.unwrap_or(-1),
        kind: text_of(request, "schemaType")
            .filter(|t| !t.is_empty())
            .unwrap_or_else(|| AVRO.to_owned()),
        references: Reference::read_all(request.get("references")).map_err(invalid_schema)?,
        metadata: Metadata::read(request.get("metadata")),
        rules: RuleSet::read(request.get("ruleSet")),
        schema: text_of(request, "schema").unwrap_or_default(),
        deleted: false,
    })
}

impl Session<'_> {
    /// Parses and validates a requested schema, and converts it to its stored form.
    pub fn parse_requested(
        &self,
        requested: &Version,
        new: bool,
        normalize: bool,
    ) -> RegistryResult<ParsedSchema> {
        if requested.schema.trim().is_empty() {
            return Err(invalid_schema("Empty schema"));
        }

        let imports = self.mode_in_scope(&requested.subject).imports();
        let invalid = |why: String| {
            invalid_schema(format!("Invalid schema of type {}, details: {why}", requested.kind))
        };
        let resolved =
            self.resolve(&requested.subject, &requested.references, !new).map_err(invalid)?;
        let normalize = normalize && !imports;

        // Older Confluent releases accepted invalid Avro, so such schemas are in use.
        let config = self.config_in_scope(&requested.subject);
        let loose = config.get("validateNewSchemas").and_then(Json::as_bool) == Some(false);
        let strict = new && !imports && !loose;
        let read = |text, validation| {
            Schema::read(&requested.kind, text, &resolved.texts, validation, self.budget)
        };

        let schema = if strict {
            let validated = read(&requested.schema, Validation::Strict).and_then(|schema| {
                self.check_shadowed(&resolved)?;
                if config.is("validateFields") {
                    schema.validate_fields(self.budget)?;
                }
                Ok(schema)
            });
            validated.map_err(|why| match read(&requested.schema, Validation::Relaxed) {
                Ok(_) => format!("{why} (set validateNewSchemas=false in /config to accept it)"),
                Err(_) => why,
            })
        } else {
            read(&requested.schema, Validation::Relaxed)
        };
        let is_known = [AVRO, JSON, PROTOBUF].contains(&&*requested.kind);
        let schema =
            schema.map_err(|why| if is_known { invalid(why) } else { invalid_schema(why) })?;

        let text = if normalize { schema.normalized(self.budget) } else { schema.canonical() }
            .map_err(invalid)?;
        // A .proto file with nothing but comments.
        if text.trim().is_empty() {
            return Err(invalid_schema("Empty schema"));
        }

        let mut lookup_fingerprints =
            vec![fingerprint([&*schema.lookup_text().map_err(invalid)?])];
        match schema {
            // A descriptor may have names and values that no file can.
            Schema::Protobuf(_) => {
                let stored =
                    self.budget.scoped(|| read(&text, Validation::None)?.lookup_text()).map_err(
                        |why| invalid(format!("it cannot be stored as a .proto file: {why}")),
                    )?;
                lookup_fingerprints.push(fingerprint([&*stored]));
            }
            // The canonical text defines each type at its first use, which can nest deeper.
            Schema::Avro(_) => drop(Json::read(&text).map_err(invalid)?),
            Schema::Json(_) => {}
        }

        let has_options = matches!(schema, Schema::Protobuf(_))
            && (text.contains('(') || text.contains("extensions "));
        let normalized_fingerprint = (normalize && has_options).then(|| fingerprint([&*text]));
        let texts = resolved.texts.iter().flat_map(|(name, text)| [&**name, text]);
        let fingerprint = fingerprint(texts.chain([&*requested.kind, &requested.schema]));

        let mut references = resolved.pinned;
        if normalize {
            references.sort_by(|a, b| (&a.subject, a.version).cmp(&(&b.subject, b.version)));
            references.dedup();
        }
        let version = Version { schema: text, references, ..requested.clone() };
        Ok(ParsedSchema {
            version,
            schema,
            fingerprint,
            lookup_fingerprints,
            normalized_fingerprint,
        })
    }

    /// The version of the subject that has this schema.
    pub fn find(
        &self,
        requested: &ParsedSchema,
        deleted: bool,
        latest_only: bool,
    ) -> Option<&Arc<StoredVersion>> {
        let subject = &requested.version.subject;
        if latest_only {
            return self.version(subject, -1, false).filter(|s| self.is_equivalent(requested, s));
        }
        let visible = |s: &&Arc<StoredVersion>| deleted || !s.deleted;
        let context = subject::context_of(subject);
        let same = self
            .known_id(requested)
            .and_then(|id| self.with_id(context, id).find(|s| s.subject == *subject));
        same.filter(|s| visible(s) && s.same_schema(&requested.version)).or_else(|| {
            self.versions(subject).rev().filter(visible).find(|s| self.is_equivalent(requested, s))
        })
    }

    /// The id that exactly this schema has in the subject's context.
    pub fn known_id(&self, requested: &ParsedSchema) -> Option<i32> {
        let v = &requested.version;
        self.with_guid(subject::context_of(&v.subject), v.guid())
            .find(|s| s.same_schema(v))
            .map(|s| s.id)
    }

    /// Compares two schemas, ignoring attribute order, inlined references, and a
    /// `confluent:version` that only one of them has.
    pub fn is_equivalent(&self, requested: &ParsedSchema, stored: &StoredVersion) -> bool {
        let new = &requested.version;
        let written_out = new.references.is_empty() && !stored.references.is_empty();
        new.kind == stored.kind
            && (written_out || new.references == stored.references)
            && new.rules == stored.rules
            && metadata_matches(new.metadata.as_ref(), stored)
            && (self
                .lookup_fingerprint(stored)
                .is_some_and(|l| requested.lookup_fingerprints.contains(&l))
                || requested
                    .normalized_fingerprint
                    .is_some_and(|n| self.normalized_fingerprint(stored) == Some(n)))
    }

    /// Finds the version with this schema, either as requested or with the metadata and rules that
    /// registration would add.
    pub fn look_up(
        &self,
        requested: &Version,
        normalize: bool,
        deleted: bool,
    ) -> RegistryResult<Option<&Arc<StoredVersion>>> {
        let find = |requested| {
            self.budget.scoped(|| {
                Ok(self.find(&self.parse_requested(requested, false, normalize)?, deleted, false))
            })
        };
        if let Some(found) = find(requested)? {
            return Ok(Some(found));
        }
        let Some(latest) = self.version(&requested.subject, -1, false) else { return Ok(None) };
        let mut full = requested.clone();
        apply_metadata_and_rules(
            &mut full,
            &self.config_in_scope(&requested.subject),
            Some(latest),
            None,
        );
        if full == *requested {
            return Ok(None);
        }
        find(&full)
    }
}

/// Merges metadata and rules in increasing precedence: the config's defaults, the schema's own (or
/// else the latest version's), and the config's overrides.
pub fn apply_metadata_and_rules(
    requested: &mut Version,
    config: &Config,
    latest: Option<&Arc<StoredVersion>>,
    number: Option<i32>,
) {
    let own = requested.metadata.clone().or_else(|| latest.and_then(|l| l.metadata.clone()));
    let own = Metadata::merged(config.metadata("defaultMetadata"), own);
    let mut metadata = Metadata::merged(own, config.metadata("overrideMetadata"));
    let own = requested.rules.clone().or_else(|| latest.and_then(|l| l.rules.clone()));
    let own = RuleSet::merged(config.rules("defaultRuleSet"), own);
    let rules = RuleSet::merged(own, config.rules("overrideRuleSet"));
    let counted = metadata.as_ref().is_some_and(|m| m.properties.contains_key(CONFLUENT_VERSION));
    if let Some(number) = number.filter(|_| counted || requested.version != 0) {
        let properties = &mut metadata.get_or_insert_default().properties;
        properties.insert(CONFLUENT_VERSION.to_owned(), number.to_string());
    }
    if metadata.is_some() || rules.is_some() {
        (requested.metadata, requested.rules) = (metadata, rules);
    }
}

fn metadata_matches(new: Option<&Metadata>, stored: &StoredVersion) -> bool {
    let old = stored.metadata.as_ref();
    let counts = |m: Option<&Metadata>| m.and_then(Metadata::version);
    let rest = |m: Option<&Metadata>| m.map_or_default(Metadata::without_version);
    match (counts(new), counts(old)) {
        (None, Some(_)) => rest(new) == rest(old),
        (Some(number), None) => number == stored.version.version && rest(new) == rest(old),
        _ => new == old,
    }
}
