//! The event store. Versions cross the ABI as text, which applications may also store.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, array, ffi_call, nullable_len, timeout, wh_error};
use crate::c_strings::{bytes, c_str};
use crate::handle::{self, Object};
use crate::lists::{BatchOut, properties, wh_property};
use crate::producer::read_headers;
use std::ffi::{c_char, c_void};
use wellhead::event_store::{
    EventStore, Expected, History, NewEvent, ReadOptions, StoreOptions, Version,
};
use wellhead_base::{Error, Result};

/// An event to append. Fields that are zero have their default.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_new_event {
    /// Null for a tombstone.
    pub value: *const c_void,
    /// -1 if the value is NUL-terminated.
    pub value_len: i64,
    /// Milliseconds since the Unix epoch, or 0 for the current time.
    pub timestamp: i64,
    /// In the layout of wh_record.
    pub headers: *const u8,
    pub headers_len: u32,
    pub header_count: u32,
}

/// An event's CloudEvents attributes, which become headers. Each is null or NUL-terminated.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_event_attributes {
    /// `ce_type`. It makes the event a CloudEvent, with a random id unless it has one.
    pub event_type: *const c_char,
    /// `ce_id`, by which the store recognizes a repeated append.
    pub id: *const c_char,
    /// `content-type`, such as `application/json`.
    pub content_type: *const c_char,
}

/// The state of a key after a read or an append.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_key_state {
    /// NUL-terminated and URL-safe. It is valid until the call's batch is freed.
    pub version: *const c_char,
    /// The offset and partition of the key's last event, or -1 without one.
    pub offset: i64,
    pub partition: i32,
    /// 1 if retention, compaction or a deletion may have removed some of the requested events.
    pub partial: u32,
}

/// Opens the event store of a topic on an admin client's connections, so it works until that client
/// is closed. Any number of threads may use it.
///
/// A missing topic is created, unless the option `create` is `false`. The other options apply to
/// that creation: `partitions`, `replication.factor`, and any topic property.
///
/// # Safety
/// `topic` is NUL-terminated; `options` points to `option_count` properties, and `store` to a
/// uint64_t; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_open(
    admin: u64,
    topic: *const c_char,
    options: *const wh_property,
    option_count: usize,
    timeout_ms: i32,
    store: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (out, topic, given) = unsafe {
            let out = OutParam::new(store, "the store")?;
            (out, c_str(topic, "the topic")?, properties(options, option_count)?)
        };
        let options = store_options(given)?.timeout(timeout(timeout_ms));
        let store = EventStore::from_admin(handle::admin(admin)?.admin.clone(), topic, options)?;
        out.put(handle::insert(Object::EventStore(store))?);
        Ok(())
    })
}

/// Reads a key's committed events into the batch's records, oldest first and without their key.
/// `after` is null, or a version whose events are omitted. `last` is -1, or how many of the latest
/// events to return.
///
/// # Safety
/// `key` is valid for its length, or NUL-terminated if that is -1; `after` is null or
/// NUL-terminated; `state` points to a wh_key_state; the rest is as in wh_consumer_poll.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_read(
    store: u64,
    key: *const c_void,
    key_len: i64,
    after: *const c_char,
    last: i64,
    timeout_ms: i32,
    state: *mut wh_key_state,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
        let (out, key, after) = unsafe {
            let out = StateOut(OutParam::new(state, "the state")?, BatchOut::new(batch, view)?);
            let after = if after.is_null() { None } else { Some(c_str(after, "after")?.parse()?) };
            (out, bytes(key, key_len, "the key")?.ok_or_else(null_key)?, after)
        };
        let options = ReadOptions::default().after(after).last(nullable_len(last, "last")?);
        let store = handle::event_store(store)?.with_timeout(timeout(timeout_ms));
        out.put_history(&store.read_with(key, options)?)
    })
}

