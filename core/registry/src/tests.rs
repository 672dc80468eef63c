//! REST API tests without a broker. Each request's records are replayed before the next request.

mod formats;
mod ids;
mod limits;
mod rest;

use crate::json::{FloatFormat, Json};
use crate::{Record, Request, State};
use serde_json::{Value, json};

/// A registry whose topic is a list.
#[derive(Default)]
struct Registry {
    state: State,
    topic: Vec<Record>,
}

impl Registry {
    fn ask(&mut self, method: &str, target: &str, body: &str) -> (u16, String) {
        let decision =
            self.state.decide(Request { method, target, body: body.as_bytes() }, "cluster");
        for record in decision.records {
            take(&mut self.state, &record);
            self.topic.push(record);
        }
        (decision.response.status, decision.response.body)
    }
    fn get(&mut self, target: &str) -> String {
        self.ask("GET", target, "").1
    }
    /// The member of an answer, as text.
    fn of(&mut self, target: &str, member: &str) -> String {
        let answer = self.get(target);
        let json = Json::read(&answer).unwrap_or_else(|e| panic!("{target}: {answer}: {e}"));
        json.get(member).unwrap_or_else(|| panic!("{target}: {answer}")).to_text(FloatFormat::Exact)
    }
    fn register(&mut self, subject: &str, schema: &str) -> (u16, String) {
        self.ask("POST", &format!("/subjects/{subject}/versions"), &body(schema, ""))
    }
    fn id(&mut self, subject: &str, schema: &str) -> String {
        let (status, answer) = self.register(subject, schema);
        assert_eq!(status, 200, "{answer}");
        Json::read(&answer).unwrap().get("id").unwrap().to_text(FloatFormat::Exact)
    }
    /// Registers a schema with further members of the request, such as [`JSON`].
    fn post(&mut self, subject: &str, schema: impl ToString, more: &str) -> (u16, String) {
        self.ask("POST", &format!("/subjects/{subject}/versions"), &body(&schema.to_string(), more))
    }
    /// Appends a version as another registry wrote it, with other key bytes than ours.
    fn migrate(
        &mut self,
        subject: &str,
        id: i32,
        kind: &str,
        schema: impl ToString,
    ) -> Result<(), String> {
        let key = json!({"subject": subject, "version": 1, "magic": 0, "keytype": "SCHEMA"});
        let value =
            json!({"version": 1, "id": id, "schemaType": kind, "schema": schema.to_string()});
        self.append(&key, Some(&value))
    }
    fn append(&mut self, key: &Value, value: Option<&Value>) -> Result<(), String> {
        let (key, value) = (key.to_string(), value.map(Value::to_string));
        self.topic.push(Record { key: key.clone(), value: value.clone() });
        self.state.replay(key.as_bytes(), value.as_deref().map(str::as_bytes), 0)
    }
    /// The state after replaying the topic from its start, both whole and compacted.
    fn again(&self) -> [Registry; 2] {
        let newest = |i: usize| self.topic[i + 1..].iter().all(|r| r.key != self.topic[i].key);
        let compacted = (0..self.topic.len())
            .filter(|i| newest(*i) && self.topic[*i].value.is_some())
            .map(|i| self.topic[i].clone());
        [self.topic.clone(), compacted.collect()].map(|topic| {
            let mut state = State::default();
            topic.iter().for_each(|r| take(&mut state, r));
            Registry { state, topic }
        })
    }
}

