//! Hash and encoding functions.
//!
//! `hash(a, b, ...)` is chained XXH64, and is stable across versions and machines. The first seed
//! is 0, each hash seeds the next argument, and the result is the last hash as a signed int. So
//! `hash('abc')` matches other XXH64 tools. The hashed bytes are:
//!
//! - string, JSON and bytes: the content, unchanged;
//! - int and timestamp: eight bytes, little-endian;
//! - float: its bits, little-endian, with -0.0 as 0.0 and every NaN as 0x7ff8000000000000;
//! - decimal: its text;
//! - bool: the byte 1 or 0;
//! - null: none, with the seed XORed with 0x9e3779b97f4a7c15 to differ from an empty string.

use super::{Args, BoundCall, Function, VARIADIC, row};
use crate::decimal;
use crate::expr::eval::{BytesArg, NumberArg, Value, int_column, strict};
use crate::types::Type;
use arrow_array::builder::{BinaryBuilder, StringBuilder};
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Array, Int64Array};
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, STANDARD};
use base64::{Engine, alphabet};
use data_encoding::HEXLOWER_PERMISSIVE;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "hash",
        &["xxh64"],
        (1, VARIADIC),
        "hash(a, b, ...): a 64-bit hash (XXH64) that is stable across versions; never null",
        |a| {
            for i in 0..a.len() {
                match a.ty(i) {
                    None => a.coerce(i, &Type::String)?,
                    Some(Type::List(_)) => {
                        return Err(a.error(format!(
                            "{} is a list; hash its elements instead",
                            a.describe(i)
                        )));
                    }
                    Some(Type::Struct(_) | Type::Map(..)) => a.cast(i, &Type::Json)?,
                    Some(_) => {}
                }
            }
            let types: Vec<Type> =
                a.list.iter().map(|x| x.ty.clone().unwrap_or(Type::String)).collect();
            Ok(BoundCall::Kernel(
                Type::Int,
                Arc::new(move |args, rows| {
                    let mut hashes = vec![0u64; rows];
                    for (v, ty) in args.iter().zip(&types) {
                        hash_column(v, ty, &mut hashes);
                    }
                    Ok(int_column(hashes.into_iter().map(|h| h as i64).collect(), None, &Type::Int))
                }),
            ))
        },
    ),
    row(
        "murmur2",
        &[],
        (1, 1),
        "murmur2(text or bytes): the signed 32-bit hash of Kafka's default partitioner",
        |a| {
            text_or_bytes(a, 0)?;
            Ok(on_bytes_to_int(|b, _| {
                Some(i64::from(wellhead_record::partitioner::murmur2(b) as i32))
            }))
        },
    ),
    row(
        "kafka_partition",
        &[],
        (2, 2),
        "kafka_partition(key, n): the partition out of n that Kafka's default partitioner \
         assigns to a text or bytes key",
        |a| {
            text_or_bytes(a, 0)?;
            a.coerce(1, &Type::Int)?;
            Ok(on_bytes_to_int(|b, n| {
                let n = n.filter(|n| *n > 0)?;
                Some(i64::from(wellhead_record::partitioner::murmur2(b) & 0x7fff_ffff) % n)
            }))
        },
    ),
    row("hex", &["to_hex"], (1, 1), "hex(text or bytes): encodes as lowercase hexadecimal", |a| {
        text_or_bytes(a, 0)?;
        Ok(encode(write_hex))
    }),
    row("md5", &[], (1, 1), "md5(text or bytes): the MD5 hash as 32 hexadecimal digits", |a| {
        text_or_bytes(a, 0)?;
        Ok(encode(|b, out| write_hex(&<md5::Md5 as md5::Digest>::digest(b), out)))
    }),
    row(
        "unhex",
        &["from_hex"],
        (1, 1),
        "unhex(text): decodes hexadecimal to bytes; null for invalid input",
        |a| {
            a.coerce(0, &Type::String)?;
            Ok(decode(|s, out| {
                let begin = out.len();
                out.resize(begin + s.len() / 2, 0);
                s.len() % 2 == 0
                    && HEXLOWER_PERMISSIVE.decode_mut(s.as_bytes(), &mut out[begin..]).is_ok()
            }))
        },
    ),
    row("base64", &["to_base64"], (1, 1), "base64(text or bytes): encodes as padded base64", |a| {
        text_or_bytes(a, 0)?;
        Ok(encode(|b, out| STANDARD.encode_string(b, out)))
    }),
    row(
        "unbase64",
        &["from_base64"],
        (1, 1),
        "unbase64(text): decodes standard or URL-safe base64, padded or not; null for invalid \
         input",
        |a| {
            a.coerce(0, &Type::String)?;
            Ok(decode(|s, out| {
                (if s.contains(['-', '_']) { URL_SAFE } else { STANDARD_LENIENT })
                    .decode_vec(s, out)
                    .is_ok()
            }))
        },
    ),
];

