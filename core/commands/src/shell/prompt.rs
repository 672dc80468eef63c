//! The interactive prompt, with editing and history. Input is read on its own thread, so shutdown
//! does not wait for a key.

use super::history::History;
use super::meta_commands::{MetaCommand, parse_meta_command};
use super::read_file;
use super::session::Session;
use crate::fail::{CommandResult, Failure};
use crate::stderr::print_status;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::{Hint, Hinter};
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Config, Context, Editor, Helper};
use std::io::{IsTerminal, Write};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;
use wellhead::streams::sql::is_complete;
use wellhead_sys::TerminalMode;

const HELP: &str = "Statements are PostgreSQL's, and end with ;
  CREATE TABLE name (column type [PRIMARY KEY], ...)
  CREATE STREAM name (column type, ...) WITH (topic = '...')   declares a topic's columns
  CREATE MATERIALIZED VIEW name AS SELECT ...                  stays up to date
  CREATE SINK name FROM name WITH (connection = '...')
  CREATE TEMPORARY STREAM | TABLE | VIEW ...                   ends with this session
  SELECT ...   INSERT ...   UPDATE ...   DELETE ...
  SELECT ... EMIT CHANGES [LIMIT n]                            follows a result until Ctrl-C
  SHOW TOPICS | STREAMS | TABLES | SINKS | QUERIES   DESCRIBE name   EXPLAIN name | SELECT ...
  PAUSE name   RESUME name   TERMINATE query   DROP TABLE | MATERIALIZED VIEW | SINK name
\\d lists the tables, \\d name the columns of one, and \\i FILE runs a file.
exit ends the session. The cluster keeps what the statements have created.";

/// Words after which a name or an expression stands, for the tab key.
const WORDS: [&str; 48] = [
    "CREATE",
    "STREAM",
    "TABLE",
    "GLOBAL",
    "MATERIALIZED",
    "VIEW",
    "TEMPORARY",
    "SELECT",
    "FROM",
    "WHERE",
    "GROUP",
    "BY",
    "HAVING",
    "EMIT",
    "CHANGES",
    "FINAL",
    "EVERY",
    "LIMIT",
    "INSERT",
    "INTO",
    "VALUES",
    "UPDATE",
    "SHOW",
    "TOPICS",
    "STREAMS",
    "TABLES",
    "QUERIES",
    "DESCRIBE",
    "EXPLAIN",
    "TERMINATE",
    "SINK",
    "SINKS",
    "PAUSE",
    "REPLAY",
    "RESUME",
    "SKIP",
    "DROP",
    "DELETE",
    "TOPIC",
    "TUMBLE",
    "HOP",
    "SESSION",
    "GRACE",
    "JOIN",
    "LEFT",
    "WITHIN",
    "WITH",
    "KEY",
];

