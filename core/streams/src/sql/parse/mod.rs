//! Converts a continuous query for `lower`.

mod aggregate;

mod cursor;
mod from;
mod over;
mod query;
mod scope;

mod streaming;
mod subquery;

mod top_n;
mod window_table;

pub use from::table_position;

pub(super) fn for_lowering(q: &super::Query) -> wellhead_base::Result<super::Query> {
    let syntax = q.syntax()?;
    let pad = |with: &str, to: u64| with.repeat(to.saturating_sub(1) as usize);
    let text = pad("\n", syntax.position.line) + &pad(" ", syntax.position.column) + &syntax.text;
    let mut converted = cursor::TokenCursor::new(&text)?.query()?;
    converted.places.extensions.constant_groups = q.places.extensions.constant_groups;
    Ok(super::Query { emit: q.emit, ..converted })
}
