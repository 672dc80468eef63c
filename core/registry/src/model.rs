//! References, metadata and rule sets: their JSON form in requests, responses and records, and the
//! hash that is a schema's GUID.

use crate::json::{Json, ObjectBuilder};
use md5::{Digest, Md5};
use sha2::Sha256;
use std::collections::{BTreeMap, BTreeSet};

/// The metadata property that holds the version number.
pub const CONFLUENT_VERSION: &str = "confluent:version";

/// Another schema, and the name under which this one uses it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    /// -1: the latest.
    pub version: i32,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Metadata {
    pub tags: BTreeMap<String, BTreeSet<String>>,
    pub properties: BTreeMap<String, String>,
    pub sensitive: BTreeSet<String>,
}

/// A data contract rule. `texts` follows the order of [`RULE_STRING_FIELDS`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rule {
    texts: [Option<String>; 8],
    tags: BTreeSet<String>,
    params: BTreeMap<String, String>,
    disabled: bool,
}

const RULE_STRING_FIELDS: [&str; 8] =
    ["name", "doc", "kind", "mode", "type", "expr", "onSuccess", "onFailure"];
const KINDS: [&str; 2] = ["TRANSFORM", "CONDITION"];
const MODES: [&str; 6] = ["UPGRADE", "DOWNGRADE", "UPDOWN", "WRITE", "READ", "WRITEREAD"];

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuleSet {
    /// Migration, domain and encoding rules.
    lists: [Vec<Rule>; 3],
    enable_at: Option<String>,
}

const RULE_LISTS: [&str; 3] = ["migrationRules", "domainRules", "encodingRules"];

/// Reads a string field. Numbers and booleans are coerced, as in Jackson.
pub fn text_of(json: &Json, name: &str) -> Option<String> {
    scalar_text(json.get(name)?)
}
fn scalar_text(json: &Json) -> Option<String> {
    match json {
        Json::Text(text) | Json::Number(text) => Some(text.clone()),
        Json::Bool(b) => Some(b.to_string()),
        _ => None,
    }
}

/// Reads an integer field, which may be quoted.
pub fn int_of(json: &Json, name: &str) -> Result<Option<i32>, String> {
    match json.get(name) {
        None | Some(Json::Null) => Ok(None),
        Some(Json::Number(n) | Json::Text(n)) if n.trim().parse::<i32>().is_ok() => {
            Ok(n.trim().parse().ok())
        }
        _ => Err(format!("\"{name}\" must be an integer")),
    }
}

fn texts(json: Option<&Json>) -> BTreeSet<String> {
    let items = json.map_or(&[][..], Json::items);
    items.iter().filter_map(|t| t.as_str().map(str::to_owned)).collect::<BTreeSet<_>>()
}
fn pairs(json: Option<&Json>) -> BTreeMap<String, String> {
    let members = json.map_or(&[][..], Json::members);
    members
        .iter()
        .filter_map(|(n, v)| Some((n.clone(), scalar_text(v)?)))
        .collect::<BTreeMap<_, _>>()
}
fn object<'a>(pairs: impl IntoIterator<Item = (&'a String, Json)>) -> Option<Json> {
    let members: Vec<_> = pairs.into_iter().map(|(n, v)| (n.clone(), v)).collect();
    (!members.is_empty()).then_some(Json::Object(members))
}

impl Reference {
    pub fn read_all(json: Option<&Json>) -> Result<Vec<Reference>, String> {
        let read = |r: &Json| {
            let text = |name| text_of(r, name).filter(|t| !t.is_empty());
            match (text("name"), text("subject"), int_of(r, "version")?) {
                (Some(name), Some(subject), Some(version)) => {
                    Ok(Reference { name, subject, version })
                }
                _ => Err("a reference requires a name, a subject and a version".to_owned()),
            }
        };
        json.map_or(&[][..], Json::items).iter().map(read).collect()
    }
    pub fn json(&self) -> Json {
        ObjectBuilder::default()
            .text("name", &*self.name)
            .text("subject", &*self.subject)
            .int("version", self.version)
            .build()
    }
    pub fn json_all(references: &[Reference]) -> Json {
        Json::List(references.iter().map(Reference::json).collect())
    }
}

impl Metadata {
    pub fn read(json: Option<&Json>) -> Option<Metadata> {
        let json = json.filter(|j| matches!(j, Json::Object(_)))?;
        let tags = json.get("tags").map_or(&[][..], Json::members);
        Some(Metadata {
            tags: tags.iter().map(|(n, v)| (n.clone(), texts(Some(v)))).collect(),
            properties: pairs(json.get("properties")),
            sensitive: texts(json.get("sensitive")),
        })
    }
    pub fn json(&self) -> Json {
        ObjectBuilder::default()
            .add("tags", object(self.tags.iter().map(|(n, t)| (n, Json::texts(t)))))
            .add("properties", object(self.properties.iter().map(|(n, v)| (n, Json::text(v)))))
            .add("sensitive", Json::texts(&self.sensitive))
            .build()
    }
    /// Merges both; `newer` wins on conflicts.
    pub fn merged(older: Option<Metadata>, newer: Option<Metadata>) -> Option<Metadata> {
        let (Some(mut all), Some(newer)) = (older.clone(), newer.clone()) else {
            return newer.or(older);
        };
        all.tags.extend(newer.tags);
        all.properties.extend(newer.properties);
        all.sensitive.extend(newer.sensitive);
        Some(all)
    }
    pub fn version(&self) -> Option<i32> {
        self.properties.get(CONFLUENT_VERSION)?.parse().ok()
    }
    pub fn without_version(&self) -> Metadata {
        let mut rest = self.clone();
        rest.properties.remove(CONFLUENT_VERSION);
        rest
    }
}

