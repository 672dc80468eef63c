//! A columnar stream processing engine for any Kafka-compatible cluster.
//!
//! An application builds a topology with [`build`] or [`sql`], registers its callbacks in
//! [`ops::Functions`], and starts it with [`run`]. [`TestDriver`] runs it without a broker.
//!
//! This crate is the runtime, [`run`], which alone uses a broker or a clock. Its other modules
//! re-export the public names of the crates below it:
//!
//! - `wellhead-streams-plan`: the topology as data, with validation and store naming.
//! - `wellhead-streams-engine`: operators, aggregate functions, state stores, tasks and event time.
//! - `wellhead-streams-sql`: the catalog, the planner of continuous SQL, and the Rust builder.
//!
//! Hidden modules are public for the bindings and benchmarks, and are not a stable API.

pub mod run;

/// Aggregate functions.
pub mod agg {
    pub use wellhead_streams_engine::agg::*;
}

/// Limits of windows.
pub mod limits {
    pub use wellhead_streams_plan::limits::*;
}

/// The API for user-defined functions.
pub mod ops {
    pub use wellhead_streams_engine::ops::{
        AnyError, BatchedFn, CallReason, ChunkFn, Clock, Counters, ForeachFn, Functions, MapFn,
        ProcessFn, Processor, ProcessorOutput, State, batched,
    };
}

/// The logical plan (topology), which all language bindings and SQL build.
pub mod plan {
    pub use wellhead_streams_plan::{
        Agg, Aggregate, Diff, Edge, Emit, FRACTIONAL_MS, Frame, FrameBound, FrameExclusion, How,
        Join, Kind, NodeId, OrderBy, Over, OverFunction, POSITION, ROW_ID, Rank, RankFunction,
        Sink, Source, SourceKind, StoreSpec, Subtopology, TimeAttribute, UnboundedJoin, Unnest,
        WINDOW_END, WINDOW_START, Window, WindowFrame,
    };
    pub use wellhead_streams_plan::{Checked, Plan};
    #[doc(hidden)]
    pub use wellhead_streams_plan::{CheckedNode, JsonText, Node, NodeKind, NodeOp};
}

/// The compiler behind `Builder::sql`, for the other crates.
#[doc(hidden)]
pub mod sql {
    pub use wellhead_streams_sql::{
        BoundedPlan, Catalog, Definition, EncodedRecord, Entry, Kind, OneOffQuery, Options,
        Position, QueryResult, SYNONYMS, Session, Show, WINDOWS, is_complete, memory, names,
        offset, run_json, table_position,
    };
}

#[doc(hidden)]
pub mod state {
    pub use wellhead_streams_engine::state::*;
}

/// The Arrow crates in the version that the engine uses, for user-defined functions.
pub mod arrow {
    pub use {
        arrow_arith, arrow_array, arrow_buffer, arrow_cast, arrow_ord, arrow_schema, arrow_select,
        arrow_string,
    };
}

/// The Arrow types that are needed to read results.
pub mod array {
    pub use arrow_array::cast::AsArray;
    pub use arrow_array::types::{Float64Type, Int64Type, TimestampMillisecondType};
    pub use arrow_array::{Array, ArrayRef, RecordBatch};
}

pub use chunk::{Chunk, Op};
pub use driver::TestDriver;
pub use expr::{Expr, Scalar};
pub use format::Format;
#[doc(inline)]
pub use keys::Keys;
pub use plan::Plan;
pub use types::{Field, Schema, Type};
pub use wellhead_base::{Code, Error, Result};
pub use wellhead_expr::Decimal;
#[doc(inline)]
pub use wellhead_expr::{calendar, chunk, expr, headers, types};
#[doc(hidden)]
pub use wellhead_expr::{limits::LimitScope, logical};
#[doc(hidden)]
pub use wellhead_formats::topic_schema;
#[doc(inline)]
pub use wellhead_formats::{format, registry};
#[doc(hidden)]
pub use wellhead_streams_engine::engine::Engine;
#[doc(hidden)]
pub use wellhead_streams_engine::{RowVersion, evolve::edit, keys};
#[doc(inline)]
pub use wellhead_streams_engine::{driver, dropped};
#[doc(inline)]
pub use wellhead_streams_sql::build;