#[track_caller]
fn accepted((status, answer): (u16, String)) {
    assert_eq!(status, 200, "{answer:.600}");
}
#[track_caller]
fn rejected((status, answer): (u16, String), expected: u16, part: &str) {
    assert!(status == expected && answer.contains(part), "{status} {answer:.600}");
}
/// The member `references` of a request, from names, subjects and versions.
fn references(all: &[(&str, &str, i32)]) -> String {
    let all: Value =
        all.iter().map(|(n, s, v)| json!({"name": n, "subject": s, "version": v})).collect();
    format!(r#","references":{all}"#)
}

fn take(state: &mut State, record: &Record) {
    let value = record.value.as_ref().map(String::as_bytes);
    state.replay(record.key.as_bytes(), value, 1_700_000_000_000).unwrap();
}

/// A request's body with a schema and further members.
fn body(schema: &str, more: &str) -> String {
    format!("{{\"schema\":{}{more}}}", Json::text(schema).to_text(FloatFormat::Exact))
}
fn record(name: &str, fields: &str) -> String {
    format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#)
}

const INT: &str = r#"{"name":"a","type":"int"}"#;
const WITH_DEFAULT: &str = r#"{"name":"b","type":"int","default":0}"#;
const WITHOUT: &str = r#"{"name":"c","type":"int"}"#;

#[test]
fn a_schema_has_one_id_and_a_version_in_each_subject() {
    let mut r = Registry::default();
    let first = record("R", INT);
    assert_eq!(r.id("a", &first), "1");
    assert_eq!(r.id("a", &first), "1", "again is no change");
    assert_eq!(r.topic.len(), 1);
    assert_eq!(r.id("b", &format!(" {first} ")), "1", "spaces do not matter");
    assert_eq!(r.id("a", &record("R", &format!("{INT},{WITH_DEFAULT}"))), "2");
    assert_eq!(r.get("/subjects"), r#"["a","b"]"#);
    assert_eq!(r.get("/subjects/a/versions"), "[1,2]");
    assert_eq!(r.of("/subjects/a/versions/latest", "version"), "2");
    assert_eq!(r.of("/subjects/a/versions/1", "id"), "1");
    assert_eq!(r.get("/subjects/a/versions/1/schema"), first);
    assert_eq!(r.of("/schemas/ids/1", "schema"), Json::text(&*first).to_text(FloatFormat::Exact));
    assert_eq!(r.get("/schemas/ids/1/schema"), first);
    assert_eq!(r.get("/schemas/ids/1/subjects"), r#"["a","b"]"#);
    assert_eq!(
        r.get("/schemas/ids/1/versions"),
        r#"[{"subject":"a","version":1},{"subject":"b","version":1}]"#
    );
    let guid = r.of("/subjects/a/versions/1", "guid").trim_matches('"').to_owned();
    assert_eq!(r.of(&format!("/schemas/guids/{guid}"), "guid"), format!("\"{guid}\""));
    assert_eq!(r.get(&format!("/schemas/guids/{guid}/ids")), r#"[{"context":".","id":1}]"#);
    let (status, found) = r.ask("POST", "/subjects/b", &body(&first, ""));
    assert!(
        status == 200 && found.starts_with(r#"{"subject":"b","version":1,"id":1,"guid":""#),
        "{found}"
    );
    for mut r in r.again() {
        assert_eq!(r.get("/subjects/a/versions"), "[1,2]");
        assert_eq!(r.id("c", &record("S", INT)), "3");
    }
}

#[test]
fn error_codes_match_confluent() {
    let mut r = Registry::default();
    r.id("a", &record("R", INT));
    let bad = record("R", r#"{"name":"a","type":"nothing"}"#);
    for (method, target, sent, status, code) in [
        ("GET", "/subjects/x/versions", "", 404, 40401),
        ("GET", "/subjects/x/versions/1", "", 404, 40401),
        ("GET", "/subjects/a/versions/9", "", 404, 40402),
        ("GET", "/subjects/a/versions/0", "", 422, 42202),
        ("GET", "/subjects/a/versions/newest", "", 422, 42202),
        ("GET", "/schemas/ids/9", "", 404, 40403),
        ("POST", "/subjects/a", &body(&record("S", INT), ""), 404, 40403),
        ("POST", "/subjects/x", &body(&record("S", INT), ""), 404, 40401),
        ("POST", "/subjects/a/versions", &body(&record("R", WITHOUT), ""), 409, 40901),
        ("POST", "/subjects/a/versions", &body(&bad, ""), 422, 42201),
        ("POST", "/subjects/a/versions", &body("x", r#","schemaType":"XML""#), 422, 42201),
        ("POST", "/subjects/a/versions", "{}", 200, 0),
        ("POST", "/subjects/b/versions", "{}", 422, 42201),
        ("POST", "/subjects/a/versions", "{", 400, 400),
        ("POST", "/subjects/__GLOBAL/versions", &body("\"int\"", ""), 422, 42208),
        ("PUT", "/config", r#"{"compatibility":"SOME"}"#, 422, 42203),
        ("PUT", "/mode", r#"{"mode":"SOME"}"#, 422, 42204),
        ("GET", "/config/a", "", 404, 40408),
        ("GET", "/mode/a", "", 404, 40409),
        ("DELETE", "/subjects/a?permanent=true", "", 404, 40405),
        ("DELETE", "/subjects/a/versions/1?permanent=true", "", 404, 40407),
        ("DELETE", "/subjects/x", "", 404, 40401),
        ("GET", "/nothing", "", 404, 404),
        ("PUT", "/subjects/a", "", 405, 405),
    ] {
        let (got, answer) = r.ask(method, target, sent);
        let code_found = Json::read(&answer)
            .ok()
            .and_then(|j| j.get("error_code").and_then(Json::as_int))
            .unwrap_or(0);
        assert_eq!((got, code_found), (status, code), "{method} {target}: {answer}");
    }
}

/// Registers the second schema after the first, under each level.
fn fits(kind: &str, old: &[&str], new: &str) -> Vec<&'static str> {
    let levels = crate::compat::LEVELS.iter().filter(|level| {
        let mut r = Registry::default();
        let more = format!(r#","schemaType":"{kind}""#);
        r.ask("PUT", "/config", r#"{"compatibility":"NONE"}"#);
        for schema in old {
            let (status, answer) = r.ask("POST", "/subjects/s/versions", &body(schema, &more));
            assert_eq!(status, 200, "{answer}");
        }
        r.ask("PUT", "/config/s", &format!(r#"{{"compatibility":"{}"}}"#, level.name));
        let (_, output) =
            r.ask("POST", "/compatibility/subjects/s/versions?verbose=true", &body(new, &more));
        let (status, answer) = r.ask("POST", "/subjects/s/versions", &body(new, &more));
        assert!([200, 409].contains(&status), "{answer}");
        assert_eq!(output.contains("\"is_compatible\":true"), status == 200, "{output}");
        status == 200
    });
    levels.map(|l| l.name).collect()
}

const ALL: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];
const BACKWARD: [&str; 3] = ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE"];
const FORWARD: [&str; 3] = ["NONE", "FORWARD", "FORWARD_TRANSITIVE"];

#[test]
fn avro_changes_by_level() {
    let one = record("R", INT);
    let with_default = record("R", &format!("{INT},{WITH_DEFAULT}"));
    let without = record("R", &format!("{INT},{WITHOUT}"));
    assert_eq!(fits("AVRO", &[&one], &with_default), ALL);
    assert_eq!(fits("AVRO", &[&with_default], &one), ALL);
    assert_eq!(fits("AVRO", &[&one], &without), FORWARD);
    assert_eq!(fits("AVRO", &[&without], &one), BACKWARD);
    assert_eq!(fits("AVRO", &[&one], &record("R", r#"{"name":"a","type":"long"}"#)), BACKWARD);
    assert_eq!(fits("AVRO", &[&one], &record("R", r#"{"name":"a","type":"string"}"#)), ["NONE"]);
    // The one before the last is looked at by the transitive levels alone.
    let string = record("R", r#"{"name":"a","type":"string"}"#);
    assert_eq!(
        fits("AVRO", &[&string, &one], &with_default),
        ["NONE", "BACKWARD", "FORWARD", "FULL"]
    );
}

#[test]
fn json_changes_by_level() {
    let of = |a: &str| format!(r#"{{"type":"object","properties":{{"a":{{"type":"{a}"}}}}}}"#);
    let (integer, number, string) = (&*of("integer"), &*of("number"), &*of("string"));
    assert_eq!(fits("JSON", &[integer], &integer.replace('{', "{ ")), ALL);
    assert_eq!(fits("JSON", &[integer], number), BACKWARD);
    assert_eq!(fits("JSON", &[number], integer), FORWARD);
    assert_eq!(fits("JSON", &[integer], string), ["NONE"]);
    assert_eq!(fits("JSON", &[string, integer], number), ["NONE", "BACKWARD"]);
    assert_eq!(fits("JSON", &[string, number], integer), ["NONE", "FORWARD"]);
}

#[test]
fn protobuf_changes_by_level() {
    let of = |fields: &str| format!("syntax = \"proto3\"; message R {{ {fields} }}");
    let (number, string) = (&*of("int32 a = 1;"), &*of("string a = 1;"));
    let (wide, more) = (&*of("int64 a = 1;"), &*of("int32 a = 1; string b = 2;"));
    let another = &*format!("{number} message S {{}}");
    assert_eq!(fits("PROTOBUF", &[number], wide), ALL);
    assert_eq!(fits("PROTOBUF", &[number], more), ALL);
    assert_eq!(fits("PROTOBUF", &[number], string), ["NONE"]);
    assert_eq!(fits("PROTOBUF", &[number], another), BACKWARD);
    assert_eq!(fits("PROTOBUF", &[another], number), FORWARD);
    assert_eq!(fits("PROTOBUF", &[string, number], more), ["NONE", "BACKWARD", "FORWARD", "FULL"]);
}

/// Confluent's Python client assumes that the response has the text that it sent.
#[test]
fn registering_a_descriptor_returns_no_text() {
    let mut r = Registry::default();
    let text = "syntax = \"proto3\";\n\nmessage R {\n  int32 a = 1;\n}\n";
    let kind = r#","schemaType":"PROTOBUF""#;
    let (status, answer) = r.ask("POST", "/subjects/a/versions", &body(text, kind));
    assert!(status == 200 && answer.contains("message R"), "{answer}");
    let sent = r.of("/schemas/ids/1?format=serialized", "schema");
    let (status, answer) =
        r.ask("POST", "/subjects/b/versions", &body(sent.trim_matches('"'), kind));
    assert!(status == 200 && answer.starts_with("{\"id\":1,"), "{answer}");
    assert!(!answer.contains("\"schema\""), "{answer}");
    assert_eq!(r.get("/schemas/ids/1/schema"), text);
}

/// Such a file is what remains of one that has moved.
#[test]
fn a_descriptor_may_only_pass_on_another_file() {
    let mut r = Registry::default();
    let kind = r#","schemaType":"PROTOBUF""#;
    r.ask("POST", "/subjects/new/versions", &body("syntax = \"proto3\"; message R {}", kind));
    let refers = format!(r#"{kind},"references":[{{"name":"n","subject":"new","version":1}}]"#);
    // dependency: "n", public_dependency: 0
    let (status, answer) = r.ask("POST", "/subjects/old/versions", &body("GgFuUAA=", &refers));
    assert_eq!(status, 200, "{answer}");
    assert!(r.get("/schemas/ids/2/schema").contains("import public \"n\";"));
    // name: "n"
    let (status, answer) = r.ask("POST", "/subjects/none/versions", &body("CgFu", kind));
    assert!(status == 422 && answer.contains("declares nothing"), "{answer}");
}

#[test]
fn errors_describe_the_incompatibility() {
    let mut r = Registry::default();
    r.id("a", &record("R", INT));
    let (_, answer) = r.register("a", &record("R", &format!("{INT},{WITHOUT}")));
    for part in [
        "subject \\\"a\\\"",
        "The field 'c' at path '/fields/1' in the new schema has no default value",
        "oldSchemaVersion: 1",
    ] {
        assert!(answer.contains(part), "{answer}");
    }
}

#[test]
fn deletion_is_soft_first() {
    let mut r = Registry::default();
    let (one, two) = (record("R", INT), record("R", &format!("{INT},{WITH_DEFAULT}")));
    r.id("a", &one);
    r.id("a", &two);
    assert_eq!(r.ask("DELETE", "/subjects/a/versions/1", "").1, "1");
    assert_eq!(r.ask("DELETE", "/subjects/a/versions/1", "").0, 404);
    assert_eq!(r.get("/subjects/a/versions"), "[2]");
    assert_eq!(r.get("/subjects/a/versions?deleted=true"), "[1,2]");
    assert_eq!(r.get("/subjects/a/versions?deletedOnly=true"), "[1]");
    assert_eq!(r.get("/subjects/a/versions?deletedAsNegative=true"), "[-1,2]");
    assert_eq!(
        r.of("/schemas/ids/1", "schemaType"),
        "\"AVRO\"",
        "data that has the id can still be read"
    );
    assert_eq!(r.id("a", &one), "1", "the id comes back with a new version");
    assert_eq!(r.get("/subjects/a/versions?deleted=true"), "[2,3]");
    assert_eq!(r.ask("DELETE", "/subjects/a", "").1, "[2,3]");
    assert_eq!(r.get("/subjects"), "[]");
    assert_eq!(r.get("/subjects?deleted=true"), r#"["a"]"#);
    assert_eq!(r.ask("DELETE", "/subjects/a", "").0, 404);
    for mut r in r.again() {
        assert_eq!(r.ask("DELETE", "/subjects/a?permanent=true", "").1, "[2,3]");
        assert_eq!(r.get("/subjects?deleted=true"), "[]");
        assert_eq!(r.ask("GET", "/schemas/ids/1", "").0, 404);
        assert_eq!(r.id("a", &record("New", INT)), "3", "an id is given once");
    }
}

#[test]
fn references_are_resolved_and_protect_their_targets() {
    let mut r = Registry::default();
    r.id("inner", &record("n.Inner", INT));
    let outer = record("Outer", r#"{"name":"i","type":"n.Inner"}"#);
    let refer = r#","references":[{"name":"n.Inner","subject":"inner","version":1}]"#;
    assert_eq!(r.register("outer", &outer).0, 422);
    let (status, answer) = r.ask("POST", "/subjects/outer/versions", &body(&outer, refer));
    assert_eq!(status, 200, "{answer}");
    assert_eq!(r.get("/subjects/outer/versions/1/schema"), outer);
    assert!(r.get("/subjects/outer/versions/1/schema?format=resolved").contains(r#""name":"a""#));
    assert_eq!(r.get("/subjects/inner/versions/1/referencedby"), "[2]");
    assert_eq!(r.ask("DELETE", "/subjects/inner", "").0, 422);
    let full = record("Outer", &format!(r#"{{"name":"i","type":{}}}"#, record("n.Inner", INT)));
    assert_eq!(r.id("outer", &full), "2", "written out it is the same");
    let latest = refer.replace(":1}", ":-1}");
    let (_, answer) = r.ask("POST", "/subjects/outer/versions", &body(&outer, &latest));
    assert!(answer.contains(r#""id":2"#), "{answer}");
    assert_eq!(r.ask("DELETE", "/subjects/outer", "").0, 200);
    assert_eq!(r.ask("DELETE", "/subjects/inner", "").0, 200);
    assert_eq!(
        r.ask("DELETE", "/subjects/inner?permanent=true", "").0,
        422,
        "the deleted one may come back"
    );
}

#[test]
fn settings_hold_for_a_subject_a_context_or_all() {
    let mut r = Registry::default();
    assert_eq!(r.get("/config"), r#"{"compatibilityLevel":"BACKWARD"}"#);
    assert_eq!(
        r.ask("PUT", "/config", r#"{"compatibility":"full"}"#).1,
        r#"{"compatibility":"FULL"}"#
    );
    assert_eq!(r.topic[0].key, r#"{"keytype":"CONFIG","magic":0}"#);
    assert_eq!(r.topic[0].value.as_deref(), Some(r#"{"compatibilityLevel":"FULL"}"#));
    assert_eq!(r.get("/config/a?defaultToGlobal=true"), r#"{"compatibilityLevel":"FULL"}"#);
    r.ask("PUT", "/config/a", r#"{"compatibility":"NONE","normalize":true}"#);
    r.ask("PUT", "/config/a", r#"{"compatibilityGroup":"major"}"#);
    assert_eq!(
        r.get("/config/a"),
        r#"{"normalize":true,"compatibilityLevel":"NONE","compatibilityGroup":"major"}"#
    );
    assert_eq!(r.ask("DELETE", "/config/a", "").0, 200);
    assert_eq!(r.ask("GET", "/config/a", "").0, 404);
    r.ask("PUT", "/contexts/c/config", r#"{"compatibility":"FORWARD"}"#);
    assert_eq!(r.get("/config/:.c:x?defaultToGlobal=true"), r#"{"compatibilityLevel":"FORWARD"}"#);
    for mut r in r.again() {
        assert_eq!(r.get("/config"), r#"{"compatibilityLevel":"FULL"}"#);
    }
}

#[test]
fn schemas_are_imported_with_their_ids() {
    let mut r = Registry::default();
    let sent = |id, version| body("\"int\"", &format!(r#","id":{id},"version":{version}"#));
    assert_eq!(r.ask("POST", "/subjects/a/versions", &sent(40, 7)).0, 422);
    assert_eq!(r.ask("PUT", "/mode", r#"{"mode":"IMPORT"}"#).1, r#"{"mode":"IMPORT"}"#);
    assert_eq!(r.ask("POST", "/subjects/a/versions", &sent(40, 7)).0, 200);
    assert_eq!(
        r.ask("POST", "/subjects/b/versions", &body("\"long\"", r#","id":40,"version":1"#)).0,
        422
    );
    assert_eq!(r.of("/subjects/a/versions/7", "id"), "40");
    assert_eq!(
        r.register("a", "\"string\"").0,
        422,
        "without an id nothing is registered meanwhile"
    );
    r.ask("PUT", "/mode", r#"{"mode":"READWRITE"}"#);
    assert_eq!(r.id("b", "\"string\""), "41");
    assert_eq!(r.ask("PUT", "/mode", r#"{"mode":"IMPORT"}"#).0, 422, "there are schemas");
    r.ask("PUT", "/mode/b", r#"{"mode":"READONLY"}"#);
    assert_eq!(r.register("b", "\"bytes\"").0, 422);
    assert_eq!(r.id("b", "\"string\""), "41", "what is there is found");
}

#[test]
fn contexts_have_their_own_ids() {
    let mut r = Registry::default();
    r.id("a", "\"int\"");
    assert_eq!(r.id(":.c:a", "\"string\""), "1");
    assert_eq!(r.get("/contexts"), r#"[".",".c"]"#);
    assert_eq!(r.get("/subjects"), r#"[":.c:a","a"]"#);
    assert_eq!(r.get("/contexts/c/subjects"), r#"[":.c:a"]"#);
    assert_eq!(r.get("/contexts/c/schemas/ids/1/schema"), "\"string\"");
    assert_eq!(r.get("/schemas/ids/1/schema?subject=:.c:"), "\"string\"");
    assert_eq!(r.get("/schemas/ids/1/schema"), "\"int\"");
    assert_eq!(r.ask("DELETE", "/contexts/c", "").0, 422);
    r.ask("DELETE", "/contexts/c/subjects/a", "");
    r.ask("DELETE", "/contexts/c/subjects/a?permanent=true", "");
    assert_eq!(r.ask("DELETE", "/contexts/c", "").0, 204);
    assert_eq!(r.get("/contexts"), r#"["."]"#);
}

#[test]
fn metadata_and_rules_stay_with_their_subject() {
    let mut r = Registry::default();
    let more = r#","metadata":{"properties":{"owner":"me"}},"ruleSet":{"domainRules":[{"name":"x","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"true"}]}"#;
    let (status, answer) = r.ask("POST", "/subjects/a/versions", &body(&record("R", INT), more));
    assert_eq!(status, 200, "{answer}");
    r.id("a", &record("R", &format!("{INT},{WITH_DEFAULT}")));
    assert_eq!(r.of("/subjects/a/versions/2", "metadata"), r#"{"properties":{"owner":"me"}}"#);
    assert!(r.of("/subjects/a/versions/2", "ruleSet").contains("\"expr\":\"true\""));
    assert_eq!(r.of("/subjects/a/metadata?key=owner&value=me", "version"), "2");
    assert_eq!(r.ask("GET", "/subjects/a/metadata?key=owner&value=you", "").0, 404);
    let (_, answer) = r.ask("POST", "/subjects/a", &body(&record("R", INT), ""));
    assert!(answer.contains(r#""version":1"#), "{answer}");
}

#[test]
fn normalized_schemas_share_an_id() {
    let mut r = Registry::default();
    let one = r#"{"type":"int","logicalType":"date","a":1}"#;
    let other = r#"{"type":"int","a":1,"logicalType":"date"}"#;
    r.ask("POST", "/subjects/a/versions?normalize=true", &body(one, ""));
    let (_, answer) = r.ask("POST", "/subjects/b/versions?normalize=true", &body(other, ""));
    assert!(answer.contains(r#""id":1"#), "{answer}");
}

#[test]
fn invalid_records_are_ignored() {
    let mut r = Registry::default();
    r.id("a", "\"int\"");
    for (key, value) in [
        ("x", "{}"),
        (r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":9}"#, "{}"),
        (r#"{"keytype":"SCHEMA","subject":"a","version":2,"magic":1}"#, r#"{"subject":"a"}"#),
        (r#"{"keytype":"MODE","magic":0}"#, r#"{"mode":"SOME"}"#),
    ] {
        assert!(r.state.replay(key.as_bytes(), Some(value.as_bytes()), 0).is_err(), "{key}");
    }
    assert_eq!(r.get("/subjects/a/versions"), "[1]");
}

const JSON: &str = r#","schemaType":"JSON""#;
const PROTOBUF: &str = r#","schemaType":"PROTOBUF""#;

/// The stored text of a protoc descriptor. Its source file and the returned descriptor are the same
/// schema.
fn kept(descriptor: &str, file: &str) -> String {
    let mut r = Registry::default();
    let (status, answer) = r.ask("POST", "/subjects/a/versions", &body(descriptor, PROTOBUF));
    assert_eq!(status, 200, "{answer}");
    let text = r.get("/schemas/ids/1/schema");
    let given = r.of("/schemas/ids/1?format=serialized", "schema");
    for same in [file, &text, given.trim_matches('"')] {
        let (status, answer) = r.ask("POST", "/subjects/a", &body(same, PROTOBUF));
        assert_eq!(status, 200, "{same}: {answer}");
    }
    text
}
fn error_of(protobuf: &str) -> String {
    let sent = body(protobuf, PROTOBUF);
    let (status, answer) = Registry::default().ask("POST", "/subjects/a/versions", &sent);
    assert_eq!(status, 422, "{answer}");
    answer
}

/// Regression: bytes defaults were stored unquoted and could not be parsed again.
#[test]
fn canonical_protobuf_can_be_parsed() {
    let file = r#"message M { optional bytes a = 1 [default = ""];
        optional bytes b = 2 [default = "x \"\\\0001\377"]; }"#;
    let descriptor = "\
        CgdhLnByb3RvIiwKAU0SCwoBYRgBIAEoDDoAEhoKAWIYAiABKAw6D3ggXCJcXFwwMDAxXDM3Nw==";
    let text = kept(descriptor, file);
    assert!(text.contains(r#"[default = "x \"\\\0001\377"]"#), "{text}");
    // A message with the name "a b".
    assert!(error_of("IgUKA2EgYg==").contains("cannot be stored as a .proto file"));
}

/// Older versions of Confluent's registry accept such schemas, so they are in use.
#[test]
fn invalid_avro_defaults_need_validation_off() {
    for (type_, default, strict) in [
        (r#""string""#, "null", 422),
        (r#"["null","int"]"#, r#""null""#, 422),
        (r#""int""#, r#""0""#, 422),
        (r#""double""#, r#""NaN""#, 200),
    ] {
        let loose = format!(r#"{INT},{{"name":"b","type":{type_},"default":{default}}}"#);
        let (plain, loose) = (record("R", INT), record("R", &loose));
        let mut r = Registry::default();
        let (status, why) = r.register("v", &loose);
        assert_eq!((status, why.contains("validateNewSchemas")), (strict, strict == 422));
        r.ask("PUT", "/config", r#"{"validateNewSchemas":false}"#);
        r.id("a", &loose);
        assert_eq!(r.get("/subjects/a/versions/1/schema"), loose);
        r.ask("PUT", "/config/a", r#"{"compatibility":"FULL_TRANSITIVE"}"#);
        r.id("a", &plain);
        let fits = r.ask("POST", "/compatibility/subjects/a/versions/latest", &body(&loose, ""));
        assert_eq!(fits, (200, r#"{"is_compatible":true}"#.to_owned()));
    }
}

/// A group became a message field, which has a different wire encoding.
#[test]
fn a_group_of_a_descriptor_stays_one_or_is_refused() {
    let file = "message M { message N {} repeated group G = 1 { optional int32 a = 2; }
        optional group H = 3 {} }";
    let descriptor = "\
        CgdhLnByb3RvIj8KAU0SDwoBZxgBIAMoCjIELk0uRxIPCgFoGAMgASgKMgQuTS5IGgMKAU4aDgoBRxIJCgFhGAIg\
        ASgFGgMKAUg=";
    assert!(kept(descriptor, file).contains("repeated group G = 1 {"));
    for descriptor in [
        // message M { oneof o { group G = 1 {} } }
        "CgdhLnByb3RvIiAKAU0SEQoBZxgBIAEoCjIELk0uR0gAGgMKAUdCAwoBbw==",
        // message M { optional group G = 1 {} message N {} }
        "CgdhLnByb3RvIh4KAU0SDwoBZxgBIAEoCjIELk0uRxoDCgFHGgMKAU4=",
        // message M { optional group G = 1 { optional group H = 2 {} } }
        "CgdhLnByb3RvIjEKAU0SDwoBZxgBIAEoCjIELk0uRxobCgFHEhEKAWgYAiABKAoyBi5NLkcuSBoDCgFI",
        // message M { extensions 1; } extend M { optional group G = 1 {} }
        "CgdhLnByb3RvIgkKAU0qBAgBEAIiAwoBRzoUCgFnEgIuTRgBIAEoCjICLkdSAWc=",
    ] {
        assert!(error_of(descriptor).contains("the group g is not supported"));
    }
}

#[test]
fn a_schema_of_comments_is_refused_as_empty() {
    let mut r = Registry::default();
    let (status, answer) = r.post("s", "// nothing", PROTOBUF);
    assert!(status == 422 && answer.contains("Empty schema"), "{answer}");
    assert!(r.topic.is_empty());
}
