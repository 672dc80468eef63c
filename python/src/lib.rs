//! The native extension module `wellhead._wellhead`. It converts between Python and core types,
//! waits with the GIL released, and runs callbacks on the caller's thread.
//!
//! Configuration dicts, admin result classes and asyncio support are written in Python
//! (`python/wellhead`). All protocol logic is in the core crates.

// Python methods take `self` even if they do not use it, and Python tuples map to tuple types.
#![allow(clippy::unused_self, clippy::type_complexity)]
// An underscore makes a name private in Python, and PyO3's wrapper calls it.
#![allow(clippy::used_underscore_items)]

mod admin;
mod arrow;
mod batch;
mod broker;
mod callbacks;
mod cancellation;
#[cfg(feature = "full")]
mod command;
#[cfg(feature = "full")]
mod connection;
#[cfg(feature = "full")]
mod console;
mod consumer;
#[cfg(feature = "full")]
mod datafusion;
mod dropped_records;
mod errors;
mod event_store;
mod exit;
mod follower;
mod frame;
mod handle;
#[cfg(feature = "full")]
mod load;
mod log;
mod message;
mod paths;
mod producer;
#[cfg(feature = "full")]
mod push_query;
#[cfg(feature = "full")]
mod relation;
#[cfg(feature = "full")]
mod row_stream;
mod share;
mod shutdown;
mod stats;
mod streams;
mod table;
mod types;
mod wait;
mod worker_pool;

use pyo3::prelude::*;

// Every class is immutable or locks its state, so a free-threaded interpreter keeps the GIL off.
#[pymodule(gil_used = false)]
mod _wellhead {
    use super::*;

    #[pymodule_export]
    use super::admin::Admin;
    #[pymodule_export]
    use super::batch::Batch;
    #[pymodule_export]
    use super::broker::Broker;
    #[pymodule_export]
    use super::cancellation::Cancellation;
    #[cfg(feature = "full")]
    #[pymodule_export]
    use super::command::_command;
    #[cfg(feature = "full")]
    #[pymodule_export]
    use super::connection::{
        _bootstrap_servers, _placeholders, Connection, Rows, SessionSettings, Subscription,
    };
    #[cfg(feature = "full")]
    #[pymodule_export]
    use super::console::Console;
    #[pymodule_export]
    use super::consumer::Consumer;
    #[pymodule_export]
    use super::dropped_records::ScanReport;
    #[pymodule_export]
    use super::event_store::{EventStore, Operation, Version, WakeQueue};
    #[pymodule_export]
    use super::exit::_leaving;
    #[pymodule_export]
    use super::follower::Follower;
    #[pymodule_export]
    use super::frame::Frame;
    #[cfg(feature = "full")]
    #[pymodule_export]
    use super::load::_load;
    #[pymodule_export]
    use super::log::_ending;
    #[pymodule_export]
    use super::message::Message;
    #[pymodule_export]
    use super::paths::{_resolve_path, _resolve_property};
    #[pymodule_export]
    use super::producer::Producer;
    #[pymodule_export]
    use super::share::ShareConsumer;
    #[pymodule_export]
    use super::shutdown::_end_clients;
    #[pymodule_export]
    use super::streams::{
        _configure_registry, _parse_expr, _plan_check, _plan_describe, _plan_diff, _plan_sql,
        _registered, App, TestDriver,
    };
    #[pymodule_export]
    use super::table::Table;
    #[pymodule_export]
    use super::types::TopicPartition;
    #[pymodule_export]
    use super::wait::_forked;
    #[pymodule_export]
    use super::worker_pool::WorkerPool;
    #[cfg(feature = "full")]
    #[pymodule_export]
    use super::{
        datafusion::_use_datafusion, push_query::PushQuery, relation::_read_warnings,
        row_stream::RowStream,
    };

    #[pymodule_init]
    fn init(m: &Bound<'_, PyModule>) -> PyResult<()> {
        m.add("__version__", wellhead::VERSION)?;
        m.add("__commit__", wellhead::COMMIT)?;
        wellhead_base::build_info::set_commit(wellhead::COMMIT);
        wellhead::SharedBroker::register_scheme();
        #[cfg(feature = "sql")]
        {
            datafusion::register();
            wellhead_postgres::register();
        }
        errors::register(m)
    }
}
