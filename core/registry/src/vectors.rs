//! Compares our results with those of Confluent's libraries. Each line in `vectors/` has a schema
//! with its canonical text, normalized text and incompatibilities, or marks it as invalid.

use crate::budget::Budget;
use crate::compat::{CompatibilityLevel, PreviousVersion};
use crate::format::{References, Schema, Validation};
use crate::json::Json;

fn text<'a>(line: &'a Json, name: &str) -> Option<&'a str> {
    line.get(name).and_then(Json::as_str)
}

/// Describes each mismatch in a vector file.
fn differences(kind: &str, lines: &str) -> Vec<String> {
    let mut all = Vec::new();
    for (number, line) in lines.lines().enumerate() {
        let line = Json::read(line).unwrap();
        let budget = &Budget::default();
        let references: References = line
            .get("refs")
            .map_or(&[][..], Json::members)
            .iter()
            .map(|(n, t)| (n.clone(), t.as_str().unwrap().to_owned()))
            .collect();

        let mut differ = |what: &str, ours: &dyn std::fmt::Debug, theirs: &dyn std::fmt::Debug| {
            let (ours, theirs) = (format!("{ours:?}"), format!("{theirs:?}"));
            if ours != theirs {
                all.push(format!(
                    "line {}, {what} of {}\n   ours {ours}\n theirs {theirs}",
                    number + 1,
                    text(&line, "new").unwrap()
                ));
            }
        };

        let new = match Schema::read(
            kind,
            text(&line, "new").unwrap(),
            &references,
            Validation::Strict,
            budget,
        ) {
            Ok(new) => new,
            Err(why) => {
                differ("refusal", &why, &line.get("refused").map_or("", |_| &why));
                continue;
            }
        };
        if line.get("refused").is_some() {
            differ("refusal", &"none", &"one");
            continue;
        }

        differ("text", &new.canonical().unwrap(), &text(&line, "canonical").unwrap());
        for kept in [new.canonical().unwrap(), new.normalized(budget).unwrap()] {
            let again = Schema::read(kind, &kept, &references, Validation::Relaxed, budget);
            differ("reading again", &again.err(), &None::<String>);
        }
        if let Some(normal) = text(&line, "normalized") {
            differ("normal form", &new.normalized(budget).unwrap(), &normal);
        }
        if let Some(form) = text(&line, "format") {
            differ(form, &new.formatted(form, budget).unwrap(), &text(&line, "formatted").unwrap());
        }

        if let Some(old) = line.get("old") {
            let level = CompatibilityLevel::of(text(&line, "level").unwrap_or("BACKWARD")).unwrap();
            let read: Vec<_> = old
                .items()
                .iter()
                .map(|o| {
                    Schema::read(
                        kind,
                        o.as_str().unwrap(),
                        &references,
                        Validation::Relaxed,
                        budget,
                    )
                    .unwrap()
                })
                .collect();

            let texts: Vec<_> = read.iter().map(|o| o.canonical().unwrap()).collect();
            let earlier = read.into_iter().zip(&texts).rev();
            let earlier = earlier.map(|(schema, text)| PreviousVersion {
                version: 1,
                text,
                schema: Ok(schema),
            });
            let mut ours = earlier
                .take(level.versions())
                .map(|old| level.incompatibilities(&new, false, old, budget))
                .find(|clashes| !clashes.is_empty())
                .unwrap_or_default();
            ours.retain(|m| !m.starts_with("{oldSchemaVersion"));

            let mut theirs: Vec<_> = line
                .get("messages")
                .unwrap()
                .items()
                .iter()
                .map(|m| m.as_str().unwrap().to_owned())
                .collect();
            // Confluent reports some messages in hash table order.
            ours.sort();
            theirs.sort();
            differ("messages", &ours, &theirs);
        }
    }
    all
}

fn check(kind: &str, lines: &str) {
    assert!(lines.lines().count() > 50);
    let differences = differences(kind, lines);
    assert!(differences.is_empty(), "{} differ\n{}", differences.len(), differences.join("\n"));
}

#[test]
fn avro_matches_confluent() {
    check("AVRO", include_str!("../vectors/avro.jsonl"));
}

/// The `unevaluated...` messages come from Confluent's tests, because its library drops the
/// keyword.
#[test]
fn json_schema_matches_confluent() {
    check("JSON", include_str!("../vectors/json.jsonl"));
}

#[test]
fn protobuf_matches_confluent() {
    check("PROTOBUF", include_str!("../vectors/protobuf.jsonl"));
}

#[test]
fn differences_are_found() {
    let line = r#"{"new":"\"int\"","canonical":"\"long\"","old":["\"string\""],"messages":[]}"#;
    assert_eq!(differences("AVRO", line).len(), 2);
    assert_eq!(differences("AVRO", r#"{"new":"\"int\"","refused":true}"#).len(), 1);
}