impl Rule {
    fn read(json: &Json) -> Rule {
        Rule {
            texts: RULE_STRING_FIELDS.map(|name| text_of(json, name)),
            tags: texts(json.get("tags")),
            params: pairs(json.get("params")),
            disabled: json.get("disabled").and_then(Json::as_bool).unwrap_or_default(),
        }
    }
    fn text(&self, name: &str) -> Option<&str> {
        RULE_STRING_FIELDS.iter().position(|t| *t == name).and_then(|i| self.texts[i].as_deref())
    }
    fn json(&self) -> Json {
        let mut members = ObjectBuilder::default();
        for name in &RULE_STRING_FIELDS[..5] {
            members = members.text(name, self.text(name));
        }
        members = members
            .add("tags", Json::texts(&self.tags))
            .add("params", object(self.params.iter().map(|(n, v)| (n, Json::text(v)))));
        for name in &RULE_STRING_FIELDS[5..] {
            members = members.text(name, self.text(name));
        }
        members.add("disabled", Json::Bool(self.disabled)).build()
    }
    fn hash(&self, to: &mut Vec<u8>) {
        self.texts[..5].iter().flatten().for_each(|t| to.extend(t.as_bytes()));
        self.tags.iter().for_each(|t| to.extend(t.as_bytes()));
        self.params.iter().for_each(|(n, v)| to.extend([n.as_bytes(), v.as_bytes()].concat()));
        self.texts[5..].iter().flatten().for_each(|t| to.extend(t.as_bytes()));
        to.extend(self.disabled.then_some(1));
    }
    fn validation_error(&self, migration: bool) -> Option<String> {
        let name = self.text("name").unwrap_or("");
        let first = name.chars().next();
        if !first.is_some_and(|c| c.is_alphabetic() || c == '_') {
            return Some(format!("Illegal initial character in rule name: {name}"));
        }
        if !name.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '-') {
            return Some(format!("Illegal character in rule name: {name}"));
        }
        if self.text("type").is_none() {
            return Some("Missing rule type".into());
        }
        for (what, known) in [("kind", &KINDS[..]), ("mode", &MODES[..])] {
            if self.text(what).is_some_and(|given| !known.contains(&given)) {
                return Some(format!("a rule's {what} must be one of {}", known.join(", ")));
            }
        }
        let mode = self.text("mode").unwrap_or("");
        let several = |action| self.text(action).is_some_and(|a| a.contains(','));
        if (several("onSuccess") || several("onFailure"))
            && !["WRITEREAD", "UPDOWN"].contains(&mode)
        {
            return Some("Multiple actions only valid with WRITEREAD and UPDOWN".into());
        }
        match (migration, MODES[..3].contains(&mode)) {
            (true, false) => Some("Migration rules can only be UPGRADE, DOWNGRADE, UPDOWN".into()),
            (false, true) => Some("Domain rules can only be WRITE, READ, WRITEREAD".into()),
            _ => None,
        }
    }
}

impl RuleSet {
    pub fn read(json: Option<&Json>) -> Option<RuleSet> {
        let json = json.filter(|j| matches!(j, Json::Object(_)))?;
        let list =
            |name| json.get(name).map_or(&[][..], Json::items).iter().map(Rule::read).collect();
        Some(RuleSet { lists: RULE_LISTS.map(list), enable_at: text_of(json, "enableAt") })
    }
    pub fn json(&self) -> Json {
        let mut members = ObjectBuilder::default();
        for (name, rules) in RULE_LISTS.iter().zip(&self.lists) {
            members = members.add(name, Json::List(rules.iter().map(Rule::json).collect()));
        }
        members.text("enableAt", self.enable_at.as_deref()).build()
    }
    /// Validates every rule, and rejects duplicate names.
    pub fn check(&self) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for (i, rule) in
            self.lists.iter().enumerate().flat_map(|(i, l)| l.iter().map(move |r| (i, r)))
        {
            let name = rule.text("name").unwrap_or("");
            if let Some(why) = rule.validation_error(i == 0) {
                return Err(format!("{why} (rule '{name}')"));
            }
            if !names.insert(name) {
                return Err(format!("Found rule with duplicate name '{name}'"));
            }
        }
        Ok(())
    }
    /// Appends `newer`, removing older rules of the same names.
    pub fn merged(older: Option<RuleSet>, newer: Option<RuleSet>) -> Option<RuleSet> {
        let (Some(mut all), Some(newer)) = (older.clone(), newer.clone()) else {
            return newer.or(older);
        };
        for (list, new) in all.lists.iter_mut().zip(newer.lists) {
            let names: BTreeSet<_> = new.iter().map(|n| n.text("name")).collect();
            list.retain(|r| !names.contains(&r.text("name")));
            list.extend(new);
        }
        all.enable_at = newer.enable_at.or(all.enable_at);
        Some(all)
    }
    /// Whether any rule has this type.
    pub fn have_type(&self, kind: &str) -> bool {
        self.lists.iter().flatten().any(|r| r.text("type") == Some(kind))
    }
}

