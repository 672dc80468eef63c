//! Hive-style partition columns in folder names, such as `sales/year=2024/month=1/part-0.parquet`.
//! This module finds the columns and their types; the reader adds the values.

use percent_encoding::percent_decode_str;
use std::path::{Path, PathBuf};
use wellhead_expr::Type;

const NULL_PARTITION: &str = "__HIVE_DEFAULT_PARTITION__";

#[derive(Clone, Debug, Default)]
pub struct HivePartitioning {
    /// The folder above the partition folders.
    pub root: PathBuf,
    pub columns: Vec<(String, Type)>,
}

/// The directory above the first `name=value`, and the partition values below it.
fn split(path: &Path) -> (PathBuf, Vec<(String, String)>) {
    let parts: Vec<_> = path.parent().map_or_default(|p| p.components().collect());
    let text = |i: usize| {
        Path::new(&parts[i])
            .to_str()
            .and_then(|t| t.split_once('='))
            .filter(|(name, _)| !name.is_empty())
    };
    let first = (0..parts.len()).find(|i| text(*i).is_some()).unwrap_or(parts.len());
    let value =
        |v: &str| percent_decode_str(v).decode_utf8().map_or_else(|_| v.to_owned(), String::from);
    let values =
        (first..parts.len()).map_while(text).map(|(n, v)| (n.to_owned(), value(v))).collect();
    (parts[..first].iter().collect(), values)
}

impl HivePartitioning {
    /// The partition columns, if all files share one root and the same column names. Otherwise
    /// empty.
    pub fn of<'a>(paths: impl Iterator<Item = &'a Path>) -> HivePartitioning {
        let all: Vec<_> = paths.map(split).collect();
        let Some((root, first)) = all.first() else { return HivePartitioning::default() };
        let names =
            |values: &[(String, String)]| values.iter().map(|(n, _)| n.clone()).collect::<Vec<_>>();
        if first.is_empty()
            || all.iter().any(|(r, values)| r != root || names(values) != names(first))
        {
            return HivePartitioning::default();
        }
        let ty = |i: usize| {
            let whole = |v: &str| v == NULL_PARTITION || v.parse::<i64>().is_ok();
            if all.iter().all(|(_, values)| whole(&values[i].1)) { Type::Int } else { Type::String }
        };
        HivePartitioning {
            root: root.clone(),
            columns: names(first).into_iter().enumerate().map(|(i, n)| (n, ty(i))).collect(),
        }
    }
    /// A file's value of a partition column. The inner `None` is null.
    pub fn value(&self, path: &Path, column: &str) -> Option<Option<String>> {
        let text = split(path).1.into_iter().find(|(n, _)| n == column)?.1;
        self.columns
            .iter()
            .any(|(n, _)| n == column)
            .then_some(Some(text).filter(|t| t != NULL_PARTITION))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_folders_are_columns() {
        let of = |paths: &[&str]| HivePartitioning::of(paths.iter().map(Path::new));
        let f = of(&[
            "s/year=2024/land=C%C3%B4te/a.csv",
            "s/year=2023/land=__HIVE_DEFAULT_PARTITION__/b.csv",
        ]);
        assert_eq!(
            (f.root.to_str(), f.columns.as_slice()),
            (Some("s"), &[("year".to_owned(), Type::Int), ("land".to_owned(), Type::String)][..])
        );
        assert_eq!(
            f.value(Path::new("s/year=2023/land=x/b.csv"), "year"),
            Some(Some("2023".to_owned()))
        );
        assert_eq!(
            f.value(Path::new("s/year=2023/land=__HIVE_DEFAULT_PARTITION__/b.csv"), "land"),
            Some(None)
        );
        assert_eq!(
            f.value(Path::new("s/year=2024/land=C%C3%B4te/a.csv"), "land"),
            Some(Some("C\u{f4}te".to_owned()))
        );
        // Files that do not lie in the same order have no such columns.
        assert!(of(&["s/year=2024/a.csv", "s/b.csv"]).columns.is_empty());
        assert!(of(&["a.csv"]).columns.is_empty());
    }
}
