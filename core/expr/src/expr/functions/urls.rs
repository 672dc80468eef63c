//! URL functions. A URL is split as in appendix B of RFC 3986, which accepts any text, so that
//! request targets such as `/search?q=a b` in access logs have a path and a query too.

use super::strings::{coerce_strings, write_text};
use super::{Args, BoundCall, Function, row};
use crate::expr::eval::{StringArg, Value, per_row};
use crate::types::Type;
use arrow_array::Int64Array;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::borrow::Cow;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "url_extract_protocol",
        &[],
        (1, 1),
        "url_extract_protocol(url): the scheme, or null",
        |a| text(a, |url, _| Some(Url::split(url).scheme?.into())),
    ),
    row("url_extract_host", &[], (1, 1), "url_extract_host(url): the host, or null", |a| {
        text(a, |url, _| Some(Url::split(url).host?.into()))
    }),
    row("url_extract_port", &[], (1, 1), "url_extract_port(url): the port, or null", |a| {
        coerce_strings(a, 1)?;
        let port = |args: &[Value], row| {
            let port = Url::split(StringArg::of(&args[0]).at(row)).port?;
            port.parse::<u16>().ok().map(i64::from)
        };
        Ok(BoundCall::Kernel(Type::Int, per_row::<Int64Array, _>(port)))
    }),
    row("url_extract_path", &[], (1, 1), "url_extract_path(url): the decoded path", |a| {
        text(a, |url, _| decode(Url::split(url).path))
    }),
    row(
        "url_extract_query",
        &[],
        (1, 1),
        "url_extract_query(url): the decoded query, or null",
        |a| text(a, |url, _| decode(Url::split(url).query?)),
    ),
    row(
        "url_extract_fragment",
        &[],
        (1, 1),
        "url_extract_fragment(url): the decoded fragment, or null",
        |a| text(a, |url, _| decode(Url::split(url).fragment?)),
    ),
    row(
        "url_extract_parameter",
        &[],
        (2, 2),
        "url_extract_parameter(url, name): the first decoded value of a query parameter, or null",
        |a| {
            text(a, |url, name| {
                let pairs = Url::split(url).query?.split('&');
                let mut pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
                decode_form(pairs.find(|(key, _)| decode_form(key).is_some_and(|k| k == name))?.1)
            })
        },
    ),
    row(
        "url_encode",
        &["url_encode_param"],
        (1, 1),
        "url_encode(text): escapes a query parameter; a space becomes +",
        |a| text(a, |s, _| Some(utf8_percent_encode(s, FORM).to_string().replace(' ', "+").into())),
    ),
    row(
        "url_decode",
        &["url_decode_param"],
        (1, 1),
        "url_decode(text): the inverse of url_encode; null if the result is not UTF-8",
        |a| text(a, |s, _| decode_form(s)),
    ),
];

/// What application/x-www-form-urlencoded escapes with `%`.
const FORM: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*').remove(b' ');

#[derive(Default)]
struct Url<'a> {
    scheme: Option<&'a str>,
    host: Option<&'a str>,
    port: Option<&'a str>,
    path: &'a str,
    query: Option<&'a str>,
    fragment: Option<&'a str>,
}

impl<'a> Url<'a> {
    fn split(text: &'a str) -> Url<'a> {
        let cut = |s: &'a str, at| s.split_once(at).map_or((s, None), |(a, b)| (a, Some(b)));
        let (text, fragment) = cut(text, '#');
        let (path, query) = cut(text, '?');
        let mut url = Url { path, query, fragment, ..Url::default() };
        if let Some((scheme, rest)) = path.split_once(':')
            && !scheme.is_empty()
            && !scheme.contains('/')
        {
            (url.scheme, url.path) = (Some(scheme), rest);
        }
        if let Some(rest) = url.path.strip_prefix("//") {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            let address = authority.rsplit_once('@').map_or(authority, |(_, address)| address);
            // The colons of an IPv6 address are in brackets.
            let (host, port) = address.rsplit_once(':').filter(|_| !address.ends_with(']')).unzip();
            url.host = host.or(Some(address)).filter(|host| !host.is_empty());
            (url.port, url.path) = (port, path);
        }
        url
    }
}

fn decode(text: &str) -> Option<Cow<'_, str>> {
    percent_decode_str(text).decode_utf8().ok()
}

fn decode_form(text: &str) -> Option<Cow<'_, str>> {
    if !text.contains('+') {
        return decode(text);
    }
    Some(decode(&text.replace('+', " "))?.into_owned().into())
}

/// A function of one or two strings.
fn text(
    args: &mut Args<'_>,
    f: for<'a> fn(&'a str, &str) -> Option<Cow<'a, str>>,
) -> Result<BoundCall> {
    coerce_strings(args, 2)?;
    let write = move |args: &[Value], row, out: &mut String| {
        let arg = |i: usize| args.get(i).map_or("", |a| StringArg::of(a).at(row));
        f(arg(0), arg(1)).map(|text| out.push_str(&text)).is_some()
    };
    Ok(BoundCall::Kernel(Type::String, write_text(write)))
}
