//! What a file's name says about the log that it was rotated from.

use super::listing::Log;
use crate::source::Compression;
use std::path::Path;

pub fn split_compression(name: &str) -> (&str, Option<Compression>) {
    match name.rsplit_once('.') {
        Some((plain, "gz")) => (plain, Some(Compression::Gzip)),
        Some((plain, "zst")) => (plain, Some(Compression::Zstd)),
        Some((plain, "bz2")) => (plain, Some(Compression::Bzip2)),
        Some((plain, "xz")) => (plain, Some(Compression::Xz)),
        _ => (name, None),
    }
}

/// The names from which rotation could have made this one, by adding a number or a date at the end
/// or before the extension. `web-1.log` is more likely another log than an archive of `web.log`.
pub fn live_names(name: &str) -> impl Iterator<Item = String> {
    const DATE_DIGITS_MIN: usize = 6;
    let is_stamp = |stamp: &str| {
        let digits = stamp.bytes().filter(u8::is_ascii_digit).count();
        stamp.bytes().all(|b| b.is_ascii_digit() || b".-_:TZ".contains(&b))
            && digits >= if stamp.starts_with('.') { 1 } else { DATE_DIGITS_MIN }
    };
    [Some(name.len()), name.rfind('.')].into_iter().flatten().flat_map(move |end| {
        name[..end]
            .match_indices(['.', '-', '_'])
            .filter(move |(start, _)| is_stamp(&name[*start..end]))
            .map(move |(start, _)| [&name[..start], &name[end..]].concat())
    })
}

/// Whether rotation could have made this path from the log's: the name contains the log's stem as
/// a word, or is unchanged in a subfolder. Other logs have such names too, so this proves nothing.
pub fn is_derived(path: &Path, log: &Log) -> bool {
    let (name, stem) = (path.file_name().unwrap_or_default().to_string_lossy(), stem(log));
    if name == log.name {
        return path.parent().and_then(Path::parent).is_some_and(|p| p.starts_with(&log.directory));
    }
    let ends_with_digit = stem.ends_with(|c: char| c.is_ascii_digit());
    let continues_word = |c: char| c.is_alphabetic() || ends_with_digit && c.is_ascii_digit();
    name.match_indices(stem).any(|(at, _)| {
        !name[..at].ends_with(char::is_alphanumeric)
            && !name[at + stem.len()..].starts_with(continues_word)
    })
}

/// What the paths of a log's archives have in common. The numbers in the log's own name count.
pub fn naming_scheme(archive: &Path, log: &Log) -> String {
    without_numbers(&split_compression(&archive.to_string_lossy()).0.replace(stem(log), "*"))
}

/// Replaces each run of digits by one zero.
pub fn without_numbers(text: &str) -> String {
    let mut chars: Vec<char> =
        text.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    chars.dedup_by(|a, b| (*a, *b) == ('0', '0'));
    chars.into_iter().collect()
}

fn stem(log: &Log) -> &str {
    log.name.rsplit_once('.').map(|(stem, _)| stem).filter(|s| !s.is_empty()).unwrap_or(&log.name)
}
