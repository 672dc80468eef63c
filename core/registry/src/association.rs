//! Associations, which bind a subject to a topic's keys or values regardless of the topic's name.
//! Current clients look them up before they serialize their first record for a topic.

use crate::association_record::{Association, AssociationKey, STRONG, WEAK};
use crate::error::{
    RegistryResult, association_conflict, association_not_found, bad_request, invalid_association,
};
use crate::json::{Json, ObjectBuilder};
use crate::lookup::requested_version;
use crate::model::{guid_text, text_of};
use crate::mutation::{Decision, RegisterOptions};
use crate::query::Query;
use crate::record::{Key, Record};
use crate::response::RestResponse;
use crate::session::Session;
use crate::subject;
use md5::{Digest, Md5};

const TOPIC: &str = "topic";
/// Matches every namespace or name in a query.
const WILDCARD: &str = "-";
/// The maximum number of associations in a response.
const LISTED_MAX: usize = 1_000;

impl Association {
    fn record(&self) -> Record {
        Key::Association(self.key.clone()).with(self.to_json(Some("default")))
    }
}

/// One requested association.
struct AssociationRequest {
    association: Association,
    lifecycle: Option<bool>,
    schema: Option<Json>,
    normalize: bool,
}

fn parse_request(request: &Json, info: &Json, id: &str) -> RegistryResult<AssociationRequest> {
    let text = |json: &Json, name| text_of(json, name).filter(|t| !t.is_empty());
    let need = |name| {
        text(request, name)
            .ok_or_else(|| invalid_association(format!("'{name}' cannot be null or empty")))
    };

    let association_type = text(info, "associationType").unwrap_or_else(|| "value".to_owned());
    if !["key", "value"].contains(&&*association_type) {
        return Err(invalid_association("'associationType' must be either 'key' or 'value'"));
    }
    let resource_type = text(request, "resourceType").unwrap_or_else(|| TOPIC.to_owned());
    if resource_type != TOPIC {
        return Err(invalid_association(format!("'resourceType' must be '{TOPIC}'")));
    }

    let lifecycle = match text(info, "lifecycle").as_deref() {
        None => None,
        Some(STRONG) => Some(true),
        Some(WEAK) => Some(false),
        Some(_) => return Err(invalid_association("'lifecycle' must be STRONG or WEAK")),
    };
    let frozen = info.get("frozen").and_then(Json::as_bool).unwrap_or_default();
    if frozen && lifecycle != Some(true) {
        return Err(invalid_association("'frozen' requires the lifecycle STRONG"));
    }

    let (name, namespace) = (need("resourceName")?, need("resourceNamespace")?);
    let own = || format!(":.{namespace}:{name}-{association_type}");
    let subject = subject::normalize(&text(info, "subject").unwrap_or_else(own));
    if !subject::is_valid(&subject, false) {
        return Err(crate::error::invalid_subject(&subject));
    }

    let key = AssociationKey { name, namespace, resource_type, association_type, subject };
    let guid = guid_text(Md5::digest(format!("{id}\n{}", key.text())).into());
    Ok(AssociationRequest {
        association: Association {
            key,
            resource_id: id.to_owned(),
            guid,
            strong: lifecycle == Some(true),
            frozen,
        },
        lifecycle,
        schema: info.get("schema").filter(|s| !s.is_null()).cloned(),
        normalize: info.get("normalize").and_then(Json::as_bool).unwrap_or_default(),
    })
}

