//! The form in which files that mean the same have the same text: types by their full names,
//! everything that has a number by its number, maps as maps.

use super::names::{Names, entry};
use super::{Extend, Field, File, Group, Kind, Message, Oneof, Setting, Span, Value};

type Normal<T> = Result<T, String>;

pub fn file(file: &File, names: &Names<'_>) -> Normal<File> {
    let scope = file.package.as_deref().unwrap_or("");
    let mut all = file.clone();
    all.syntax = all.syntax.filter(|s| s == "proto3");
    for imports in [&mut all.imports, &mut all.public_imports] {
        imports.sort();
        imports.dedup();
    }
    options(&mut all.options);
    members(&mut all.messages, &mut all.enums, scope, names)?;
    all.extends = extends(&all.extends, scope, names)?;
    for service in &mut all.services {
        options(&mut service.options);
        for call in &mut service.calls {
            options(&mut call.options);
            for (_, kind) in &mut call.types {
                *kind = names.full(scope, &Kind::Of(kind.clone()))?.text();
            }
        }
    }
    Ok(all)
}

/// Without what extends messages, and without options of somebody's own.
pub fn without_extensions(file: &File) -> File {
    fn own(options: &mut Vec<Setting>) {
        options.retain(|o| !o.own || o.name.starts_with("confluent."));
    }
    fn within(m: &mut Message) {
        (m.extensions, m.extends) = (Vec::new(), Vec::new());
        own(&mut m.options);
        m.fields
            .iter_mut()
            .chain(m.oneofs.iter_mut().flat_map(|o| &mut o.fields))
            .for_each(|f| own(&mut f.options));
        m.oneofs.iter_mut().for_each(|o| own(&mut o.options));
        m.enums.iter_mut().for_each(of_enum);
        m.messages.iter_mut().for_each(within);
    }
    fn of_enum(e: &mut super::Enum) {
        own(&mut e.options);
        e.constants.iter_mut().for_each(|c| own(&mut c.options));
    }
    let mut all = File { extends: Vec::new(), ..file.clone() };
    own(&mut all.options);
    all.messages.iter_mut().for_each(within);
    all.enums.iter_mut().for_each(of_enum);
    all
}

/// By name; those of one name that set members of the same value are one.
fn options(all: &mut Vec<Setting>) {
    let mut out: Vec<Setting> = Vec::with_capacity(all.len());
    all.sort_by(|a, b| a.name.cmp(&b.name));
    for mut setting in all.drain(..) {
        if setting.own {
            setting.value = members_of(setting.value);
        }
        match (out.last_mut(), setting.value) {
            (Some(Setting { name, own: true, value: Value::Map(before) }), Value::Map(more))
                if *name == setting.name =>
            {
                before.extend(more);
                before.sort_by(|a, b| a.0.cmp(&b.0));
            }
            (_, value) => out.push(Setting { value, ..setting }),
        }
    }
    *all = out;
}

/// `.member = value` as a map, and maps by their names.
fn members_of(value: Value) -> Value {
    match value {
        Value::Member(inner) => members_of(Value::Map(vec![(inner.name, members_of(inner.value))])),
        Value::Map(mut members) => {
            members.retain(|(_, v)| *v != Value::List(Vec::new()));
            members.sort_by(|a, b| a.0.cmp(&b.0));
            let single = |v| match v {
                Value::List(mut items) if items.len() == 1 => {
                    items.pop().map_or(Value::List(items), members_of)
                }
                other => members_of(other),
            };
            Value::Map(members.into_iter().map(|(n, v)| (n, single(v))).collect())
        }
        Value::List(items) => Value::List(items.into_iter().map(members_of).collect()),
        other => other,
    }
}

/// One number or range each, by where it begins; names behind them.
fn spans(all: &mut Vec<Vec<Span>>) {
    let mut single: Vec<Span> = all.drain(..).flatten().collect();
    for span in &mut single {
        if let Span::Range(first, last) = *span
            && first == last
        {
            *span = Span::One(first);
        }
    }
    let key = |s: &Span| match s {
        Span::Name(name) => (i32::MAX, name.clone()),
        Span::One(first) | Span::Range(first, _) => (*first, String::new()),
    };
    single.sort_by_key(key);
    all.extend(single.into_iter().map(|s| vec![s]));
}

fn members(
    messages: &mut Vec<Message>,
    enums: &mut [super::Enum],
    scope: &str,
    names: &Names<'_>,
) -> Normal<()> {
    messages.retain(|m| entry(m).is_none());
    for m in messages {
        let scope = if scope.is_empty() { m.name.clone() } else { format!("{scope}.{}", m.name) };
        message(m, &scope, names)?;
    }
    for e in enums {
        spans(&mut e.reserved);
        options(&mut e.options);
        e.constants.iter_mut().for_each(|c| options(&mut c.options));
        e.constants.sort_by(|a, b| (a.number, &a.name).cmp(&(b.number, &b.name)));
    }
    Ok(())
}

fn message(m: &mut Message, scope: &str, names: &Names<'_>) -> Normal<()> {
    spans(&mut m.reserved);
    options(&mut m.options);
    fields(&mut m.fields, scope, names)?;
    m.oneofs.retain(|o| !o.fields.is_empty());
    for Oneof { options: own, fields: of, groups: within, .. } in &mut m.oneofs {
        options(own);
        fields(of, scope, names)?;
        groups(within, scope, names)?;
    }
    m.oneofs.sort_by_key(|o| o.fields.first().map(|f| f.number));
    groups(&mut m.groups, scope, names)?;
    let extensions = std::mem::take(&mut m.extensions);
    m.extensions = extensions
        .into_iter()
        .flat_map(|(s, o)| s.into_iter().map(move |s| (vec![s], o.clone())))
        .collect();
    m.extensions.sort_by_key(|(s, _)| match s.first() {
        Some(Span::One(first) | Span::Range(first, _)) => *first,
        _ => i32::MAX,
    });
    m.extends = extends(&m.extends, scope, names)?;
    members(&mut m.messages, &mut m.enums, scope, names)
}

fn groups(all: &mut [Group], scope: &str, names: &Names<'_>) -> Normal<()> {
    all.sort_by_key(|g| g.number);
    all.iter_mut().try_for_each(|g| fields(&mut g.fields, scope, names))
}

fn fields(all: &mut [Field], scope: &str, names: &Names<'_>) -> Normal<()> {
    all.sort_by_key(|f| f.number);
    for f in all {
        options(&mut f.options);
        f.kind = names.full(scope, &f.kind)?;
        if let Kind::Map(..) = f.kind {
            f.label = None;
        }
    }
    Ok(())
}

/// All that extends one message together.
fn extends(all: &[Extend], scope: &str, names: &Names<'_>) -> Normal<Vec<Extend>> {
    let mut out: Vec<Extend> = Vec::new();
    for extend in all {
        let name = names.full(scope, &Kind::Of(extend.name.clone()))?.text();
        match out.iter_mut().find(|e| e.name == name) {
            Some(same) => same.fields.extend(extend.fields.iter().cloned()),
            None => out.push(Extend { name, fields: extend.fields.clone() }),
        }
    }
    out.iter_mut().try_for_each(|e| fields(&mut e.fields, scope, names))?;
    Ok(out)
}
