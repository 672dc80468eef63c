//! The plans of stream processing. SQL and the builders make a logical [`Plan`], and
//! [`Plan::check`] derives the physical plan, [`Checked`], which the engine runs.

pub mod agg;
mod check;
mod checked;
mod clock_filter;
mod compose;
mod decode;
mod describe;
mod frame;
mod history;
pub mod limits;
mod logical;
mod names;
mod operators;
pub mod properties;
mod relational;
mod rules;
mod sink_columns;
mod stored;
mod versioning;
mod warnings;

#[doc(inline)]
pub use crate::agg::Agg;
pub use check::dead_letter_fields;
pub use checked::{
    Checked, CheckedNode, Edge, Kind, NodeKind, StoreSpec, Subtopology, WINDOW_END, WINDOW_START,
};
pub use clock_filter::{ClockFilter, Comparison};
pub use decode::{BadRecords, RecordDecoder};
pub use describe::{Diff, format_duration};
pub use frame::{FrameBound, FrameExclusion, WindowFrame};
pub use logical::{Node, NodeId, Plan};
pub use operators::{
    Aggregate, Emit, FRACTIONAL_MS, HAS_SIDE, How, Join, NodeOp, PastTable, RENAMED_KEY, Sink,
    Source, SourceKind, Window,
};
pub use properties::TimeAttribute;
pub use relational::{
    Frame, OrderBy, Over, OverFunction, POSITION, ROW_ID, Rank, RankFunction, UnboundedJoin, Unnest,
};
pub use rules::{JoinRules, Matches, Rules, null_key};
pub use sink_columns::{sink_columns, sink_key_format};
pub use stored::JsonText;
pub use versioning::INPUT_TIME_HEADER;

use wellhead_expr::{expr, headers, types};
use wellhead_formats::format;