impl Session<'_> {
    /// Lists the associations that match both `of` and the query parameters.
    pub fn list_associations(&self, query: &Query, of: impl Fn(&Association) -> bool) -> Json {
        let parts: Vec<&str> = query.all("associationType").collect();
        let resource = query.get("resourceType").filter(|r| !r.is_empty()).unwrap_or(TOPIC);
        let lifecycle = query.get("lifecycle").filter(|l| !l.is_empty());
        let all = self.associations().filter(|a| {
            of(a)
                && a.key.resource_type == resource
                && (parts.is_empty() || parts.contains(&&*a.key.association_type))
                && lifecycle.is_none_or(|l| l.eq_ignore_ascii_case(a.lifecycle()))
        });
        Json::List(query.page(all, LISTED_MAX).into_iter().map(|a| a.to_json(None)).collect())
    }
    pub fn list_associations_by_name(&self, query: &Query, namespace: &str, name: &str) -> Json {
        self.list_associations(query, |a| {
            (name == WILDCARD || a.key.name == name)
                && (namespace == WILDCARD || a.key.namespace == namespace)
        })
    }

    /// Creates the requested associations atomically. `id` is the resource id in the path of a PUT,
    /// which may also update existing associations.
    pub fn associate(
        &self,
        request: &Json,
        id: Option<&str>,
        dry_run: bool,
    ) -> RegistryResult<Decision> {
        let given = text_of(request, "resourceId").filter(|i| !i.is_empty());
        if let (Some(path), Some(body)) = (id, &given)
            && path != body
        {
            return Err(invalid_association("'resourceId' differs between the path and the body"));
        }
        let resource = id.map(str::to_owned).or(given);
        if resource.is_none() && !dry_run {
            return Err(invalid_association("'resourceId' cannot be null or empty"));
        }
        let resource = resource.unwrap_or_default();

        let infos = request.get("associations").map_or(&[][..], Json::items);
        if infos.is_empty() {
            return Err(invalid_association("'associations' cannot be null or empty"));
        }
        // There are two association types, so a third entry is rejected below as a duplicate.
        let all = infos
            .iter()
            .take(3)
            .map(|i| parse_request(request, i, &resource))
            .collect::<RegistryResult<Vec<_>>>()?;

        // Each entry sees the effects of the previous ones, because a schema among them takes an
        // id.
        let mut after = self.state.clone();
        let (mut records, mut responses) = (Vec::new(), Vec::new());
        for (i, one) in all.iter().enumerate() {
            let part = &one.association.key.association_type;
            if all[..i].iter().any(|o| o.association.key.association_type == *part) {
                return Err(invalid_association(format!(
                    "'associations' has two entries of type '{part}'"
                )));
            }

            let mut new = Session { state: &after, ..*self }.plan_association(one, id.is_some())?;
            if let Some(created) = new.1.take() {
                responses.push(created);
            }
            for r in &new.0 {
                let value = r.value.as_deref().map(str::as_bytes);
                after.replay(r.key.as_bytes(), value, 0).map_err(bad_request)?;
            }
            records.append(&mut new.0);
        }

        let first = &all[0].association;
        let answer = ObjectBuilder::default()
            .text("resourceName", &*first.key.name)
            .text("resourceNamespace", &*first.key.namespace)
            .text("resourceId", Some(&*resource).filter(|r| !r.is_empty()))
            .text("resourceType", &*first.key.resource_type)
            .add("associations", (!dry_run).then_some(Json::List(responses)))
            .build();
        let records = if dry_run { Vec::new() } else { records };
        Ok(Decision { records, response: RestResponse::ok(&answer) })
    }

    /// Returns the records to write for one association, and its entry in the response.
    fn plan_association(
        &self,
        request: &AssociationRequest,
        update: bool,
    ) -> RegistryResult<(Vec<Record>, Option<Json>)> {
        let Association { key, resource_id, .. } = &request.association;
        let subject = &key.subject;
        let existing = self.associations().find(|a| {
            a.resource_id == *resource_id && a.key.association_type == key.association_type
        });
        let mut created = request.association.clone();
        if let Some(old) = existing {
            let strong = request.lifecycle.unwrap_or(old.strong);
            let same = old.key.subject == *subject && old.frozen == created.frozen;
            if !same || (!update && strong != old.strong) {
                return Err(association_conflict(
                    40903,
                    format!(
                        "An association of type '{}' already exists for resource '{resource_id}'",
                        key.association_type
                    ),
                ));
            }
            if old.frozen && (strong != old.strong || request.schema.is_some()) {
                return Err(frozen_error(old));
            }
            created = Association { strong, ..old.clone() };
        }

        let others = self
            .associations()
            .filter(|a| a.key.subject == *subject && a.resource_id != *resource_id);
        for other in others {
            if other.strong {
                let why = format!("A strong association already exists for subject '{subject}'");
                return Err(association_conflict(40905, why));
            }
            if created.strong {
                let why = format!("An association already exists for subject '{subject}'");
                return Err(association_conflict(40904, why));
            }
        }

        let mut records = Vec::new();
        if let Some(schema) = &request.schema {
            let options = RegisterOptions { normalize: request.normalize, force: false };
            let text = |s: &crate::state::StoredVersion| Ok(s.schema.clone());
            records = self.register(requested_version(subject, schema)?, options, text)?.records;
        } else if self.version(subject, -1, false).is_none() {
            let why = format!("No active (non-deleted) version exists for subject '{subject}'");
            return Err(association_conflict(40907, why));
        }
        if existing != Some(&created) {
            records.push(created.record());
        }

        let response = ObjectBuilder::default()
            .text("subject", &**subject)
            .text("associationType", &*key.association_type)
            .text("lifecycle", created.lifecycle())
            .add("frozen", Json::Bool(created.frozen))
            .add("schema", request.schema.clone())
            .build();
        Ok((records, Some(response)))
    }

    /// Deletes a resource's associations. `cascadeLifecycle` also deletes strongly associated
    /// subjects.
    pub fn dissociate(&self, query: &Query, id: &str) -> RegistryResult<Decision> {
        let parts: Vec<&str> = query.all("associationType").collect();
        let removed: Vec<&Association> = self
            .associations()
            .filter(|a| {
                a.resource_id == id
                    && (parts.is_empty() || parts.contains(&&*a.key.association_type))
            })
            .collect();
        if removed.is_empty() {
            return Err(association_not_found(id));
        }
        let cascade = query.is("cascadeLifecycle");
        let mut records = Vec::new();
        for a in removed {
            if a.frozen && !cascade {
                return Err(frozen_error(a));
            }
            records.push(Key::Association(a.key.clone()).tombstone());
            if cascade && a.strong && self.version(&a.key.subject, -1, false).is_some() {
                records.extend(self.delete_subject(&a.key.subject, false)?.records);
            }
        }
        let records = if query.is("dryRun") { Vec::new() } else { records };
        Ok(Decision { records, response: RestResponse::empty() })
    }
}

