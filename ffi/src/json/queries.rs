//! Stored queries and pull queries.

use super::RequestField;
use std::time::Duration;
use wellhead::pipelines::Client;
use wellhead::sql::Parameters;
use wellhead_base::Result;

/// Returns JSON text, because a `Value` would round decimals.
pub fn execute_sql(client: &Client, r: &RequestField<'_>, timeout: Duration) -> Result<String> {
    let results = Parameters::from_json(r.get("params").0)?
        .apply(r.get("script").text()?, |script| client.execute(script, timeout))?;
    let results: Vec<String> = results.iter().map(|r| r.to_json()).collect::<Result<_>>()?;
    Ok(format!("[{}]", results.join(",")))
}

pub fn pull_query(client: &Client, r: &RequestField<'_>, timeout: Duration) -> Result<String> {
    let key = r.get("key").list(|value| Ok(value.0.clone()))?;
    client.get(r.get("table").text()?, &key, timeout)?.to_json()
}

pub fn wait_for(client: &Client, r: &RequestField<'_>, timeout: Duration) -> Result<String> {
    let version = r.get("version").text()?.parse()?;
    client.wait_for(r.get("name").text()?, &version, timeout).map(|()| "{}".to_owned())
}

pub fn catch_up(client: &Client, timeout: Duration) -> Result<String> {
    client.catch_up(timeout).map(|()| "{}".to_owned())
}
