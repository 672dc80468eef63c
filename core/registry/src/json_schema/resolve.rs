//! Resolves `$ref` against the base URI that `$id` establishes (RFC 3986, and section 8.2 of JSON
//! Schema Core 2020-12). Nothing is fetched: a target is in the schema or in its references.

use crate::budget::{Budget, NODE_BYTES};
use crate::json::Json;
use oxiri::IriRef;
use percent_encoding::percent_decode_str;
use std::collections::HashMap;

/// The base URI of a schema without an absolute `$id`. The path leaves room for `../` in names.
const DEFAULT_BASE: &str = "registry://schema/-/-/-/-/-/-/-/-/";

/// Keywords whose value is a schema or a list of schemas.
const APPLICATORS: [&str; 16] = [
    "additionalItems",
    "additionalProperties",
    "allOf",
    "anyOf",
    "contains",
    "contentSchema",
    "else",
    "if",
    "items",
    "not",
    "oneOf",
    "prefixItems",
    "propertyNames",
    "then",
    "unevaluatedItems",
    "unevaluatedProperties",
];
/// Keywords whose value maps names to schemas.
const MAPS: [&str; 6] =
    ["$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Draft {
    V4,
    V6,
    V7,
    /// 2019-09 and later, where other keywords count beside `$ref`.
    Modern,
}

/// The position of a [`Resource`] in its index.
pub type ResourceId = usize;

/// A schema with a base URI of its own.
pub struct Resource<'a> {
    uri: String,
    json: &'a Json,
    pub draft: Draft,
    /// The document that contains it: 0 is the schema itself, the others are its references.
    pub document: usize,
}

