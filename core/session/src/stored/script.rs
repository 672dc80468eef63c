//! Builds the request for one statement of a script, with what the cluster must know of the others.

use super::protocol::{Execute, Files, random_id};
use base64::prelude::{BASE64_STANDARD, Engine};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::expr::Scalar;
use wellhead_sql::parse::Grammar;
use wellhead_sql::syntax::{Parsed, Statement};

/// For `Execute::following`. A request has at most 1 MiB.
const CONTEXT_BYTES_MAX: usize = 128 << 10;

/// Parses a script, which may have the statements that only a server executes.
pub fn parse_script(script: &str) -> Result<Vec<Parsed>> {
    wellhead_sql::parse::parse_script(script, Grammar::Cluster)
}

/// The request for `script[at]`. `files` returns those of a statement, by its index.
pub fn request(
    script: &[Parsed],
    at: usize,
    files: &dyn Fn(usize) -> Result<Files>,
) -> Result<Execute> {
    let replaces = matches!(
        script[at].statement,
        Statement::Replace(_) | Statement::NamedInsert(..) | Statement::CreatePipeline(_)
    );
    let definitions = (at + 1..script.len()).take_while(|i| replaces && is_definition(&script[*i]));
    // A missing file is reported when its own statement runs.
    let following = definitions.map_while(|i| Some((script[i].text.clone(), files(i).ok()?)));
    let mut bytes = 0;
    let following = following.take_while(|(text, files)| {
        bytes += text.len() + files.values().map(String::len).sum::<usize>();
        bytes <= CONTEXT_BYTES_MAX
    });
    let following: Vec<_> = following.collect();
    let positions = script[at + 1..].iter().map(|s| (s.position.line, s.position.column));
    Ok(Execute {
        text: script[at].positioned_text(),
        files: files(at)?,
        request_id: random_id()?,
        is_retry: false,
        following_positions: positions.take(following.len()).collect(),
        following,
        updated: Vec::new(),
    })
}

/// The request that the client sends after this one, if that is for a definition.
pub fn next_request(mut request: Execute) -> Result<Option<Execute>> {
    if request.following.is_empty() || request.following_positions.is_empty() {
        return Ok(None);
    }
    let ((text, files), (line, column)) =
        (request.following.remove(0), request.following_positions.remove(0));
    let pad = |with: &str, to: u64| with.repeat((to as usize).clamp(1, CONTEXT_BYTES_MAX) - 1);
    let text = [pad("\n", line), pad(" ", column), text].concat();
    Ok(Some(Execute { text, files, request_id: random_id()?, ..request }))
}

/// Any CREATE that is stored.
fn is_definition(Parsed { statement, .. }: &Parsed) -> bool {
    matches!(
        statement.body(),
        Statement::CreateSink(_) | Statement::CreatePipeline(_) | Statement::Insert { .. }
    ) || statement.created_name().is_some()
}

/// Reads the files that a statement's options name, because the server opens none.
pub(super) fn read_files(statement: &Statement) -> Result<Files> {
    let mut files = Files::new();
    let with = statement.relation_options();
    for (option, value) in with.iter().filter(|(option, _)| option.ends_with("_file")) {
        let Scalar::String(path) = value else { continue };
        let content = if option.ends_with("descriptors_file") {
            std::fs::read(path).map(|bytes| BASE64_STANDARD.encode(bytes))
        } else {
            std::fs::read_to_string(path)
        };
        let unreadable =
            |e| Error::new(Code::FS, format!("the option {option}: {path} cannot be read: {e}"));
        files.insert(option.clone(), content.map_err(unreadable)?);
    }
    Ok(files)
}
