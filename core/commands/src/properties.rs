//! Parses Java .properties files, with line numbers in errors.
//! `wellhead_base::props` defines the properties.

use crate::fail::{Failure, Result};
use crate::providers::Providers;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use wellhead_base::props::broker::{self, PropertyLookup};
use wellhead_base::props::{Kind, Property, client, find};

/// Reads broker properties in order. Errors name the line. For a duplicate property the last value
/// wins, which is logged.
pub fn read(path: &Path) -> Result<Vec<(String, String)>> {
    let at =
        |line: usize, why: String| Failure::new(format!("{}, line {line}: {why}", path.display()));
    let all = load(path).map_err(Failure::new)?;
    let given = |name: &str| all.iter().rev().find(|p| p.name == name).map(|p| p.value.clone());
    let providers =
        Providers::read(given).map_err(|why| Failure::new(format!("{}: {why}", path.display())))?;

    let mut last: BTreeMap<String, Pair> = BTreeMap::new();
    for mut pair in all {
        if pair.name.starts_with("config.providers") {
            continue;
        }
        let elsewhere =
            |path: &Path| Ok(load(path)?.into_iter().map(|p| (p.name, p.value)).collect());
        pair.value = providers.resolve(&pair.value, elsewhere).map_err(|why| at(pair.line, why))?;
        let name = check(&pair).map_err(|why| at(pair.line, why))?;

        match last.get(&name) {
            Some(before) if before.value != pair.value && before.name != pair.name => {
                let why = format!(
                    "{}={} conflicts with {}={} in line {}",
                    pair.name,
                    pair.shown(),
                    before.name,
                    before.shown(),
                    before.line
                );
                return Err(at(pair.line, why));
            }
            Some(before) if before.value != pair.value => {
                let (file, name) = (path.display(), &pair.name);
                tracing::warn!(
                    target: "wellhead_cli::properties",
                    "{file}: {name} is set in line {} and in line {}; the last value applies: {}",
                    before.line,
                    pair.line,
                    pair.shown()
                );
            }
            _ => {}
        }
        last.insert(name, pair);
    }

    let mut pairs: Vec<Pair> = last.into_values().collect();
    pairs.sort_by_key(|p| p.line);
    Ok(pairs.into_iter().map(|p| (p.name, p.value)).collect())
}

/// A client's properties, and the names of those that this client does not have.
#[derive(Debug, Default)]
pub struct ClientProperties {
    pub known: Vec<(String, String)>,
    pub unsupported: Vec<String>,
}

/// Reads client properties. Those that name Java classes do not apply here.
pub fn read_client(path: &Path) -> Result<ClientProperties> {
    let all = load(path).map_err(Failure::new)?;
    let given = |name: &str| all.iter().rev().find(|p| p.name == name).map(|p| p.value.clone());
    let providers =
        Providers::read(given).map_err(|why| Failure::new(format!("{}: {why}", path.display())))?;
    let elsewhere = |path: &Path| Ok(load(path)?.into_iter().map(|p| (p.name, p.value)).collect());
    let mut out = ClientProperties::default();
    for Pair { line, name, value, continues_secret } in all {
        if name.starts_with("config.providers")
            || matches!(name.rsplit('.').next(), Some("class" | "serializer" | "deserializer"))
        {
            continue;
        }
        if find(client::TABLE, &name).is_none() && !wellhead::streams::registry::is_property(&name)
        {
            out.unsupported.push(if continues_secret { format!("line {line}") } else { name });
            continue;
        }
        let value = providers
            .resolve(&value, elsewhere)
            .map_err(|why| Failure::new(format!("{}, line {line}: {why}", path.display())))?;
        out.known.push((name, value));
    }
    Ok(out)
}

/// The properties of a file, or what is wrong with its form.
fn load(path: &Path) -> std::result::Result<Vec<Pair>, String> {
    let bytes = std::fs::read(path).map_err(|e| format!("Cannot read {}: {e}", path.display()))?;
    let text = decode(&bytes).map_err(|why| format!("{}: {why}", path.display()))?;
    parse(&text).map_err(|(line, why)| format!("{}, line {line}: {why}", path.display()))
}

