//! Meta-commands of the prompt, including those of psql, DuckDB and sqlite3.

/// A line that is not SQL.
#[derive(Debug, PartialEq, Eq)]
pub enum MetaCommand {
    Help,
    Exit,
    /// The same as these statements.
    Statements(String),
    /// The statements of a file.
    File(String),
    /// There is no such command here; what to do instead.
    Unsupported(String),
}

/// None: it is a statement, or the beginning of one.
pub fn parse_meta_command(text: &str) -> Option<MetaCommand> {
    let line = text.trim().trim_end_matches(';').trim_end();
    let (word, rest) =
        line.split_once(char::is_whitespace).map_or((line, ""), |(w, r)| (w, r.trim()));
    let lower = word.to_ascii_lowercase();
    match (lower.as_str(), rest) {
        ("help" | "?", "") => return Some(MetaCommand::Help),
        ("exit" | "quit", "") => return Some(MetaCommand::Exit),
        _ if !lower.starts_with(['\\', '.']) => return None,
        _ => {}
    }
    let statements = |text: String| Some(MetaCommand::Statements(text));
    // `\d+` is the verbose form of `\d`.
    match lower[1..].trim_end_matches('+') {
        "q" | "quit" | "exit" => Some(MetaCommand::Exit),
        "h" | "?" | "help" => Some(MetaCommand::Help),
        "d" | "dt" | "dv" | "dm" | "tables" | "schema" if rest.is_empty() => {
            statements("SHOW TABLES".to_owned())
        }
        "d" | "dt" | "dv" | "dm" | "schema" => statements(format!("DESCRIBE {rest}")),
        "l" | "list" | "databases" | "topics" => statements("SHOW TOPICS".to_owned()),
        "i" | "ir" | "read" | "include" if !rest.is_empty() => {
            Some(MetaCommand::File(rest.trim_matches('\'').to_owned()))
        }
        "c" | "connect" | "open" => Some(MetaCommand::Unsupported(format!(
            "{word}: to use another cluster, start `wellhead shell HOST:PORT`"
        ))),
        "x" | "mode" | "json" | "a" => Some(MetaCommand::Unsupported(format!(
            "{word}: `wellhead shell --json` prints rows as JSON"
        ))),
        "copy" | "import" => Some(MetaCommand::Unsupported(format!(
            "{word}: `wellhead load FILE` loads files into topics"
        ))),
        _ => Some(MetaCommand::Unsupported(format!(
            "{word} is not a command; help lists them, and statements end with ;"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_of_other_shells_are_accepted_or_explained() {
        let statements = |text: &str| Some(MetaCommand::Statements(text.to_owned()));
        for (text, want) in [
            ("help", Some(MetaCommand::Help)),
            ("\\?", Some(MetaCommand::Help)),
            ("EXIT;", Some(MetaCommand::Exit)),
            ("\\q", Some(MetaCommand::Exit)),
            (".quit", Some(MetaCommand::Exit)),
            ("\\d", statements("SHOW TABLES")),
            (" \\dt+ ", statements("SHOW TABLES")),
            (".tables", statements("SHOW TABLES")),
            ("\\d orders;", statements("DESCRIBE orders")),
            ("\\d+ \"My Orders\"", statements("DESCRIBE \"My Orders\"")),
            (".schema orders", statements("DESCRIBE orders")),
            ("\\l", statements("SHOW TOPICS")),
            ("\\i report.sql", Some(MetaCommand::File("report.sql".to_owned()))),
            ("SELECT 1", None),
            ("help me", None),
            ("exit_code", None),
            ("", None),
        ] {
            assert_eq!(parse_meta_command(text), want, "{text}");
        }
        for (text, part) in [
            ("\\x", "--json"),
            ("\\c other", "HOST:PORT"),
            ("\\timing", "\\timing is not a command"),
            (".", "help"),
        ] {
            assert!(
                matches!(parse_meta_command(text), Some(MetaCommand::Unsupported(m)) if m.contains(part)),
                "{text}"
            );
        }
    }
}