/// A schema's GUID: the MD5 of its text, references, metadata and rules.
pub fn guid(
    schema: &str,
    references: &[Reference],
    metadata: Option<&Metadata>,
    rules: Option<&RuleSet>,
) -> [u8; 16] {
    let mut all = schema.as_bytes().to_vec();
    for r in references {
        all.extend([r.name.as_bytes(), r.subject.as_bytes(), &r.version.to_be_bytes()].concat());
    }
    if let Some(m) = metadata {
        all.push(1);
        for (name, tags) in &m.tags {
            all.extend(name.as_bytes());
            tags.iter().for_each(|t| all.extend(t.as_bytes()));
        }
        m.properties.iter().for_each(|(n, v)| all.extend([n.as_bytes(), v.as_bytes()].concat()));
        m.sensitive.iter().for_each(|s| all.extend(s.as_bytes()));
    }
    if let Some(r) = rules {
        all.push(1);
        r.lists.iter().flatten().for_each(|rule| rule.hash(&mut all));
        all.extend(r.enable_at.iter().flat_map(|e| e.bytes()));
    }
    Md5::digest(&all).into()
}

/// A collision-resistant hash, unlike a guid. It is never stored.
pub type Fingerprint = [u8; 32];

pub fn fingerprint<'a>(parts: impl IntoIterator<Item = &'a str>) -> Fingerprint {
    let add =
        |hash: Sha256, part: &str| hash.chain_update(part.len().to_le_bytes()).chain_update(part);
    parts.into_iter().fold(Sha256::new(), add).finalize().into()
}

/// Formats a GUID as a UUID.
pub fn guid_text(guid: [u8; 16]) -> String {
    let hex = guid.map(|b| format!("{b:02x}")).concat();
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// Parses a GUID, with or without hyphens.
pub fn read_guid(text: &str) -> Option<[u8; 16]> {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    let valid = digits.len() == 32 && digits.bytes().all(|b| b.is_ascii_hexdigit());
    valid.then(|| u128::from_str_radix(&digits, 16).ok().map(u128::to_be_bytes)).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::FloatFormat;

    /// Hashes and forms that the original's own classes gave.
    #[test]
    fn guids_and_json_match_confluent() {
        assert_eq!(
            guid_text(guid("\"string\"", &[], None, None)),
            "095d71cf-1255-6b9d-5e33-0ad575b3df5d"
        );
        let metadata =
            r#"{"tags":{"a.b":["PII"]},"properties":{"owner":"é\"/x"},"sensitive":["s"]}"#;
        let rules = concat!(
            r#"{"domainRules":[{"name":"r","doc":"d","kind":"CONDITION","mode":"WRITE","type":"CEL","#,
            r#""expr":"true","disabled":false}]}"#
        );
        let read = |text: &str| Json::read(text).unwrap();
        let (m, r) = (Metadata::read(Some(&read(metadata))), RuleSet::read(Some(&read(rules))));
        assert_eq!(m.as_ref().unwrap().json().to_text(FloatFormat::Exact), metadata);
        assert_eq!(r.as_ref().unwrap().json().to_text(FloatFormat::Exact), rules);
        let references = [Reference { name: "n".into(), subject: "s".into(), version: 3 }];
        let found = guid("{}", &references, m.as_ref(), r.as_ref());
        assert_eq!(guid_text(found), "9a7fadf4-8beb-5b5b-ae12-bad82e1d3deb");
        assert_eq!(read_guid(&guid_text(found)), Some(found));
        assert_eq!(read_guid("+a7fadf48beb5b5bae12bad82e1d3deb"), None);
    }

    #[test]
    fn rules_that_cannot_run_are_named() {
        let check = |list: &str, rule: &str| {
            let json = Json::read(&format!(r#"{{"{list}":[{rule}]}}"#)).unwrap();
            RuleSet::read(Some(&json)).unwrap().check().err().unwrap_or_default()
        };
        let valid = r#"{"name":"a","kind":"CONDITION","mode":"WRITE","type":"CEL"}"#;
        assert_eq!(check("domainRules", valid), "");
        assert!(check("migrationRules", valid).contains("Migration rules"));
        assert!(check("domainRules", &format!("{valid},{valid}")).contains("duplicate name 'a'"));
        assert!(check("domainRules", r#"{"name":"1"}"#).contains("initial character"));
        assert!(check("domainRules", r#"{"name":"a"}"#).contains("type"));
    }
}
