//go:build cgo

package cabi

// #include <stdlib.h>
// #include "library.h"
import "C"

import (
	"runtime"
	"unsafe"
)

// Conditions of EventStoreAppend besides a version.
const (
	ExpectNew = C.WH_EXPECT_NEW
	ExpectAny = C.WH_EXPECT_ANY
)

// NewEvent is a wh_new_event with its wh_event_attributes.
type NewEvent struct {
	Value, Headers []byte
	HeaderCount    int
	Timestamp      int64
	// Each may be empty.
	Type, ID, ContentType string
}

// KeyState is a wh_key_state.
type KeyState struct {
	Version   string
	Offset    int64
	Partition int32
	Partial   bool
}

// EventStoreOpen opens an event store on an admin client's connections.
func EventStoreOpen(admin uint64, topic string, options []Property, ms int) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	p, n := properties(options)
	defer C.free(unsafe.Pointer(p))
	code := C.wh_event_store_open(C.uint64_t(admin), terminated(topic), p, n, millis(ms), &h, &e)
	return uint64(h), errorFromC(code, &e)
}

// EventStoreRead reads a key. after may be empty, and last may be -1.
func EventStoreRead(h uint64, key, after string, last, ms int) (*Batch, KeyState, *Error) {
	var state KeyState
	batch, err := callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		var s C.wh_key_state
		code := C.wh_event_store_read(C.uint64_t(h), unsafe.Pointer(terminated(key)),
			C.int64_t(len(key)), optional(after), C.int64_t(last), millis(ms), &s, bh, v, e)
		state = keyState(&s)
		return code
	})
	return batch, state, err
}

// EventStoreReadPage reads at most limit events of a key, and reports whether it has more.
func EventStoreReadPage(h uint64, key, after string,
	limit, ms int) (*Batch, KeyState, bool, *Error) {
	var state KeyState
	var more C.int32_t
	batch, err := callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		var s C.wh_key_state
		code := C.wh_event_store_read_page(C.uint64_t(h), unsafe.Pointer(terminated(key)),
			C.int64_t(len(key)), optional(after), C.size_t(limit), millis(ms), &s, &more, bh, v, e)
		state = keyState(&s)
		return code
	})
	return batch, state, more != 0, err
}

// EventStoreAppend appends events, and waits until they are committed.
func EventStoreAppend(h uint64, key, expected string, events []NewEvent,
	ms int) (KeyState, *Error) {
	var pinner runtime.Pinner
	defer pinner.Unpin()
	rows := make([]C.wh_new_event, len(events))
	var attributes []C.wh_event_attributes
	for i, event := range events {
		if event.Type != "" || event.ID != "" {
			if attributes == nil {
				attributes = make([]C.wh_event_attributes, len(events))
			}
			a := &attributes[i]
			a.event_type, a.id = optional(event.Type), optional(event.ID)
			a.content_type = optional(event.ContentType)
			pinner.Pin(a.event_type)
			pinner.Pin(a.id)
			pinner.Pin(a.content_type)
		}
		value, headers := bytesPtr(event.Value), bytesPtr(event.Headers)
		pinner.Pin(value)
		pinner.Pin(headers)
		rows[i] = C.wh_new_event{
			value: unsafe.Pointer(value), value_len: C.int64_t(len(event.Value)),
			headers: headers, headers_len: C.uint32_t(len(event.Headers)),
			header_count: C.uint32_t(event.HeaderCount), timestamp: C.int64_t(event.Timestamp),
		}
	}
	var e C.wh_error
	var s C.wh_key_state
	var batch C.uint64_t
	code := C.wh_event_store_append_typed(C.uint64_t(h), unsafe.Pointer(terminated(key)),
		C.int64_t(len(key)), unsafe.SliceData(rows), unsafe.SliceData(attributes),
		C.size_t(len(rows)), terminated(expected), millis(ms), &s, &batch, &e)
	if code != 0 {
		return KeyState{}, errorFromC(code, &e)
	}
	defer BatchFree(uint64(batch))
	return keyState(&s), nil
}

// EventStoreErase erases a key. The batch's arena is the result as JSON.
func EventStoreErase(h uint64, key string, ms int) (*Batch, *Error) {
	return callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_event_store_erase(C.uint64_t(h), unsafe.Pointer(terminated(key)),
			C.int64_t(len(key)), millis(ms), bh, v, e)
	})
}

// EventStoreClose closes the handle.
func EventStoreClose(h uint64) { C.wh_event_store_close(C.uint64_t(h), nil) }

// KeyVersionParse validates a version's text.
func KeyVersionParse(version string) (KeyState, *Error) {
	var e C.wh_error
	var s C.wh_key_state
	text := C.CString(version)
	defer C.free(unsafe.Pointer(text))
	code := C.wh_key_version_parse(text, &s, &e)
	return keyState(&s), errorFromC(code, &e)
}

// KeyVersionEqual reports whether both versions are valid and end with the same event.
func KeyVersionEqual(a, b string) bool {
	var equal C.int32_t
	return C.wh_key_version_equal(terminated(a), terminated(b), &equal, nil) == 0 && equal != 0
}

func keyState(s *C.wh_key_state) KeyState {
	return KeyState{C.GoString(s.version), int64(s.offset), int32(s.partition), s.partial != 0}
}

// optional is nil for an empty string, and otherwise like terminated.
func optional(s string) *C.char {
	if s == "" {
		return nil
	}
	return terminated(s)
}

// terminated copies s into Go memory, with a final NUL.
func terminated(s string) *C.char { return (*C.char)(unsafe.Pointer(textPtr(s + "\x00"))) }
