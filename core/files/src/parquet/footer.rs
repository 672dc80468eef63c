//! Reads a Parquet footer and corrects what some writers get wrong in it.
//!
//! Wrong row counts and dictionary offsets are corrected; such a file is read without filter
//! pushdown.

use arrow_schema::{DataType, FieldRef, Fields, Schema, TimeUnit};
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::Type;
use parquet::errors::Result;
use parquet::file::metadata::{
    ColumnChunkMetaData, FileMetaData, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData,
};
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

/// The repaired footer. INT96 timestamps (Spark, Hive, Impala) are read as microseconds, because
/// nanoseconds overflow before 1677 and after 2262.
pub fn load(file: &File) -> Result<ArrowReaderMetadata> {
    let footer = ParquetMetaDataReader::new().parse_and_finish(file)?;
    let footer = Arc::new(if needs_repair(&footer) { repair(&footer)? } else { footer });
    let inferred = ArrowReaderMetadata::try_new(footer.clone(), ArrowReaderOptions::new())?;
    if !int96_leaves(&inferred).any(|int96| int96) {
        return Ok(inferred);
    }
    let mut leaves = int96_leaves(&inferred);
    let fields: Fields =
        inferred.schema().fields().iter().map(|f| in_microseconds(f, &mut leaves)).collect();
    let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
    ArrowReaderMetadata::try_new(footer, options)
}

/// Whether an engine that trusts this Parquet file's footer would misread the file.
pub fn footer_needs_repair(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| {
        ParquetMetaDataReader::new().parse_and_finish(&file).is_ok_and(|f| needs_repair(&f))
    })
}

/// For each leaf column in depth-first order, whether it is stored as INT96.
pub fn int96_leaves(metadata: &ArrowReaderMetadata) -> impl Iterator<Item = bool> {
    metadata.parquet_schema().columns().iter().map(|c| c.physical_type() == Type::INT96)
}

fn in_microseconds(field: &FieldRef, int96: &mut dyn Iterator<Item = bool>) -> FieldRef {
    let mut child = |f| in_microseconds(f, int96);
    let ty = match field.data_type() {
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(child).collect()),
        DataType::List(of) => DataType::List(child(of)),
        DataType::LargeList(of) => DataType::LargeList(child(of)),
        DataType::ListView(of) => DataType::ListView(child(of)),
        DataType::LargeListView(of) => DataType::LargeListView(child(of)),
        DataType::FixedSizeList(of, n) => DataType::FixedSizeList(child(of), *n),
        DataType::Map(of, sorted) => DataType::Map(child(of), *sorted),
        leaf => match (int96.next(), leaf) {
            (Some(true), DataType::Timestamp(_, zone)) => {
                DataType::Timestamp(TimeUnit::Microsecond, zone.clone())
            }
            (Some(true), _) => DataType::Timestamp(TimeUnit::Microsecond, None),
            _ => leaf.clone(),
        },
    };
    Arc::new(field.as_ref().clone().with_data_type(ty))
}

fn needs_repair(footer: &ParquetMetaData) -> bool {
    let wrong = |g: &RowGroupMetaData| {
        g.num_rows() != group_rows(g) || g.columns().iter().any(has_false_dictionary)
    };
    footer.file_metadata().num_rows() != total_rows(footer) || footer.row_groups().iter().any(wrong)
}

fn repair(footer: &ParquetMetaData) -> Result<ParquetMetaData> {
    let mut groups = Vec::new();
    for group in footer.row_groups() {
        let mut group = group.clone().into_builder().set_num_rows(group_rows(group)).build()?;
        for column in group.columns_mut().iter_mut().filter(|c| has_false_dictionary(c)) {
            *column = column.clone().into_builder().set_dictionary_page_offset(None).build()?;
        }
        groups.push(group);
    }
    let file = footer.file_metadata();
    let file = FileMetaData::new(
        file.version(),
        total_rows(footer),
        file.created_by().map(str::to_owned),
        file.key_value_metadata().cloned(),
        file.schema_descr_ptr(),
        file.column_orders().cloned(),
    );
    Ok(ParquetMetaData::new(file, groups))
}

fn total_rows(footer: &ParquetMetaData) -> i64 {
    footer.row_groups().iter().map(group_rows).fold(0, i64::saturating_add)
}

/// A column that does not repeat has one value per row, nulls included.
fn group_rows(group: &RowGroupMetaData) -> i64 {
    let flat = group.columns().iter().filter(|c| c.column_descr().max_rep_level() == 0);
    let values = flat.map(ColumnChunkMetaData::num_values).max();
    values.filter(|n| *n > 0).unwrap_or(group.num_rows()).max(0)
}

/// Some writers store the offset 0, where the file's magic number is, for "no dictionary".
fn has_false_dictionary(column: &ColumnChunkMetaData) -> bool {
    column.dictionary_page_offset().is_some_and(|offset| offset <= 0)
}
