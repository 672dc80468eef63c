//! Inheritance of settings, and details of Confluent's REST API.

use super::*;

#[test]
fn an_unset_setting_comes_from_the_next_scope() {
    let outer_config = r#"{"compatibility":"FULL","defaultMetadata":{"properties":{"a":"b"}}}"#;
    for (outer, inner, subject) in [
        ("", "s", "s"),
        (":.c:", ":.c:s", ":.c:s"),
        (":.__GLOBAL:", ":.c:", ":.c:s"),
        (":.__GLOBAL:", "", "s"),
    ] {
        let mut r = Registry::default();
        accepted(r.ask("PUT", &format!("/config/{outer}"), outer_config));
        accepted(r.ask("PUT", &format!("/config/{inner}"), r#"{"validateNewSchemas":false}"#));
        r.id(subject, &record("R", INT));
        rejected(r.register(subject, &record("R", "")), 409, "FULL");
        assert_eq!(r.of(&format!("/config/{inner}"), "compatibilityLevel"), "\"FULL\"");
        assert!(r.of(&format!("/subjects/{subject}/versions/1"), "metadata").contains("\"b\""));
    }
}

#[test]
fn responses_match_confluents() {
    let mut r = Registry::default();
    r.id("a", &record("R", INT));
    r.id(":.c:a", &record("Part", INT));
    accepted(r.post(":.c:b", r#"["Part"]"#, &references(&[("Part", "a", 1)])));
    let check = "/compatibility/subjects/a/versions?verbose=true";
    assert_eq!(
        r.ask("POST", check, &body(&record("R", ""), "")).1,
        r#"{"is_compatible":true,"messages":[]}"#
    );
    assert!(r.get("/v1/metadata/id").contains(r#""path":[]"#));
    assert_eq!(r.get("/v1/metadata/deployment"), r#"{"attributes":[]}"#);
    assert_eq!(r.get("/subjects?subjectPrefix="), r#"["a"]"#);
    assert!(
        !r.get("/schemas").contains(":.c:") && r.get("/schemas?subjectPrefix=:*:").contains(":.c:")
    );
    for path in ["/subjects/:.c:b/versions/1", "/contexts/c/schemas/ids/2"] {
        let qualified = r.get(path).replace(r#""subject":"a""#, r#""subject":":.c:a""#);
        assert!(qualified.contains(":.c:a"));
        assert_eq!(r.get(&format!("{path}?referenceFormat=qualified")), qualified);
        rejected(r.ask("GET", &format!("{path}?findTags=*"), ""), 422, "findTags");
    }
    for (method, path, status) in [
        ("HEAD", "/subjects", 200),
        ("HEAD", "/schemas/ids/9", 404),
        ("OPTIONS", "/subjects", 204),
        ("POST", "/", 200),
        ("DELETE", "/schemas/ids/1/schema", 405),
    ] {
        assert_eq!(r.ask(method, path, "").0, status, "{method} {path}");
    }

    accepted(r.post("counted", "\"int\"", r#","version":1"#));
    rejected(r.post("counted", "\"int\"", r#","version":1"#), 422, "not one more");

    let rule = r#","ruleSet":{"migrationRules":[{"name":"r","mode":"UPGRADE","type":"T"}]}"#;
    accepted(r.post("ruled", "\"int\"", rule));
    assert_ne!(r.get("/schemas?latestOnly=true&ruleType=T"), "[]");
    accepted(r.post("ruled", "\"long\"", r#","ruleSet":{}"#));
    assert_eq!(r.get("/schemas?latestOnly=true&ruleType=T"), "[]");
}

#[test]
fn a_reference_name_has_one_meaning() {
    let mut r = Registry::default();
    for kind in ["integer", "number"] {
        accepted(r.post("n", json!({"type": kind}), JSON));
    }
    let mut post =
        |subject, all: &[_]| r.post(subject, json!({"$ref": "n"}), &(references(all) + JSON));
    accepted(post("old", &[("n", "n", 1)]));
    accepted(post("new", &[("n", "n", 2)]));
    rejected(post("s", &[("n", "n", 2), ("n", "n", 1)]), 422, "means both version 2");
    rejected(post("s", &[("n", "n", 1), ("x", "new", 1)]), 422, "means both version 1");
    accepted(post("s", &[("n", "n", 2), ("x", "old", 1)]));
}
