//! Detects a last row of totals, which would double every sum: it has a label such as `Total`, and
//! one of its numbers is the sum of its column.

use super::read::CsvSource;
use super::trimmed;
use crate::number::{self, Decimal};
use csv::ByteRecord;

/// A label begins or ends with one of these.
const WORDS: &[&str] = &[
    "total",
    "totals",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "gesamtsumme",
    "insgesamt",
    "totaal",
    "totale",
    "totalt",
    "totaux",
    "suma",
    "summa",
    "razem",
    "итого",
    "всего",
    "合計",
    "合计",
    "总计",
    "합계",
];
/// The rows may have been rounded after they were summed.
const TOLERANCE: f64 = 0.01;
const DECIMALS: [Decimal; 2] = [Decimal::Point, Decimal::Comma];

/// Whether the row's first value is a label of totals.
pub fn has_label(record: &ByteRecord) -> bool {
    let Some(first) = record.iter().find(|cell| !cell.trim_ascii().is_empty()) else {
        return false;
    };
    let label = String::from_utf8_lossy(first).to_lowercase();
    let mut words = label.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    [words.next(), words.next_back()].iter().flatten().any(|word| WORDS.contains(word))
}

/// Whether the row in line `line` sums a column of the rows above it, with or without the rows that
/// have a label too. The decimal separator is not known yet, so both are tried.
pub fn sums_other_rows(totals: &ByteRecord, line: u64, mut rows: CsvSource) -> bool {
    let value = |cell: &[u8], decimal| -> Option<f64> {
        number::normalize(trimmed(str::from_utf8(cell).ok()?), decimal)?.parse().ok()
    };
    let cells = totals.iter().enumerate();
    let candidates = cells.flat_map(|(column, cell)| {
        DECIMALS.into_iter().filter_map(move |decimal| {
            let total = value(cell, decimal).filter(|total| *total != 0.0)?;
            Some((column, decimal, total, [0.0; 2]))
        })
    });
    let mut candidates: Vec<_> = candidates.collect();

    while rows.row().is_ok_and(|next| next.is_some_and(|next| next < line)) {
        let is_subtotal = has_label(&rows.record);
        for (column, decimal, _, [all, plain]) in &mut candidates {
            let cell = rows.record.get(*column).and_then(|cell| value(cell, *decimal));
            let cell = cell.filter(|x| x.is_finite()).unwrap_or(0.0);
            *all += cell;
            *plain += if is_subtotal { 0.0 } else { cell };
        }
    }
    candidates.iter().any(|(_, _, total, sums)| {
        sums.iter().any(|sum| (sum - total).abs() <= TOLERANCE * total.abs())
    })
}