/// One property as it stands in the file.
#[derive(Debug, PartialEq, Eq)]
struct Pair {
    line: usize,
    name: String,
    value: String,
    /// The line may be the rest of a secret, such as a PEM key that lacks its backslashes.
    continues_secret: bool,
}

impl Pair {
    /// The value as a message may show it.
    fn shown(&self) -> &str {
        if is_secret(&self.name, &self.value) { "[hidden]" } else { &self.value }
    }
}

/// A property that is in no table may be a plug-in's secret, or a misspelled one.
fn is_secret(name: &str, value: &str) -> bool {
    let in_url = value.contains("://") && value.contains(['@', '?']);
    in_url || row(name).is_none_or(|row| row.kind == Kind::Secret)
}

fn row(name: &str) -> Option<&'static Property> {
    let of_listener = || broker::parse_listener_property(name).map(|(.., row)| row);
    broker::find(name).or_else(of_listener).or_else(|| find(client::TABLE, name))
}

/// The property's own name, or what is wrong with it.
fn check(pair: &Pair) -> std::result::Result<String, String> {
    let Pair { name, value, .. } = pair;
    if pair.continues_secret {
        return Err("not a property. If it continues the value above, end that line with \\".into());
    }
    let secret = is_secret(name, value);
    let quoted = |q: char| value.len() > 1 && value.starts_with(q) && value.ends_with(q);
    if quoted('"') || quoted('\'') {
        return Err(format!(
            "the quotes would be part of {name}; write {name}={}",
            if secret { "VALUE" } else { &value[1..value.len() - 1] }
        ));
    }
    let comment = value.find(" #").or_else(|| value.find("\t#"));
    let known = broker::look_up(name, value);
    if let Some(at) = comment
        && !secret
        && (known.is_err() || name.contains("log.dir"))
    {
        return Err(format!(
            "\"{}\" would be part of {name}; a comment needs a line of its own",
            value[at..].trim_start()
        ));
    }
    match known {
        Ok(PropertyLookup::Row(p)) => Ok(p.name.to_owned()),
        Ok(_) => Ok(name.clone()),
        Err(e) => Err(e.message().to_owned()),
    }
}

/// UTF-8, or UTF-16 with a byte-order mark.
fn decode(bytes: &[u8]) -> std::result::Result<String, String> {
    let mut decoded = Vec::new();
    wellhead_files::decode(bytes, None).read_to_end(&mut decoded).map_err(|e| e.to_string())?;
    let text = String::from_utf8_lossy_owned(decoded);
    match text.find(['\0', char::REPLACEMENT_CHARACTER]) {
        None => Ok(text),
        Some(at) => Err(format!(
            "line {} is not valid text; save the file as UTF-8",
            text[..at].split('\n').count()
        )),
    }
}

/// The pairs of a text, or the number of a line that is none and why.
fn parse(text: &str) -> std::result::Result<Vec<Pair>, (usize, String)> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut pairs: Vec<Pair> = Vec::new();
    let mut lines = text.split('\n').enumerate();
    while let Some((n, line)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut whole = line.to_owned();
        // An odd number of backslashes at the end joins the next line to this one.
        while (whole.len() - whole.trim_end_matches('\\').len()) & 1 == 1 {
            whole.pop();
            match lines.next() {
                Some((_, next)) => whole.push_str(next.trim_start()),
                None => break,
            }
        }
        let (name, value) = split(&whole).map_err(|why| (n + 1, why))?;
        if name.is_empty() {
            return Err((n + 1, "expected PROPERTY=VALUE".into()));
        }
        let after_secret = pairs.last().is_some_and(|last| {
            last.continues_secret || row(&last.name).is_some_and(|row| row.kind == Kind::Secret)
        });
        let continues_secret = after_secret && !name.contains('.') && row(&name).is_none();
        pairs.push(Pair { line: n + 1, name, value, continues_secret });
    }
    Ok(pairs)
}

