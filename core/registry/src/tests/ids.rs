//! An id never changes its schema, and a deletion survives compaction.

use super::*;

const OLD: &str = "\"int\"";
const NEW: &str = "\"long\"";

fn import(r: &mut Registry, schema: &str, id: i32, query: &str) -> (u16, String) {
    accepted(r.ask("PUT", "/mode/a?force=true", r#"{"mode":"IMPORT"}"#));
    r.ask(
        "POST",
        &format!("/subjects/a/versions{query}"),
        &body(schema, &format!(r#","id":{id},"version":1"#)),
    )
}

#[test]
fn an_import_does_not_overwrite_a_version() {
    let r = &mut Registry::default();
    accepted(import(r, OLD, 10, ""));
    for _live_then_soft_deleted in 0..2 {
        rejected(import(r, NEW, 11, "?force=true"), 422, "already exists with id 10");
        rejected(import(r, OLD, 11, ""), 422, "already exists with id 10");
        rejected(import(r, NEW, 10, "?force=true"), 422, "Overwrite new schema with id 10");
        accepted(import(r, OLD, 10, ""));
        accepted(r.ask("DELETE", "/subjects/a", ""));
    }
    assert_eq!(r.get("/schemas/ids/10/schema"), OLD);
}

#[test]
fn a_permanently_deleted_id_stays_reserved() {
    for (method, target) in [
        ("DELETE", "/subjects/a?permanent=true"),
        ("DELETE", "/subjects/a/versions/1?permanent=true"),
        ("PUT", "/mode/a"),
    ] {
        let mut r = Registry::default();
        r.id("a", OLD);
        accepted(r.ask("DELETE", "/subjects/a", ""));
        accepted(r.ask(method, target, r#"{"mode":"IMPORT"}"#));
        for mut r in r.again() {
            assert_eq!(r.id("b", NEW), "2");
            rejected(import(&mut r, NEW, 1, ""), 422, "force=true");
            accepted(import(&mut r, NEW, 1, "?force=true"));
            assert_eq!(r.id("c", OLD), "3", "the old guid no longer leads to id 1");
        }
        accepted(import(&mut r, OLD, 1, ""));
    }
}

#[test]
fn records_of_another_writer_do_not_redefine_an_id() {
    for (subject, id) in [("m", 2), ("m", 1), ("a", 1)] {
        let mut r = Registry::default();
        r.id("m", OLD);
        assert_eq!(r.migrate(subject, id, "AVRO", NEW).is_err(), id == 1);
        assert_eq!(r.get("/schemas/ids/1/schema"), OLD);
        assert_eq!(r.get("/schemas/ids/1/schema?subject=m"), OLD);
        assert_eq!(r.id("z", NEW), "2");
    }
}

#[test]
fn different_schemas_with_one_guid_get_different_ids() {
    let mut r = Registry::default();
    let variants = [
        "",
        JSON,
        r#","metadata":{"properties":{"ab":"c"}}"#,
        r#","metadata":{"properties":{"a":"bc"}}"#,
    ];
    for (i, more) in variants.iter().cycle().take(8).enumerate() {
        accepted(r.post(&format!("s{i}"), r#"{"type":"string","x":1}"#, more));
        assert_eq!(r.of(&format!("/subjects/s{i}/versions/1"), "id"), (i % 4 + 1).to_string());
    }
}

#[test]
fn a_deletion_covers_every_spelling_of_its_key() {
    let mut r = Registry::default();
    r.migrate("a", 1, "AVRO", OLD).unwrap();
    r.migrate("earlier", 2, "AVRO", NEW).unwrap();
    // Release 2 wrote this tombstone alone.
    let tombstone = r.state.version("earlier", 1, false).unwrap().key().tombstone();
    take(&mut r.state, &tombstone);
    r.topic.push(tombstone);
    let key = json!({"keytype": "CONFIG", "subject": null, "magic": 0});
    r.append(&key, Some(&json!({"compatibilityLevel": "NONE"}))).unwrap();
    for target in ["/config", "/subjects/a/versions/1", "/subjects/a/versions/1?permanent=true"] {
        accepted(r.ask("DELETE", target, ""));
    }
    for mut r in r.again() {
        assert_eq!(r.get("/subjects?deleted=true"), "[]");
        assert_eq!(r.of("/config", "compatibilityLevel"), "\"BACKWARD\"");
        r.id("a", NEW);
        r.id("b", NEW);
        assert_eq!(r.get("/subjects"), r#"["a","b"]"#);
    }
}