/// Everything that has a name in a schema and its references.
pub struct Index<'a> {
    pub resources: Vec<Resource<'a>>,
    /// The reference name and the root of each document.
    documents: Vec<(&'a str, ResourceId)>,
    by_uri: HashMap<String, ResourceId>,
    anchors: HashMap<(ResourceId, &'a str), &'a Json>,
    /// The resource that each visited subschema belongs to.
    owners: HashMap<*const Json, ResourceId>,
    budget: &'a Budget,
}

impl<'a> Index<'a> {
    pub fn new(
        root: &'a Json,
        references: &'a [(String, Json)],
        budget: &'a Budget,
    ) -> Result<Index<'a>, String> {
        let (resources, documents, by_uri, anchors, owners) = Default::default();
        let mut index = Index { resources, documents, by_uri, anchors, owners, budget };
        let documents = references.iter().map(|(name, json)| (&**name, json));
        for (document, (name, json)) in [("", root)].into_iter().chain(documents).enumerate() {
            // A reference's name is its retrieval URI, relative to the schema.
            let base = index.documents.first().map_or(DEFAULT_BASE, |d| &index.resources[d.1].uri);
            let (uri, draft) = (join(base, split(name).0), draft(json).unwrap_or(Draft::V7));
            let retrieved = index.add(Resource { uri: uri.clone(), json, draft, document })?;
            let resource = index.enter(retrieved, json)?;
            index.by_uri.insert(uri, resource);
            index.documents.push((name, resource));
        }
        Ok(index)
    }

    fn add(&mut self, resource: Resource<'a>) -> Result<ResourceId, String> {
        self.budget.allocate(NODE_BYTES + 2 * resource.uri.len())?;
        self.by_uri.entry(resource.uri.clone()).or_insert(self.resources.len());
        self.resources.push(resource);
        Ok(self.resources.len() - 1)
    }

    /// The resource that a subschema of `parent` belongs to. Indexes it on the first visit.
    pub fn enter(&mut self, parent: ResourceId, json: &'a Json) -> Result<ResourceId, String> {
        if let Some(owner) = self.owners.get(&std::ptr::from_ref(json)) {
            return Ok(*owner);
        }
        let outer = &self.resources[parent];
        let is_root = std::ptr::eq(outer.json, json);
        let draft = draft(json).unwrap_or(outer.draft);
        let id = text(json, "$id")
            .or_else(|| text(json, "id").filter(|_| is_root || draft == Draft::V4));
        let id = id.filter(|_| is_root || draft == Draft::Modern || json.get("$ref").is_none());
        let (uri, fragment) = split(id.unwrap_or_default());
        let mut owner = parent;
        if !uri.is_empty() {
            self.budget.spend(outer.uri.len() / 8)?;
            let uri = join(&outer.uri, uri);
            if uri != outer.uri {
                owner = self.add(Resource { uri, json, draft, document: outer.document })?;
            }
        }
        self.owners.insert(json, owner);
        for anchor in [Some(fragment), text(json, "$anchor"), text(json, "$dynamicAnchor")]
            .into_iter()
            .flatten()
        {
            self.anchors.entry((owner, anchor)).or_insert(json);
        }
        for (keyword, value) in json.members() {
            let children: Vec<&Json> = match value {
                Json::Object(members) if MAPS.contains(&&**keyword) => {
                    members.iter().map(|(_, v)| v).collect()
                }
                _ if !APPLICATORS.contains(&&**keyword) => continue,
                Json::List(items) => items.iter().collect(),
                schema => vec![schema],
            };
            children.into_iter().try_for_each(|child| self.enter(owner, child).map(drop))?;
        }
        Ok(owner)
    }

    /// The target of a reference, and the resource that it was found in.
    pub fn resolve(
        &self,
        from: ResourceId,
        reference: &str,
    ) -> Result<(ResourceId, &'a Json), String> {
        let (relative, fragment) = split(reference);
        let base = &self.resources[from];
        self.budget.spend(base.uri.len() / 8 + self.documents.len())?;
        let uri = join(&base.uri, relative);
        let standard = if uri == base.uri { Some(from) } else { self.by_uri.get(&uri).copied() };

        // Stored schemas also ignore nested `$id`s, and name documents literally.
        let home = self.documents[base.document].1;
        let literal = self.documents.iter().find(|(name, root)| {
            let id = || {
                ["$id", "id"].iter().any(|k| {
                    self.member(self.resources[*root].json, k).and_then(Json::as_str)
                        == Some(relative)
                })
            };
            *name == relative
                || *name == relative.trim_start_matches("./")
                || standard.is_none() && id()
        });

        let fallback = if relative.is_empty() {
            Some(home)
        } else {
            self.budget.spend(self.resources[home].uri.len() / 8)?;
            literal
                .map(|d| d.1)
                .or_else(|| self.by_uri.get(&join(&self.resources[home].uri, relative)).copied())
        };

        if standard.or(fallback).is_none() {
            return Err(format!(
                "$ref \"{reference}\" is in none of the schema's references, and nothing is \
                 fetched from elsewhere"
            ));
        }
        let found =
            standard.into_iter().chain(fallback).find_map(|r| Some((r, self.find(r, fragment)?)));
        found.ok_or_else(|| format!("the target of $ref \"{reference}\" does not exist"))
    }

    /// Follows a JSON pointer or an anchor. `$defs` also finds what is under `definitions`.
    fn find(&self, resource: ResourceId, fragment: &str) -> Option<&'a Json> {
        let root = self.resources[resource].json;
        if !fragment.is_empty() && !fragment.starts_with('/') {
            return self
                .anchors
                .get(&(resource, fragment))
                .copied()
                .or_else(|| self.search(root, fragment));
        }
        fragment.split('/').skip(1).try_fold(root, |at, token| {
            let token =
                percent_decode_str(token).decode_utf8().ok()?.replace("~1", "/").replace("~0", "~");
            match at {
                Json::List(items) => items.get(token.parse::<usize>().ok()?),
                _ => self
                    .member(at, &token)
                    .or_else(|| at.get("definitions").filter(|_| token == "$defs")),
            }
        })
    }

    /// Finds an anchor outside the standard keywords, such as under OpenAPI's `components`.
    fn search(&self, json: &'a Json, anchor: &str) -> Option<&'a Json> {
        let name = |keyword| self.member(json, keyword)?.as_str();
        if name("$anchor") == Some(anchor) || name("$id").map(split) == Some(("", anchor)) {
            return Some(json);
        }
        let mut children = json.items().iter().chain(json.members().iter().map(|(_, v)| v));
        children.find_map(|child| self.search(child, anchor))
    }

    fn member(&self, json: &'a Json, name: &str) -> Option<&'a Json> {
        self.budget.spend(1 + json.members().len() / 32).ok()?;
        json.get(name)
    }
}

fn text<'a>(json: &'a Json, name: &str) -> Option<&'a str> {
    json.get(name)?.as_str()
}

fn draft(json: &Json) -> Option<Draft> {
    let uri = text(json, "$schema")?;
    let drafts = [("draft-04", Draft::V4), ("draft-06", Draft::V6), ("/draft/20", Draft::Modern)];
    Some(drafts.iter().find(|(part, _)| uri.contains(part)).map_or(Draft::V7, |d| d.1))
}

/// Splits off the fragment.
fn split(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

/// A name that is not a URI reference stands for itself.
fn join(base: &str, relative: &str) -> String {
    if relative.is_empty() {
        return base.to_owned();
    }
    let resolved = || IriRef::parse(base)?.resolve(&IriRef::parse(relative.replace(' ', "%20"))?);
    resolved().map_or_else(|_| relative.to_owned(), IriRef::into_inner)
}