/// Like wh_event_store_read, but returns at most the first `limit` events. If later ones exist, it
/// sets `more` to 1. The version then continues the read, and an append that expects it conflicts.
///
/// # Safety
/// `more` points to an int32_t; the rest is as in wh_event_store_read.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_read_page(
    store: u64,
    key: *const c_void,
    key_len: i64,
    after: *const c_char,
    limit: usize,
    timeout_ms: i32,
    state: *mut wh_key_state,
    more: *mut i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
        let (out, more, key, after) = unsafe {
            let out = StateOut(OutParam::new(state, "the state")?, BatchOut::new(batch, view)?);
            let after = if after.is_null() { None } else { Some(c_str(after, "after")?.parse()?) };
            let key = bytes(key, key_len, "the key")?.ok_or_else(null_key)?;
            (out, OutParam::new(more, "more")?, key, after)
        };
        let store = handle::event_store(store)?.with_timeout(timeout(timeout_ms));
        let history = store.read_with(key, ReadOptions::default().after(after).limit(limit))?;
        out.put_history(&history).map(|()| more.put(history.more.into()))
    })
}

/// Appends all events or none, and waits until they are committed. `expected` is a version,
/// WH_EXPECT_NEW or WH_EXPECT_ANY; a key in another state gives VERSION_CONFLICT. After
/// APPEND_OUTCOME_UNKNOWN the events may be committed, now or later. After any other error they
/// are not. The batch holds only the new version's text.
///
/// # Safety
/// `events` and the pointers in it are valid for their lengths; `expected` is NUL-terminated; the
/// rest is as in wh_event_store_read.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_append(
    store: u64,
    key: *const c_void,
    key_len: i64,
    events: *const wh_new_event,
    event_count: usize,
    expected: *const c_char,
    timeout_ms: i32,
    state: *mut wh_key_state,
    batch: *mut u64,
    err: *mut wh_error,
) -> i32 {
    let attributes = std::ptr::null();
    // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
    unsafe {
        wh_event_store_append_typed(
            store,
            key,
            key_len,
            events,
            attributes,
            event_count,
            expected,
            timeout_ms,
            state,
            batch,
            err,
        )
    }
}

/// Like wh_event_store_append, with the attributes of each event. If a conditional append with ids
/// is repeated, it returns its first result. It fails with DUPLICATE_RESOURCE if one of its ids was
/// stored by a different append.
///
/// # Safety
/// `attributes` is null, or points to `event_count` of them; the rest is as in
/// wh_event_store_append.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_append_typed(
    store: u64,
    key: *const c_void,
    key_len: i64,
    events: *const wh_new_event,
    attributes: *const wh_event_attributes,
    event_count: usize,
    expected: *const c_char,
    timeout_ms: i32,
    state: *mut wh_key_state,
    batch: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        let (mut parts, mut texts) = (Vec::new(), Vec::new());
        // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
        let (out, key, expected) = unsafe {
            for e in array(events, event_count, "the events")? {
                let mut headers = Vec::new();
                let packed = array(e.headers, e.headers_len as usize, "an event's headers")?;
                read_headers(packed, e.header_count, &mut headers)?;
                parts.push((bytes(e.value, e.value_len, "an event")?, headers, e.timestamp));
            }
            if !attributes.is_null() {
                for a in array(attributes, event_count, "the attributes")? {
                    let text = |p: *const c_char, what| (!p.is_null()).then(|| c_str(p, what));
                    texts.push((
                        text(a.event_type, "an event's type").transpose()?,
                        text(a.id, "an event's id").transpose()?,
                        text(a.content_type, "an event's content type").transpose()?,
                    ));
                }
            }
            let batch = BatchOut::new(batch, std::ptr::null_mut())?;
            let key = bytes(key, key_len, "the key")?.ok_or_else(null_key)?;
            (StateOut(OutParam::new(state, "the state")?, batch), key, c_str(expected, "expected")?)
        };
        let expected = match expected {
            "new" => Expected::New,
            "any" => Expected::Any,
            version => Expected::Version(version.parse()?),
        };
        let events = parts.iter().map(|(value, headers, timestamp)| {
            value.map_or_default(NewEvent::new).headers(headers).timestamp_ms(*timestamp)
        });
        let mut events: Vec<_> = events.collect();
        for (event, (event_type, id, content_type)) in events.iter_mut().zip(texts) {
            *event = event.event_type(event_type).id(id).content_type(content_type);
        }
        let store = handle::event_store(store)?.with_timeout(timeout(timeout_ms));
        out.put(Batch::default(), &store.append(key, &events, expected)?, false)
    })
}

