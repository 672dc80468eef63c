//! Waiting for stored queries.

use super::RequestField;
use std::time::Duration;
use wellhead::pipelines::Client;
use wellhead_base::Result;

pub fn wait_for(client: &Client, r: &RequestField<'_>, timeout: Duration) -> Result<String> {
    let version = r.get("version").text()?.parse()?;
    client.wait_for(r.get("name").text()?, &version, timeout).map(|()| "{}".to_owned())
}
