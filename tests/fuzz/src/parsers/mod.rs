//! The fuzz targets of the parsers, with their seeds. `tests/it/mutated_input.rs` also runs them,
//! without coverage guidance.

pub mod chunk;
pub mod formats;
pub mod otlp;
mod seeds;
pub mod sql;

pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    pub seeds: fn() -> Vec<Vec<u8>>,
}

pub const TARGETS: [Target; 8] = [
    Target { name: "chunk", run: chunk::chunk, seeds: chunk::seeds },
    Target { name: "sql", run: sql::sql, seeds: seeds::sql },
    Target { name: "json", run: formats::json, seeds: seeds::json },
    Target { name: "csv", run: formats::csv, seeds: seeds::csv },
    Target { name: "avro", run: formats::avro, seeds: seeds::avro },
    Target { name: "protobuf", run: formats::protobuf, seeds: seeds::protobuf },
    Target { name: "otlp", run: otlp::otlp, seeds: otlp::seeds },
    Target { name: "registry_schema", run: formats::registry_schema, seeds: seeds::schemas },
];
