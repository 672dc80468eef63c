//go:build cgo

package cabi

// #include "library.h"
import "C"

import "unsafe"

// EventKeyErased is a follower's notice of an erasure.
const EventKeyErased = C.WH_EVENT_KEY_ERASED

// EventStoreFollow follows one key, or all if key is nil. after may be empty.
func EventStoreFollow(store uint64, key *string, after string, ms int) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	var keyText unsafe.Pointer
	var keyLen C.int64_t
	if key != nil {
		keyText, keyLen = unsafe.Pointer(terminated(*key)), C.int64_t(len(*key))
	}
	code := C.wh_event_store_follow(C.uint64_t(store), keyText, keyLen, optional(after), millis(ms),
		&h, &e)
	return uint64(h), errorFromC(code, &e)
}

// FollowerPoll waits for changes. The batch is empty after the timeout.
func FollowerPoll(h uint64, maxRecords, ms int) (*Batch, *Error) {
	return callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_follower_poll(C.uint64_t(h), C.size_t(maxRecords), millis(ms), bh, v, e)
	})
}

// FollowerPosition returns the position after the polled changes.
func FollowerPosition(h uint64) (string, *Error) {
	batch, err := callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_follower_position(C.uint64_t(h), bh, v, e)
	})
	if err != nil {
		return "", err
	}
	return string(batch.Arena), nil
}

// FollowerClose closes the handle.
func FollowerClose(h uint64) { C.wh_follower_close(C.uint64_t(h), nil) }
