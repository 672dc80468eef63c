//! Runs the parsers' fuzz targets on seeded mutations of their seeds. `WELLHEAD_ROUNDS` sets the
//! number for each target.

#[path = "../fuzz/src/parsers/mod.rs"]
mod parsers;

use std::ops::Range;
use wellhead_base::env::Rng;

const BOUNDARY_VALUES: [&[u8]; 14] = [
    b"0",
    b"-1",
    b"255",
    b"2147483648",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"1e9223372036854775807",
    b"1e308",
    b"99999999999999999999999999999999999999",
    b"null",
    b"\\ud800",
    "€".as_bytes(),
    b"\xfe\xff\xff\xff\x0f",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
];

/// A word, or a few bytes that begin and end at word boundaries.
fn span(rng: &mut Rng, bytes: &[u8]) -> Range<usize> {
    let at = rng.below(bytes.len() as u64 + 1) as usize;
    let end = bytes.len().min(at + (rng.below(3) / 2 * rng.below(24)) as usize);
    let is_word = |b: &&u8| b.is_ascii_alphanumeric() || **b == b'_';
    let start = at - bytes[..at].iter().rev().take_while(is_word).count();
    start..end + bytes[end..].iter().take_while(is_word).count()
}

fn mutate(rng: &mut Rng, input: &mut Vec<u8>, other: &[u8]) {
    let mut range = span(rng, input);
    let replacement = match rng.below(8) {
        0 => Vec::new(),
        1 => input[range.clone()].repeat(1 << rng.below(8)),
        2 | 3 => BOUNDARY_VALUES[rng.below(BOUNDARY_VALUES.len() as u64) as usize].to_vec(),
        4 => {
            range = range.end.saturating_sub(1)..range.end;
            vec![rng.below(256) as u8]
        }
        _ => other[span(rng, other)].to_vec(),
    };
    input.splice(range, replacement);
}

fn run(name: &str) {
    let target = parsers::TARGETS.iter().find(|target| target.name == name).unwrap();
    let count = wellhead_base::testing::rounds(200);
    let (seeds, mut rng, mut failures) = ((target.seeds)(), Rng::seeded(count as u64), 0);
    for (i, mut input) in seeds.iter().cycle().take(count).cloned().enumerate() {
        for _ in 0..if i < seeds.len() { 0 } else { 1 + rng.below(3) } {
            let other = &seeds[rng.below(seeds.len() as u64) as usize];
            mutate(&mut rng, &mut input, other);
        }
        if std::panic::catch_unwind(|| (target.run)(&input)).is_err() {
            eprintln!("input: {}", input.escape_ascii());
            failures += 1;
        }
    }
    assert_eq!(failures, 0);
}

#[test]
fn sql() {
    run("sql");
}

#[test]
fn json() {
    run("json");
}

#[test]
fn csv() {
    run("csv");
}

#[test]
fn avro() {
    run("avro");
}

#[test]
fn protobuf() {
    run("protobuf");
}

#[test]
fn registry_schema() {
    run("registry_schema");
}

#[test]
fn otlp() {
    run("otlp");
}

#[test]
fn chunk() {
    run("chunk");
}
