//! The config (compatibility level and related settings) and mode of a subject or context.

use crate::compat::{self, CompatibilityLevel};
use crate::json::{Json, ObjectBuilder};
use crate::model::{Metadata, RuleSet, text_of};

/// Named `compatibilityLevel` in requests.
const REQUEST_LEVEL: &str = "compatibility";
const LEVEL: &str = "compatibilityLevel";

/// The fields of a config, in output order.
const NAMES: [&str; 13] = [
    "alias",
    "aliasForDeks",
    "normalize",
    "validateFields",
    "validateNewSchemas",
    "validateRules",
    LEVEL,
    "compatibilityPolicy",
    "compatibilityGroup",
    "defaultMetadata",
    "overrideMetadata",
    "defaultRuleSet",
    "overrideRuleSet",
];
/// Every setting but the aliases is inherited from the enclosing scope.
pub const INHERITED: &[&str] = NAMES.split_at(2).1;
/// The settings that a configured subject of any context inherits from the default context, as in
/// Confluent's registry.
pub const ACROSS_CONTEXTS: [&str; 6] = [
    "normalize",
    "validateFields",
    "validateNewSchemas",
    "validateRules",
    "compatibilityPolicy",
    "compatibilityGroup",
];

/// The fields that are set, each with its canonical value.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Config(Vec<(&'static str, Json)>);

impl Config {
    /// Reads the known fields and ignores the rest.
    pub fn read(json: &Json) -> Config {
        let value = |name: &'static str| Some((name, canonical_value(name, json.get(name)?)?));
        Config(NAMES.into_iter().filter_map(value).collect())
    }

    /// Applies an update request. A null field is unset.
    pub fn updated(&self, request: &Json) -> Config {
        let mut all = Config::default();
        for name in NAMES {
            let request_name = if name == LEVEL { REQUEST_LEVEL } else { name };
            let value = match request.get(request_name).or_else(|| request.get(name)) {
                Some(value) => canonical_value(name, value),
                None => self.get(name).cloned(),
            };
            all.0.extend(value.map(|v| (name, v)));
        }
        all
    }

    /// Takes those of `names` that are unset from `general`.
    pub fn inherit(mut self, general: &Config, names: &[&'static str]) -> Config {
        for &name in names {
            if self.get(name).is_none() {
                self.0.extend(general.get(name).map(|v| (name, v.clone())));
            }
        }
        self.0.sort_by_key(|(n, _)| NAMES.iter().position(|m| m == n));
        self
    }

    pub fn get(&self, name: &str) -> Option<&Json> {
        self.0.iter().find(|(n, _)| *n == name).map(|(_, v)| v)
    }
    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name).and_then(Json::as_str)
    }
    pub fn is(&self, name: &str) -> bool {
        self.get(name).and_then(Json::as_bool).unwrap_or_default()
    }
    pub fn level(&self) -> CompatibilityLevel {
        self.text(LEVEL).and_then(CompatibilityLevel::of).unwrap_or(compat::DEFAULT)
    }
    pub fn metadata(&self, name: &str) -> Option<Metadata> {
        Metadata::read(self.get(name))
    }
    pub fn rules(&self, name: &str) -> Option<RuleSet> {
        RuleSet::read(self.get(name))
    }
    /// Whether the config adds metadata or rules to new schemas.
    pub fn has_metadata_or_rules(&self) -> bool {
        NAMES[9..].iter().any(|n| self.get(n).is_some())
    }

    /// The form used in records and GET responses.
    pub fn json(&self, before: ObjectBuilder) -> Json {
        self.0.iter().fold(before, |all, (name, value)| all.add(name, value.clone())).build()
    }
    /// The form used in PUT responses.
    pub fn update_response(&self) -> Json {
        let name = |n: &'static str| if n == LEVEL { REQUEST_LEVEL } else { n };
        self.0
            .iter()
            .fold(ObjectBuilder::default(), |all, (n, v)| all.add(name(n), v.clone()))
            .build()
    }
    /// Fills in the effective level if none is set.
    pub fn with_level(self, level: CompatibilityLevel) -> Config {
        self.inherit(&Config(vec![(LEVEL, Json::text(level.name))]), &[LEVEL])
    }
}

fn canonical_value(name: &str, value: &Json) -> Option<Json> {
    match name {
        "defaultMetadata" | "overrideMetadata" => Metadata::read(Some(value)).map(|m| m.json()),
        "defaultRuleSet" | "overrideRuleSet" => RuleSet::read(Some(value)).map(|r| r.json()),
        LEVEL => value.as_str().and_then(CompatibilityLevel::of).map(|l| Json::text(l.name)),
        "normalize" | "validateFields" | "validateNewSchemas" | "validateRules" => match value {
            Json::Text(text) => Some(Json::Bool(text.eq_ignore_ascii_case("true"))),
            _ => value.as_bool().map(Json::Bool),
        },
        _ => value.as_str().filter(|t| !t.is_empty()).map(Json::text),
    }
}

/// Validates a config update.
pub fn config_error(request: &Json) -> Option<ConfigError> {
    let text = |name| text_of(request, name);
    let level = text(REQUEST_LEVEL).or_else(|| text(LEVEL));
    if level.is_some_and(|l| CompatibilityLevel::of(&l).is_none()) {
        return Some(ConfigError::Level);
    }
    match text("compatibilityPolicy").as_deref() {
        None | Some("STRICT" | "LENIENT") => {}
        Some(other) => {
            let why =
                format!("compatibilityPolicy must be STRICT or LENIENT; {other} is not supported");
            return Some(ConfigError::Unsupported(why));
        }
    }
    if text("alias").is_some_and(|a| !a.is_empty()) {
        return Some(ConfigError::Unsupported("aliases of subjects are not supported".into()));
    }
    let rules = ["defaultRuleSet", "overrideRuleSet"].into_iter();
    rules
        .filter_map(|n| RuleSet::read(request.get(n)))
        .find_map(|r| r.check().err())
        .map(ConfigError::Rules)
}

/// Why a config update is invalid.
pub enum ConfigError {
    Level,
    Unsupported(String),
    Rules(String),
}

/// The operations that a subject allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    ReadWrite,
    ReadOnly,
    /// Confluent's mode for multi-tenant operators. Here it equals `ReadOnly`.
    ReadOnlyOverride,
    /// Registrations supply their own ids and versions.
    Import,
    Forward,
}

const MODES: [(&str, Mode); 5] = [
    ("READWRITE", Mode::ReadWrite),
    ("READONLY", Mode::ReadOnly),
    ("READONLY_OVERRIDE", Mode::ReadOnlyOverride),
    ("IMPORT", Mode::Import),
    ("FORWARD", Mode::Forward),
];

impl Mode {
    pub fn of(name: &str) -> Option<Mode> {
        MODES.iter().find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, m)| *m)
    }
    pub fn name(self) -> &'static str {
        MODES.iter().find(|(_, m)| *m == self).map_or("", |(n, _)| n)
    }
    pub fn is_read_only(self) -> bool {
        matches!(self, Mode::ReadOnly | Mode::ReadOnlyOverride)
    }
    pub fn imports(self) -> bool {
        matches!(self, Mode::Import | Mode::Forward)
    }
}
