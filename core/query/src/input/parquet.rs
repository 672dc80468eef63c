//! Parquet files as one table: their common schema, and their Hive partition columns.

use super::{InputSource, Table, column_type, sql_type};
use arrow_schema::{DataType, Field, Schema, TimeUnit};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::col;
use wellhead_files::HivePartitioning;
use wellhead_sql::SqlType;
use wellhead_sql::typing::{Typed, common_type};

/// Whether DataFusion can read the file. The extension alone does not show that.
pub fn is_parquet(path: &Path) -> bool {
    let mut magic = [0; 4];
    path.extension().is_some_and(|e| e.eq_ignore_ascii_case("parquet"))
        && File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok()
        && magic == *b"PAR1"
        && !wellhead_files::footer_needs_repair(path)
}

pub fn table(paths: Vec<PathBuf>) -> Result<Table> {
    let partitioning = HivePartitioning::of(paths.iter().map(PathBuf::as_path));
    // Each column, with the first file that has it.
    let mut merged: Vec<(Field, SqlType, &Path)> = Vec::new();
    for path in &paths {
        let info = wellhead_files::parquet_info(path).map_err(|e| {
            Error::invalid_arg(format!("{} cannot be read: {}", path.display(), e.message()))
        })?;
        for field in info.schema.fields() {
            let (name, mut arrow) = (field.name(), field.data_type().clone());
            let is_uuid = info.uuids.contains(name);
            let ty = if is_uuid { SqlType::String } else { column_type(field, &info.beyond) };
            if info.beyond.contains(name) {
                arrow = ty.arrow();
            }

            match merged.iter_mut().find(|(known, ..)| known.name() == name) {
                _ if partitioning.columns.iter().any(|(column, _)| column == name) => {}
                None => merged.push((Field::new(name, arrow, true), ty, path)),
                Some((known, ..)) if *known.data_type() == arrow => {}
                Some((known, known_type, first)) => {
                    let both = widen(known.data_type(), &arrow).ok_or_else(|| {
                        let (first, second) = (first.display(), path.display());
                        Error::invalid_arg(format!(
                            "column \"{name}\" is {known_type} in {first} and {ty} in {second}: \
                             query the files separately"
                        ))
                    })?;
                    (*known_type, *known) = (sql_type(&both), Field::new(name, both, true));
                }
            }
        }
    }

    let (mut columns, fields): (Vec<_>, Vec<_>) =
        merged.into_iter().map(|(field, ty, _)| ((field.name().clone(), ty), field)).unzip();
    columns.extend(partitioning.columns.iter().map(|(name, ty)| (name.clone(), ty.into())));
    let row_bytes = paths.iter().filter_map(|path| wellhead_files::parquet_row_bytes(path)).max();
    Ok(Table {
        columns,
        schema: Arc::new(Schema::new(fields)),
        source: InputSource::Parquet(paths),
        partitioning: Some(Arc::new(partitioning)),
        row_bytes: row_bytes.unwrap_or(0),
    })
}

/// A type that holds the values of both.
fn widen(a: &DataType, b: &DataType) -> Option<DataType> {
    let types = [a, b].map(sql_type);
    if types.contains(&SqlType::String) && !a.is_nested() && !b.is_nested() {
        return Some(DataType::Utf8);
    }
    Some(match common_type(&types.map(|ty| Typed::new(col("column"), ty))).ok()? {
        // Nanoseconds cannot hold every time of a coarser unit.
        SqlType::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
        other => other.arrow(),
    })
}

/// The URL of an absolute path. In a plain path, DataFusion takes `[` and `*` for a pattern.
pub fn file_url(path: &Path) -> String {
    let encoded = path.as_os_str().as_encoded_bytes().iter().map(|&byte| match byte {
        _ if byte.is_ascii_alphanumeric() || b"/.-_=".contains(&byte) => char::from(byte).into(),
        _ => format!("%{byte:02X}"),
    });
    format!("file://{}", encoded.collect::<String>())
}
