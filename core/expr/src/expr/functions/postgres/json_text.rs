//! The type `json`. Its values keep their spaces, the order of their keys, and repeated keys.

use super::{Function, INVALID, JsonText, Missing::Cast, NULL, function};
use crate::decode::json::children;
use crate::postgres::json::{Json, Layout, index};

pub(super) const TABLE: &[Function] = &[
    function!("_pg_raw_json"(Text), Cast("json"), |r| {
        serde_json::from_str::<serde::de::IgnoredAny>(r.text(0)).ok().map(|_| owned(r.text(0)))
    }),
    function!("_pg_raw_json_print"(Json), NULL, |r| Some(r.text(0).to_owned())),
    function!("_pg_raw_json_text"(Json), NULL, |r| match r.text(0).trim() {
        "null" => None,
        string if string.starts_with('"') => r.json(0)?.to_text(),
        other => Some(other.to_owned()),
    }),
    function!("_pg_raw_json_member"(Json, Text), NULL, |r| member(r.text(0), r.text(1)).map(owned)),
    function!("_pg_raw_json_element"(Json, Int), NULL, |r| element(r.text(0), r.int(1)).map(owned)),
    function!("_pg_raw_json_path"(Json, Texts), NULL, |r| {
        let child = |value, step: Option<&str>| {
            member(value, step?).or_else(|| element(value, step?.parse().ok()?))
        };
        r.texts(1).into_iter().try_fold(r.text(0), child).map(owned)
    }),
    function!("_pg_raw_json_keys"(Json), INVALID, |r| {
        Some(parts(r.text(0), '{')?.into_iter().map(|(key, _)| Some(key)).collect::<Vec<_>>())
    }),
    function!("_pg_raw_json_values"(Json), INVALID, |r| values(r.text(0), '{')),
    function!("_pg_raw_json_elements"(Json), INVALID, |r| values(r.text(0), '[')),
    function!("_pg_raw_json_strip_nulls"(Json), INVALID, |r| {
        r.json(0).and_then(|_| without_nulls(r.text(0))).map(JsonText)
    }),
    // The second argument separates the elements.
    function!("_pg_raw_json_array"(Jsons, Text), NULL, |r| {
        let elements: Vec<_> = r.texts(0).into_iter().map(|item| item.unwrap_or("null")).collect();
        Some(JsonText(format!("[{}]", elements.join(r.text(1)))))
    }),
    // Keys and values alternate. Then come the comma, the colon, and the space inside the braces.
    function!("_pg_raw_json_object"(Jsons, Text, Text, Text), INVALID, |r| {
        let member = |pair: &[Option<&str>]| {
            let key = Json::parse(pair[0]?).filter(|key| !key.is_container())?.to_text()?;
            Some([&quoted(key), r.text(2), pair.get(1)?.unwrap_or("null")].concat())
        };
        let members = r.texts(0).chunks(2).map(member).collect::<Option<Vec<_>>>()?;
        Some(JsonText(["{", r.text(3), &members.join(r.text(1)), r.text(3), "}"].concat()))
    }),
];

fn owned(json: &str) -> JsonText {
    JsonText(json.to_owned())
}

fn quoted(key: String) -> String {
    Json::String(key).to_json(Layout::Line)
}

/// The keys and values of an object or array. None unless it begins with this bracket.
fn parts(json: &str, bracket: char) -> Option<Vec<(String, &str)>> {
    let json = Some(json.trim()).filter(|json| json.starts_with(bracket))?;
    let mut all = Vec::new();
    let visit = |key: &str, value| {
        all.push((key.to_owned(), str::from_utf8(value).map_err(|e| e.to_string())?));
        Ok(())
    };
    children(json.as_bytes(), visit).ok().map(|()| all)
}

fn values(json: &str, bracket: char) -> Option<Vec<JsonText>> {
    Some(parts(json, bracket)?.into_iter().map(|(_, value)| owned(value)).collect())
}

/// The last of equal keys wins.
fn member<'a>(json: &'a str, wanted: &str) -> Option<&'a str> {
    parts(json, '{')?.into_iter().rfind(|(key, _)| key == wanted).map(|(_, value)| value)
}

fn element(json: &str, at: i64) -> Option<&str> {
    let all = parts(json, '[')?;
    Some(all[index(all.len(), at)?].1)
}

/// The result has no spaces. The caller has checked the depth.
fn without_nulls(json: &str) -> Option<String> {
    if let Some(members) = parts(json, '{') {
        let kept = members.into_iter().filter(|(_, value)| *value != "null");
        let kept = kept.map(|(key, value)| Some(quoted(key) + ":" + &without_nulls(value)?));
        return Some(format!("{{{}}}", kept.collect::<Option<Vec<_>>>()?.join(",")));
    }
    let Some(elements) = parts(json, '[') else { return Some(json.trim().to_owned()) };
    let elements = elements.into_iter().map(|(_, value)| without_nulls(value));
    Some(format!("[{}]", elements.collect::<Option<Vec<_>>>()?.join(",")))
}