struct EditorHelper {
    /// Streams, tables and queries.
    names: Vec<String>,
}
impl Validator for EditorHelper {
    fn validate(&self, cx: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        Ok(if complete(cx.input()) {
            ValidationResult::Valid(None)
        } else {
            ValidationResult::Incomplete
        })
    }
}
impl Completer for EditorHelper {
    type Candidate = String;
    fn complete(
        &self,
        line: &str,
        pos: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..pos]
            .rfind(|c: char| !c.is_alphanumeric() && c != '_')
            .map_or(0, |i| i + line[i..].chars().next().map_or(1, char::len_utf8));
        let typed = &line[start..pos];
        if typed.is_empty() {
            return Ok((pos, Vec::new()));
        }
        let lower = typed.to_lowercase();
        let upper = typed.chars().all(|c| !c.is_lowercase());
        let mut found: Vec<String> =
            self.names.iter().filter(|n| n.to_lowercase().starts_with(&lower)).cloned().collect();
        let words = WORDS.iter().filter(|w| w.to_lowercase().starts_with(&lower));
        found.extend(words.map(|w| if upper { (*w).to_owned() } else { w.to_lowercase() }));
        Ok((start, found))
    }
}
/// The hint shown after an incomplete statement until the next key press.
struct ContinuationHint(&'static str);
impl Hint for ContinuationHint {
    fn display(&self) -> &str {
        self.0
    }
    fn completion(&self) -> Option<&str> {
        None
    }
}
impl Hinter for EditorHelper {
    type Hint = ContinuationHint;
    fn hint(&self, line: &str, pos: usize, _: &Context<'_>) -> Option<ContinuationHint> {
        (pos == line.len() && line.ends_with('\n') && !complete(line))
            .then_some(ContinuationHint("  (a ; ends the statement)"))
    }
}
impl Highlighter for EditorHelper {}
impl Helper for EditorHelper {}

/// Whether a text can be run: it is a word for the prompt itself, nothing at all, or ends with a
/// semicolon that ends a statement.
fn complete(text: &str) -> bool {
    text.trim().is_empty() || parse_meta_command(text).is_some() || is_complete(text)
}

/// To the terminal; one that was closed meanwhile ends the session when the next line is read.
fn print_line(line: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// How often a session that waits for a line looks whether it shall end.
const SHUTDOWN_POLL_INTERVAL: Duration = Duration::from_millis(200);

fn editor() -> rustyline::Result<Editor<EditorHelper, FileHistory>> {
    let config = Config::builder().auto_add_history(true).max_history_size(10_000)?.build();
    Editor::with_config(config)
}

/// Reads a line for each list of names, which the tab key then knows.
fn read_lines(asks: Receiver<Vec<String>>, lines: &Sender<rustyline::Result<String>>) {
    let mut editor = match editor() {
        Ok(e) => e,
        Err(e) => return drop(lines.send(Err(e))),
    };
    let history = History::find(|name| std::env::var_os(name));
    if let Some(f) = history.as_ref().and_then(History::to_read) {
        let _ = editor.load_history(f);
    }
    for names in asks {
        editor.set_helper(Some(EditorHelper { names }));
        let line = editor.readline("wellhead> ");
        // At once: a terminal may be closed at any time.
        if line.is_ok()
            && let Some(Ok(f)) = history.as_ref().map(History::to_write)
        {
            let _ = editor.append_history(f);
        }
        if lines.send(line).is_err() {
            return;
        }
    }
}

/// Restores the terminal mode after an abandoned line.
fn restore_terminal(terminal: Option<&TerminalMode>) {
    if let Some(t) = terminal {
        t.restore();
        // Disable bracketed paste.
        print_line("\x1b[?2004l");
    }
}

pub fn run(session: &mut Session) -> CommandResult {
    let terminal = TerminalMode::current().ok();
    let ((ask, asks), (lines, typed)) = (mpsc::channel(), mpsc::channel());
    let reader = std::thread::Builder::new().name("prompt".into());
    reader
        .spawn(move || read_lines(asks, &lines))
        .map_err(|e| Failure::new(format!("Cannot start threads: {e}")))?;
    print_line(format_args!(
        "wellhead shell {} at {}. Statements end with ; and help shows them.",
        wellhead::VERSION_AND_COMMIT,
        session.bootstrap()
    ));

    loop {
        // If the terminal is unreadable, the thread reports it and exits.
        let _ = ask.send(session.names());
        let line = loop {
            match typed.recv_timeout(SHUTDOWN_POLL_INTERVAL) {
                Err(mpsc::RecvTimeoutError::Timeout) if !session.shutdown_requested() => {}
                other => break other,
            }
        };

        match line {
            Ok(Ok(text)) => {
                // A mistake ends a statement and not the session.
                let done = match parse_meta_command(&text) {
                    Some(MetaCommand::Exit) => break,
                    Some(MetaCommand::Help) => {
                        print_line(HELP);
                        Ok(())
                    }
                    Some(MetaCommand::Statements(same)) => session.script(&same),
                    Some(MetaCommand::File(path)) => {
                        read_file(path.as_ref()).and_then(|text| session.script(&text))
                    }
                    Some(MetaCommand::Unsupported(instead)) => Err(Failure::new(instead)),
                    None => session.script(&text),
                };
                if let Err(e) = done {
                    print_status(e);
                }
            }
            Ok(Err(ReadlineError::Interrupted)) => {}
            Ok(Err(ReadlineError::Eof)) => break,
            // After the terminal closes, shut down the session gracefully.
            Ok(Err(_)) if session.shutdown_requested() || !std::io::stdin().is_terminal() => break,
            Ok(Err(e)) => return Err(Failure::new(format!("The terminal cannot be read: {e}"))),
            Err(_) => {
                restore_terminal(terminal.as_ref());
                break;
            }
        }

        if session.shutdown_requested() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustyline::history::DefaultHistory;

    #[test]
    fn a_statement_ends_with_its_semicolon() {
        for (text, want) in [
            ("", true),
            ("  \n", true),
            ("help", true),
            ("EXIT;", true),
            ("SELECT 1", false),
            ("SELECT 1;", true),
            ("SELECT ';'", false),
            ("SELECT 'it''s;' ;  ", true),
            ("SELECT \"a;b\"\nFROM t", false),
            ("SELECT 1; -- done", true),
            ("SELECT 1 -- not; yet", false),
            ("SELECT 1 /* ; */", false),
            ("SELECT 1; /* so */", true),
            ("SELECT 'open;", false),
            ("SHOW TOPICS; SELECT 1", false),
        ] {
            assert_eq!(complete(text), want, "{text}");
        }
    }

    #[test]
    fn tab_completes_names_and_keywords() {
        let lines = EditorHelper { names: vec!["orders".into(), "Offers".into()] };
        let history = DefaultHistory::new();
        let of = |line: &str| lines.complete(line, line.len(), &Context::new(&history)).unwrap();
        assert_eq!(of("SELECT * FROM o"), (14, vec!["orders".to_owned(), "Offers".to_owned()]));
        assert_eq!(of("sel"), (0, vec!["select".to_owned()]));
        assert_eq!(of("SELECT x EMIT CH"), (14, vec!["CHANGES".to_owned()]));
        assert_eq!(of("SELECT "), (7, vec![]));
        assert_eq!(of("é or"), (3, vec!["orders".to_owned()]));
    }
}
