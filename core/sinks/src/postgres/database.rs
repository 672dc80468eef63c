//! A connection to one schema of a PostgreSQL database, and a sink's table within it.

use super::commit::PostgresTarget;
use super::session::Server;
use super::table::Table;
use crate::io::Io;
use crate::policy::{Policy, WriteMode};
use crate::relation::Relation;
use crate::target::{Connection, Destination, Environment, Target};
use std::fmt;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_base::env::Rng;
use wellhead_bucket::options::Options;

pub struct Database {
    server: Server,
    schema: String,
}

impl Database {
    pub fn parse(url: &str, options: &mut Options<'_>) -> Result<Database> {
        let server = Server::parse(url, options)?;
        Ok(Database { server, schema: options.get("schema").unwrap_or("public").to_owned() })
    }
}

impl Connection for Database {
    fn upserts(&self) -> bool {
        true
    }

    fn destination(
        &self,
        options: &mut Options<'_>,
        source: &Relation,
    ) -> Result<Arc<dyn Destination>> {
        let table = Table::new(&self.schema, options, source)?;
        Ok(Arc::new(DatabaseTable { server: self.server.clone(), table }))
    }
}

struct DatabaseTable {
    server: Server,
    table: Table,
}

impl Destination for DatabaseTable {
    fn default_policy(&self) -> Policy {
        let mode = if self.table.key.is_empty() { WriteMode::Append } else { WriteMode::Upsert };
        Policy {
            mode,
            commit_interval_ms: 1_000,
            commit_bytes: 4 << 20,
            aligns_commits: true,
            ..Policy::default()
        }
    }

    fn table(&self) -> Option<&str> {
        Some(&self.table.name)
    }

    fn target(&self, io: Io, _: Rng, policy: &Policy, _: &Environment) -> Box<dyn Target> {
        Box::new(PostgresTarget::new(io, self.server.clone(), self.table.clone(), policy.clone()))
    }
}

impl fmt::Display for DatabaseTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "table {} (from topic {})", self.table.name, self.table.topic)
    }
}