/// Erases all events of a key, which needs the ACL Delete. After APPEND_OUTCOME_UNKNOWN, call it
/// again. The batch's arena is a JSON object: `existed` says whether the key had events, and
/// `derived_topics` and `sinks` name the stored copies that may still hold its data.
///
/// # Safety
/// As in wh_event_store_read.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_erase(
    store: u64,
    key: *const c_void,
    key_len: i64,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
        let (out, key) = unsafe {
            (BatchOut::new(batch, view)?, bytes(key, key_len, "the key")?.ok_or_else(null_key)?)
        };
        let erasure = handle::event_store(store)?.with_timeout(timeout(timeout_ms)).erase(key)?;
        let result = serde_json::json!({
            "existed": erasure.existed,
            "derived_topics": erasure.derived_topics,
            "sinks": erasure.sinks,
        });
        out.put(Batch::text(result.to_string()))
    })
}

/// Closes the handle. Calls in progress continue until the admin client is closed.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_close(store: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_event_store(store).map(drop))
}

/// Validates a stored version, and describes it. `state->version` is the argument itself.
///
/// # Safety
/// `version` is NUL-terminated; `state` points to a wh_key_state; `err` is null or points to a
/// wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_key_version_parse(
    version: *const c_char,
    state: *mut wh_key_state,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (out, text) =
            unsafe { (OutParam::new(state, "the state")?, c_str(version, "the version")?) };
        out.put(key_state(version, &text.parse()?, false));
        Ok(())
    })
}

/// Sets `equal` to 1 if two versions end with the same event, and else to 0. The text of equal
/// versions may differ.
///
/// # Safety
/// `a` and `b` are NUL-terminated; `equal` points to an int32_t; `err` is null or points to a
/// wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_key_version_equal(
    a: *const c_char,
    b: *const c_char,
    equal: *mut i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (out, a, b) = unsafe {
            (OutParam::new(equal, "the result")?, c_str(a, "a version")?, c_str(b, "a version")?)
        };
        out.put((a.parse::<Version>()? == b.parse()?).into());
        Ok(())
    })
}

/// The output parameters for a key's state, and for the batch that owns its text.
struct StateOut(OutParam<wh_key_state>, BatchOut);

impl StateOut {
    fn put_history(self, history: &History) -> Result<()> {
        let mut batch = Batch::default();
        batch.push_history(&history.events);
        self.put(batch, &history.version, history.partial)
    }

    fn put(self, mut batch: Batch, version: &Version, partial: bool) -> Result<()> {
        let start = batch.arena.len();
        batch.arena.extend_from_slice(format!("{version}\0").as_bytes());
        let text = batch.arena[start..].as_ptr().cast();
        self.1.put(batch)?;
        self.0.put(key_state(text, version, partial));
        Ok(())
    }
}

fn key_state(text: *const c_char, version: &Version, partial: bool) -> wh_key_state {
    let (offset, partition) = (version.offset().unwrap_or(-1), version.partition().unwrap_or(-1));
    wh_key_state { version: text, offset, partition, partial: partial.into() }
}

fn store_options(given: Vec<(String, String)>) -> Result<StoreOptions> {
    given.into_iter().try_fold(StoreOptions::default(), |options, (name, value)| {
        let options = match name.as_str() {
            "create" => value.parse().ok().map(|create| options.create(create)),
            "partitions" => value.parse().ok().map(|count| options.partitions(count)),
            "replication.factor" => value.parse().ok().map(|n| options.replication_factor(n)),
            _ => Some(options.config(&name, &value)),
        };
        options.ok_or_else(|| Error::invalid_arg(format!("invalid value \"{value}\" for {name}")))
    })
}

fn null_key() -> Error {
    Error::invalid_arg("the key is null")
}
