//! Binds FOR SYSTEM_TIME AS OF a constant (SQL:2011). Any other time belongs to a temporal join.

use super::Binder;
use super::binder::typed_constant;
use crate::plan::{FromItem, Source, arguments};
use crate::syntax::{TableVersion, error};
use crate::{SqlType, typing};
use sqlparser::ast::{self, TableFactor};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::expr::{Expr, PROCTIME};

impl Binder<'_> {
    /// Refuses the clauses that `apply_version` would not find.
    pub fn check_versions(&self) -> Result<()> {
        for version in self.text.versions.iter().filter(|version| !version.follows_table) {
            if self.version_time(version)?.is_some() {
                let why = "FOR SYSTEM_TIME AS OF must follow the name of a table or view, once";
                return Err(error(version.position, why));
            }
        }
        Ok(())
    }

    /// The time of a view or WITH query applies to those of its tables that have none.
    pub fn apply_version(&self, factor: &TableFactor, item: &mut FromItem) -> Result<()> {
        let Some(version) = self.text.versions.iter().find(|v| v.follows(factor)) else {
            return Ok(());
        };
        let Some(time) = self.version_time(version)? else { return Ok(()) };
        let apply = &mut |item: &mut FromItem| match &mut item.source {
            Source::Scan(scan) if scan.is_table => {
                scan.as_of.get_or_insert_with(|| time.clone());
                Ok(())
            }
            Source::Scan(scan) => Err(Error::invalid_arg(format!(
                "FOR SYSTEM_TIME AS OF needs a table, and {} is not one: filter a stream with \
                 WHERE _timestamp <= ..., or declare its topic with CREATE TABLE",
                scan.name
            ))),
            _ => Ok(()),
        };
        match &mut item.source {
            Source::Query(query) | Source::Definition { query, .. } => query.visit_inputs(apply),
            _ => apply(item),
        }
    }

    /// Whether this time after JOIN is that of each left row, or processing time.
    pub fn is_temporal_join(&self, time: &ast::Expr) -> bool {
        self.expect_parameter(time, SqlType::PgTimestampTz);
        !typed_constant(time, self)
            .is_ok_and(|t| t.expr.columns().is_empty() && arguments(&t.expr, PROCTIME).is_none())
    }

    /// None for a temporal join.
    fn version_time(&self, version: &TableVersion) -> Result<Option<Expr>> {
        use SqlType::{Date, Int, String, Timestamp};
        if version.is_joined && self.is_temporal_join(&version.time) {
            return Ok(None);
        }
        let refuse = |e: Error| {
            let rule = "FOR SYSTEM_TIME AS OF needs a constant timestamp or a parameter";
            version.position.annotate(&e.wrapped(Code::INVALID_ARG, format!("{rule}: {e}")))
        };
        self.expect_parameter(&version.time, SqlType::PgTimestampTz);
        let mut time = typed_constant(&version.time, self).map_err(refuse)?;
        if let Some(pg) = self.postgres().filter(|_| !time.ty.is_integer()) {
            time = typing::postgres::to_engine(
                pg.convert(time, &SqlType::PgTimestampTz).map_err(refuse)?,
            );
        }
        if !time.expr.columns().is_empty()
            || !matches!(time.ty.widened(), Timestamp | Date | String | Int)
        {
            return Err(refuse(Error::invalid_arg(format!("{} is not one", version.time))));
        }
        Ok(Some(typing::cast(time, &Timestamp)?.expr))
    }
}