fn frozen_error(a: &Association) -> crate::error::RegistryError {
    let AssociationKey { association_type, subject, .. } = &a.key;
    association_conflict(
        40908,
        format!("The association of type '{association_type}' is frozen for subject '{subject}'"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Request, State};

    fn ask(state: &mut State, method: &str, target: &str, body: &str) -> (u16, String) {
        let decision = state.decide(Request { method, target, body: body.as_bytes() }, "c");
        for r in &decision.records {
            let value = r.value.as_deref().map(str::as_bytes);
            state.replay(r.key.as_bytes(), value, 0).expect("a record of its own");
        }
        (decision.response.status, decision.response.body)
    }
    fn body(id: &str, associations: &str) -> String {
        format!(
            r#"{{"resourceName":"orders","resourceNamespace":"lkc-1","resourceId":"{id}","associations":[{associations}]}}"#
        )
    }

    #[test]
    fn associations_are_created_and_deleted() {
        let s = &mut State::default();
        let weak = r#"{"subject":"shop.Order","associationType":"value","lifecycle":"WEAK"}"#;
        let (status, responses) = ask(s, "POST", "/associations", &body("t1", weak));
        assert!(status == 409 && responses.contains("40907"), "{responses}");
        let schema = r#"{"schema":"\"string\""}"#;
        ask(s, "POST", "/subjects/shop.Order/versions", schema);
        let (status, responses) = ask(s, "POST", "/associations", &body("t1", weak));
        assert!(status == 200 && responses.contains(r#""lifecycle":"WEAK""#), "{responses}");
        let by_name = "/associations/resources/-/orders?resourceType=topic&associationType=value";
        let (_, found) = ask(s, "GET", by_name, "");
        assert!(
            found.contains(r#""subject":"shop.Order""#) && !found.contains("tenant"),
            "{found}"
        );
        for none in [
            "/associations/resources/-/orders?associationType=key",
            "/associations/resources/lkc-2/orders",
            "/associations/subjects/other",
            "/associations/resources/t2",
        ] {
            assert_eq!(ask(s, "GET", none, ""), (200, "[]".to_owned()), "{none}");
        }
        // Another topic may share it, and own it only when it is alone.
        let strong = weak.replace("WEAK", "STRONG");
        assert!(ask(s, "POST", "/associations", &body("t2", &strong)).1.contains("40904"));
        assert!(ask(s, "POST", "/associations", &body("t1", &strong)).1.contains("40903"));
        let path = "/associations/resources/t1";
        assert_eq!(ask(s, "PUT", path, &body("t1", &strong)).0, 200);
        assert!(ask(s, "POST", "/associations", &body("t2", weak)).1.contains("40905"));
        assert_eq!(
            ask(s, "DELETE", &format!("{path}?cascadeLifecycle=true&dryRun=true"), "").0,
            204
        );
        assert_eq!(ask(s, "DELETE", &format!("{path}?cascadeLifecycle=true"), "").0, 204);
        assert_eq!(ask(s, "GET", "/subjects", ""), (200, "[]".to_owned()));
        assert!(ask(s, "DELETE", path, "").1.contains("40410"));
    }

    #[test]
    fn an_association_can_register_a_schema() {
        let s = &mut State::default();
        let part = |part: &str, schema: &str| {
            format!(
                r#"{{"associationType":"{part}","lifecycle":"STRONG","frozen":true,"schema":{{"schema":"\"{schema}\""}}}}"#
            )
        };
        let both = format!("{},{}", part("key", "long"), part("value", "string"));
        assert_eq!(ask(s, "POST", "/associations?dryRun=true", &body("t", &both)).0, 200);
        assert_eq!(ask(s, "GET", "/subjects", "").1, "[]");
        assert_eq!(ask(s, "POST", "/associations", &body("t", &both)).0, 200);
        let (_, subjects) = ask(s, "GET", "/subjects", "");
        assert_eq!(subjects, r#"[":.lkc-1:orders-key",":.lkc-1:orders-value"]"#);
        for (subject, id) in [("key", 1), ("value", 2)] {
            let (_, v) =
                ask(s, "GET", &format!("/subjects/:.lkc-1:orders-{subject}/versions/1"), "");
            assert!(v.contains(&format!("\"id\":{id}")), "{v}");
        }
        assert!(ask(s, "DELETE", "/associations/resources/t", "").1.contains("40908"));
    }

    #[test]
    fn invalid_requests_name_the_field() {
        let s = &mut State::default();
        for (associations, says) in [
            ("", "associations"),
            (r#"{"associationType":"header"}"#, "associationType"),
            (r#"{"lifecycle":"LONG"}"#, "lifecycle"),
            (r#"{"lifecycle":"WEAK","frozen":true}"#, "frozen"),
        ] {
            let (status, responses) = ask(s, "POST", "/associations", &body("t", associations));
            assert!(
                status == 422 && responses.contains("42212") && responses.contains(says),
                "{responses}"
            );
        }
        assert!(ask(s, "POST", "/associations", &body("", "{}")).1.contains("resourceId"));
        assert!(ask(s, "PUT", "/associations/resources/x", &body("t", "{}")).1.contains("path"));
    }

    #[test]
    fn association_records_match_confluent() {
        let a = Association {
            key: AssociationKey {
                name: "orders".into(),
                namespace: "lkc-1".into(),
                resource_type: TOPIC.into(),
                association_type: "value".into(),
                subject: "s".into(),
            },
            resource_id: "t1".into(),
            guid: "g".into(),
            strong: true,
            frozen: false,
        };
        let r = a.record();
        assert_eq!(
            r.key,
            r#"{"keytype":"ASSOC","tenant":"default","resourceName":"orders","resourceNamespace":"lkc-1","resourceType":"topic","associationType":"value","subject":"s","magic":0}"#
        );
        assert_eq!(Key::read(r.key.as_bytes()), Ok(Key::Association(a.key.clone())));
        let value = Json::read(r.value.as_deref().expect("a value")).expect("JSON");
        assert_eq!(Association::read(&value), a);
    }
}