/// The key ends at the first `=`, `:` or blank that no backslash stands before.
fn split(line: &str) -> std::result::Result<(String, String), String> {
    let mut escaped = false;
    let end = line.char_indices().find(|&(_, c)| {
        let ends = !escaped && (matches!(c, '=' | ':') || c.is_whitespace());
        escaped = c == '\\' && !escaped;
        ends
    });
    let Some((at, _)) = end else { return Ok((unescape(line)?, String::new())) };
    let rest = line[at..].trim_start();
    let rest = rest.trim_prefix(['=', ':']).trim_start();
    let name = unescape(&line[..at])?;
    match unescape(rest.trim_end()) {
        Err(_) if is_secret(&name, rest) => {
            Err("invalid \\u escape; write a backslash twice".into())
        }
        value => Ok((name, value?)),
    }
}

fn unescape(s: &str) -> std::result::Result<String, String> {
    let mut units: Vec<u16> = Vec::with_capacity(s.len());
    let mut chars = s.chars();
    while let Some(c) = chars.next() {
        let c = match c {
            '\\' => match chars.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u') => {
                    let hex: String = chars.by_ref().take(4).collect();
                    let unit =
                        (hex.len() == 4).then(|| u16::from_str_radix(&hex, 16).ok()).flatten();
                    units.push(unit.ok_or_else(|| {
                        format!("\\u{hex} is not a valid escape; write a backslash twice")
                    })?);
                    continue;
                }
                Some(c) => c,
                None => continue,
            },
            c => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).map_err(|_| "a \\u escape is an unpaired surrogate".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes `bytes` to a file and reads it; the pairs as lines, or the message behind the file's
    /// name.
    fn diagnostics(bytes: &[u8]) -> String {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties");
        std::fs::write(&file, bytes).unwrap();
        match read(&file) {
            Ok(pairs) => pairs.iter().flat_map(|(k, v)| [k, "=", v, "\n"]).collect(),
            Err(e) => e.to_string().replace(&file.display().to_string(), "F"),
        }
    }

    #[test]
    fn javas_forms_are_read() {
        let text = "# comment\n! comment\n\n a=b\nnum.partitions : 3\nlog.dirs \
                    /tmp/x\nlong=one,\\\n   \
                    two\nempty=\npath=C\\:\\\\x\nuni=\\u00e4\\ud83d\\ude00\nurl=http://x:1/?a=b\n";
        let pairs = parse(text).unwrap();
        let got: Vec<(usize, &str, &str)> =
            pairs.iter().map(|p| (p.line, p.name.as_str(), p.value.as_str())).collect();
        assert_eq!(
            got,
            [
                (4, "a", "b"),
                (5, "num.partitions", "3"),
                (6, "log.dirs", "/tmp/x"),
                (7, "long", "one,two"),
                (9, "empty", ""),
                (10, "path", "C:\\x"),
                (11, "uni", "ä😀"),
                (12, "url", "http://x:1/?a=b"),
            ]
        );
        assert_eq!(parse("a=b\n=c\n").unwrap_err().0, 2);
    }

    #[test]
    fn file_encoding_does_not_change_properties() {
        let plain = "# größe\nlog.dirs=/tmp/ä\nnum.partitions=3\n";
        let want = "log.dirs=/tmp/ä\nnum.partitions=3\n";
        let utf16 = |big: bool| {
            let bytes = |u: u16| if big { u.to_be_bytes() } else { u.to_le_bytes() };
            format!("\u{feff}{plain}").encode_utf16().flat_map(bytes).collect::<Vec<u8>>()
        };
        let latin: Vec<u8> = plain.chars().map(|c| u8::try_from(u32::from(c)).unwrap()).collect();
        for (form, bytes) in [
            ("UTF-8", plain.as_bytes().to_vec()),
            ("with a mark", format!("\u{feff}{plain}").into_bytes()),
            ("UTF-16", utf16(false)),
            ("UTF-16, big end first", utf16(true)),
            ("of Windows", plain.replace('\n', "\r\n").into_bytes()),
            ("of an old Mac", plain.replace('\n', "\r").into_bytes()),
            ("spaces at the end", plain.replace('\n', "  \t\n").into_bytes()),
            ("blanks", plain.replace('=', " ").into_bytes()),
            ("colons", plain.replace('=', ": ").into_bytes()),
            ("escapes", plain.replace("/tmp/ä", "/tmp/\\u00E4").into_bytes()),
            ("no end", plain.trim_end().as_bytes().to_vec()),
        ] {
            assert_eq!(diagnostics(&bytes), want, "{form}");
        }
        let refusal = |line| format!("F: line {line} is not valid text; save the file as UTF-8.");
        assert_eq!(diagnostics(&latin), refusal(1));
        assert_eq!(diagnostics(&[utf16(false), vec![b'x']].concat()), refusal(4));
    }

    #[test]
    fn config_providers_resolve_values() {
        let dir = tempfile::tempdir().unwrap();
        let here = dir.path().display();
        std::fs::write(dir.path().join("rack"), "r7\n").unwrap();
        std::fs::write(dir.path().join("more.properties"), "parts: 12\n").unwrap();
        let classes = "config.providers=env, file,dir\n\
            config.providers.env.class=\
            org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
            config.providers.file.class=\
            org.apache.kafka.common.config.provider.FileConfigProvider\n\
            config.providers.dir.class=\
            org.apache.kafka.common.config.provider.DirectoryConfigProvider\n";
        let message = |text: &str| diagnostics(format!("{classes}{text}").as_bytes());

        assert_eq!(
            message(&format!("num.partitions=${{file:{here}/more.properties:parts}}")),
            "num.partitions=12\n"
        );
        assert_eq!(
            message(&format!("broker.rack=a-${{dir:{here}:rack}}-${{other:x}}")),
            "broker.rack=a-r7-${other:x}\n"
        );
        assert_eq!(
            message("log.dirs=${env:CARGO_MANIFEST_DIR}/x"),
            format!("log.dirs={}/x\n", env!("CARGO_MANIFEST_DIR"))
        );

        assert_eq!(
            message("log.dirs=${env:NO_SUCH_NAME}"),
            "F, line 5: the environment has no NO_SUCH_NAME."
        );
        let fenced = format!(
            "config.providers.dir.param.allowed.paths={here}/inner\n\
             broker.rack=${{dir:{here}:rack}}"
        );
        assert!(
            message(&fenced).contains("outside of the provider's allowed.paths"),
            "{}",
            message(&fenced)
        );
        assert!(
            diagnostics(b"config.providers=v\nconfig.providers.v.class=com.example.Vault")
                .contains("com.example.Vault is not supported")
        );
    }

    #[test]
    fn errors_name_the_line_and_cause() {
        for (text, expected_lines) in [
            (
                "num.partitions=3\nnum.partitons=4\n",
                "F, line 2: No such configuration property: \"num.partitons\" (did you mean \
                 \"num.partitions\"?).",
            ),
            ("a\\\n b\nbroker.rack=\"r1\"", "F, line 1: No such configuration property: \"ab\"."),
            (
                "broker.rack=\"r1\"",
                "F, line 1: the quotes would be part of broker.rack; write broker.rack=r1.",
            ),
            (
                "\nlog.dirs=/data # here",
                "F, line 2: \"# here\" would be part of log.dirs; a comment needs a line of its \
                 own.",
            ),
            (
                "num.partitions=3 # three",
                "F, line 1: \"# three\" would be part of num.partitions; a comment needs a line of \
                 its own.",
            ),
            (
                "broker.id=0\nnode.id=1",
                "F, line 2: node.id=1 conflicts with broker.id=0 in line 1.",
            ),
            (
                "log.dirs=C:\\users",
                "F, line 1: \\users is not a valid escape; write a backslash twice.",
            ),
            ("log.dirs=/a\0", "F: line 1 is not valid text; save the file as UTF-8."),
        ] {
            assert_eq!(diagnostics(text.as_bytes()), expected_lines);
        }
        assert_eq!(
            diagnostics(b"num.partitions=3\nbroker.id=1\nnum.partitions=4\nnode.id=1"),
            "num.partitions=4\nnode.id=1\n"
        );
    }
}
