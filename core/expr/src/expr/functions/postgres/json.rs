//! JSON. Every result has the layout of `jsonb`.

use super::{Function, INVALID, JsonText, Missing::Cast, NULL, Row, function};
use crate::expr::json::{PathStep, find};
use crate::postgres::json::{Json, Layout};

pub(super) const TABLE: &[Function] = &[
    function!("_pg_json"(Text), Cast("json"), |r| r.json(0).map(JsonText::from)),
    // The first argument names the column in a failure's example.
    function!("_pg_store_json"(Text, Json), INVALID, |r| {
        (r.text(1).trim() != "null").then(|| JsonText(r.text(1).to_owned()))
    }),
    function!("_pg_json_print"(Json), INVALID, |r| Some(r.json(0)?.to_json(Layout::Line))),
    function!("_pg_json_key"(Json), INVALID, |r| Some(r.json(0)?.to_json(Layout::Key))),
    // A record's null member is not less than a number.
    function!("_pg_json_order"(Json), INVALID, |r| {
        r.json(0).filter(|value| !matches!(value, Json::Null)).map(|value| value.order_key())
    }),
    // Equal values have equal texts.
    function!("_pg_json_canonical"(Json), INVALID, |r| {
        Some(JsonText(r.json(0)?.to_json(Layout::Key)))
    }),
    function!("_pg_json_pretty"(Json), INVALID, |r| Some(r.json(0)?.to_json(Layout::Indented(0)))),
    function!("_pg_json_text"(Json), NULL, |r| r.json(0)?.to_text()),
    function!("_pg_json_string"(Text), NULL, |r| Some(JsonText::from(Json::String(
        r.text(0).into()
    )))),
    function!("_pg_json_typeof"(Json), INVALID, |r| Some(r.json(0)?.type_name().to_owned())),
    function!("_pg_json_member"(Json, Text), NULL, |r| child(r, PathStep::Key(r.text(1).into()))),
    function!("_pg_json_element"(Json, Int), NULL, |r| {
        let is_scalar = !r.text(0).trim_start().starts_with(['[', '{']);
        // PostgreSQL stores a scalar as an array of one element.
        if is_scalar && matches!(r.int(1), 0 | -1) {
            return r.json(0).map(JsonText::from);
        }
        child(r, PathStep::Index(r.int(1)))
    }),
    function!("_pg_json_path"(Json, Texts), NULL, |r| {
        Some(JsonText::from(r.json(0)?.descendant(&path(r, 1)?)?.clone()))
    }),
    function!("_pg_json_contains"(Json, Json), INVALID, |r| Some(
        r.json(0)?.contains(&r.json(1)?, true)
    )),
    // The last argument asks for all of the keys.
    function!("_pg_json_has"(Json, Texts, Bool), INVALID, |r| {
        let (value, mut names) = (r.json(0)?, r.texts(1).into_iter().flatten());
        Some(if r.bool(2) { names.all(|n| value.has(n)) } else { names.any(|n| value.has(n)) })
    }),
    function!("_pg_json_concat"(Json, Json), INVALID, |r| {
        Some(JsonText::from(r.json(0)?.concat(r.json(1)?)))
    }),
    function!("_pg_json_remove"(Json, Texts), INVALID, |r| {
        let mut value = r.json(0)?;
        r.texts(1).into_iter().flatten().try_for_each(|name| value.remove(name))?;
        Some(JsonText::from(value))
    }),
    function!("_pg_json_remove_path"(Json, Texts), INVALID, |r| set(r, None, false)),
    function!("_pg_json_set"(Json, Texts, Json, Bool), INVALID, |r| set(
        r,
        Some(r.json(2)?),
        r.bool(3)
    )),
    // The last argument inserts after an element instead of before it.
    function!("_pg_json_insert"(Json, Texts, Json, Bool), INVALID, |r| {
        change(r, |parent, step| parent.insert(step, r.json(2)?, r.bool(3)))
    }),
    function!("_pg_json_zip"(Texts, Texts), INVALID, |r| {
        let (keys, values) = (r.texts(0), r.texts(1));
        let is_paired = keys.len() == values.len();
        let member = |(key, value): (Option<&str>, Option<&str>)| {
            Some((key?.to_owned(), value.map_or(Json::Null, |text| Json::String(text.into()))))
        };
        let members = keys.into_iter().zip(values).map(member).collect::<Option<_>>()?;
        is_paired.then(|| JsonText::from(Json::object(members)))
    }),
    function!("_pg_json_objects"(Json), INVALID, |r| {
        let Json::Array(elements) = r.json(0)? else { return None };
        let object = |element| matches!(element, Json::Object(_)).then(|| JsonText::from(element));
        elements.into_iter().map(object).collect::<Option<Vec<_>>>()
    }),
    function!("_pg_json_strip_nulls"(Json), INVALID, |r| {
        let mut value = r.json(0)?;
        value.strip_nulls();
        Some(JsonText::from(value))
    }),
    function!("_pg_json_keys"(Json), INVALID, |r| {
        let Json::Object(members) = r.json(0)? else { return None };
        Some(members.into_iter().map(|(key, _)| Some(key)).collect::<Vec<_>>())
    }),
    function!("_pg_json_elements"(Json), INVALID, |r| {
        let Json::Array(elements) = r.json(0)? else { return None };
        Some(elements.into_iter().map(JsonText::from).collect::<Vec<_>>())
    }),
    function!("_pg_json_array"(Jsons), INVALID, |r| Some(JsonText::from(Json::Array(items(r)?)))),
    // Keys and values alternate.
    function!("_pg_json_object"(Jsons), INVALID, |r| Json::of_pairs(items(r)?).map(JsonText::from)),
];

/// Parses only the result.
fn child(r: Row<'_>, step: PathStep) -> Option<JsonText> {
    Json::parse(find(r.text(0), &[step])?).map(JsonText::from)
}

fn path(r: Row<'_>, i: usize) -> Option<Vec<&str>> {
    r.texts(i).into_iter().collect()
}

fn items(r: Row<'_>) -> Option<Vec<Json>> {
    r.texts(0).into_iter().map(|item| item.map_or(Some(Json::Null), Json::parse)).collect()
}

fn set(r: Row<'_>, new: Option<Json>, creates: bool) -> Option<JsonText> {
    change(r, |parent, step| parent.set(step, new, creates))
}

/// Applies a change to the parent of a path's last step, if that exists.
fn change(r: Row<'_>, apply: impl FnOnce(&mut Json, &str) -> Option<()>) -> Option<JsonText> {
    let (mut value, path) = (r.json(0).filter(Json::is_container)?, path(r, 1)?);
    // A step into an array must be a number.
    for at in (0..path.len()).filter(|at| path[*at].parse::<i64>().is_err()) {
        if let Some(Json::Array(_)) = value.descendant(&path[..at]) {
            return None;
        }
    }
    if let Some((last, parents)) = path.split_last()
        && let Some(parent) = value.descendant(parents)
    {
        apply(parent, last)?;
    }
    Some(value.into())
}