/// Padding is optional.
const LENIENT: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
const STANDARD_LENIENT: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);

/// Casts an argument to string, unless it is bytes.
pub(super) fn text_or_bytes(args: &mut Args<'_>, i: usize) -> Result<()> {
    match args.ty(i) {
        Some(Type::Bytes) => Ok(()),
        _ => args.cast(i, &Type::String),
    }
}
pub(super) fn write_hex(bytes: &[u8], out: &mut String) {
    HEXLOWER_PERMISSIVE.encode_append(bytes, out);
}
pub(super) fn encode(f: fn(&[u8], &mut String)) -> BoundCall {
    BoundCall::Kernel(
        Type::String,
        strict(Type::String, move |args, rows, _| {
            let b = BytesArg::of(&args[0]);
            let mut out = StringBuilder::with_capacity(rows, rows * 16);
            let mut text = String::new();
            for i in 0..rows {
                text.clear();
                match b.get(i) {
                    None => out.append_null(),
                    Some(b) => {
                        f(b, &mut text);
                        out.append_value(&text);
                    }
                }
            }
            Ok(Arc::new(out.finish()))
        }),
    )
}
fn decode(f: fn(&str, &mut Vec<u8>) -> bool) -> BoundCall {
    BoundCall::Kernel(
        Type::Bytes,
        strict(Type::Bytes, move |args, rows, _| {
            let s = args[0].array().as_string::<i32>();
            let mut out = BinaryBuilder::with_capacity(rows, rows * 16);
            let mut bytes = Vec::new();
            for i in 0..rows {
                bytes.clear();
                if s.is_valid(i) && f(s.value(i), &mut bytes) {
                    out.append_value(&bytes);
                } else {
                    out.append_null();
                }
            }
            Ok(Arc::new(out.finish()))
        }),
    )
}
fn on_bytes_to_int(f: fn(&[u8], Option<i64>) -> Option<i64>) -> BoundCall {
    BoundCall::Kernel(
        Type::Int,
        strict(Type::Int, move |args, rows, nulls| {
            let b = BytesArg::of(&args[0]);
            let n = args.get(1).map(NumberArg::ints);
            let one = |i: usize| {
                if nulls.as_ref().is_some_and(|x| x.is_null(i)) {
                    return None;
                }
                f(b.get(i)?, n.map(|n| n.get(i)))
            };
            Ok(Arc::new((0..rows).map(one).collect::<Int64Array>()))
        }),
    )
}

const NULL_SEED: u64 = 0x9e37_79b9_7f4a_7c15;

fn hash_column(v: &Value, ty: &Type, hashes: &mut [u64]) {
    let a = v.array();
    let step = usize::from(!v.is_scalar());
    let run = |hashes: &mut [u64], f: &dyn Fn(usize, u64) -> u64| {
        for (i, h) in hashes.iter_mut().enumerate() {
            let i = i * step;
            *h = if a.is_null(i) { xxh64(&[], *h ^ NULL_SEED) } else { f(i, *h) };
        }
    };

    match ty {
        Type::Int | Type::Timestamp | Type::Micros { .. } => {
            let n = NumberArg::ints(v).values;
            run(hashes, &|i, seed| xxh64(&n[i].to_le_bytes(), seed));
        }
        Type::Float => {
            let n = a.as_primitive::<Float64Type>().values();
            run(hashes, &|i, seed| {
                let bits =
                    if n[i].is_nan() { 0x7ff8_0000_0000_0000 } else { (n[i] + 0.0).to_bits() };
                xxh64(&bits.to_le_bytes(), seed)
            });
        }
        Type::Decimal { scale, .. } => {
            let n = a.as_primitive::<Decimal128Type>().values();
            run(hashes, &|i, seed| {
                let mut text = Vec::new();
                decimal::write_bytes(n[i], *scale, &mut text);
                xxh64(&text, seed)
            });
        }
        Type::Numeric => {
            let values = a.as_binary::<i32>();
            run(hashes, &|i, seed| xxh64(&values.value(i)[..crate::numeric::KEY_BYTES], seed));
        }
        Type::Bool => {
            let b = a.as_boolean();
            run(hashes, &|i, seed| xxh64(&[u8::from(b.value(i))], seed));
        }
        Type::Bytes => {
            let b = a.as_binary::<i32>();
            run(hashes, &|i, seed| xxh64(b.value(i), seed));
        }
        Type::String | Type::Json => {
            let s = a.as_string::<i32>();
            run(hashes, &|i, seed| xxh64(s.value(i).as_bytes(), seed));
        }
        Type::List(_) | Type::Struct(_) | Type::Map(..) => unreachable!("binding leaves scalars"),
    }
}

fn xxh64(data: &[u8], seed: u64) -> u64 {
    twox_hash::XxHash64::oneshot(seed, data)
}
