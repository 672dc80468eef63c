//go:build cgo

package cabi

// #include <stdlib.h>
// #include "library.h"
import "C"

import "unsafe"

// Acknowledgement is a wh_acknowledgement.
type Acknowledgement struct {
	DeliveryID uint64
	Offset     int64
	Kind, _    uint32
}

var _ = [1]struct{}{}[unsafe.Sizeof(Acknowledgement{})-C.sizeof_wh_acknowledgement]

// Delivery returns the id and the attempt of a share consumer's records.
func (e *Event) Delivery() (id uint64, count int) { return e.MessageOffset, int(e.MessageLen) }

// ShareNew opens a share consumer.
func ShareNew(props []Property) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	p, n := properties(props)
	defer C.free(unsafe.Pointer(p))
	code := C.wh_share_consumer_new(p, n, &h, &e)
	return uint64(h), errorFromC(code, &e)
}

// ShareSubscribe replaces the subscription. The names must not contain NUL.
func ShareSubscribe(h uint64, topics []string) *Error {
	var e C.wh_error
	names := make([]*C.char, len(topics))
	for i, topic := range topics {
		names[i] = C.CString(topic)
		defer C.free(unsafe.Pointer(names[i]))
	}
	first := unsafe.SliceData(names)
	code := C.wh_share_consumer_subscribe(C.uint64_t(h), first, C.size_t(len(names)), &e)
	return errorFromC(code, &e)
}

// SharePoll returns the pending events without blocking.
func SharePoll(h uint64, maxRecords int) (*Batch, *Error) {
	return callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_share_consumer_poll(C.uint64_t(h), C.size_t(max(maxRecords, 0)), 0, bh, v, e)
	})
}

// ShareAcknowledge queues acknowledgements.
func ShareAcknowledge(h uint64, list []Acknowledgement, reason string) *Error {
	var e C.wh_error
	rows := (*C.wh_acknowledgement)(unsafe.Pointer(unsafe.SliceData(list)))
	return errorFromC(C.wh_share_consumer_acknowledge(C.uint64_t(h), rows, C.size_t(len(list)),
		textPtr(reason), C.size_t(len(reason)), &e), &e)
}

// ShareCommit waits until the acknowledgements are durable.
func ShareCommit(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_share_consumer_commit(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// ShareLockTimeoutMs returns the lock duration, or -1 if it is unknown.
func ShareLockTimeoutMs(h uint64) int64 {
	ms := C.int64_t(-1)
	C.wh_share_consumer_lock_timeout(C.uint64_t(h), &ms, nil)
	return int64(ms)
}

// ShareClose releases the unacknowledged records, leaves the group and closes the handle.
func ShareClose(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_share_consumer_close(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// Kinds of a worker pool's events.
const (
	EventJobCancelled = C.WH_EVENT_JOB_CANCELLED
	EventPoolStopped  = C.WH_EVENT_POOL_STOPPED
)

// CancelledDelivery returns the delivery id of an EventJobCancelled.
func (e *Event) CancelledDelivery() uint64 { return e.TopicOffset }

// PoolNew opens a worker pool on a share consumer.
func PoolNew(consumer uint64, workers int, jobTimeoutMs int64) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	code := C.wh_worker_pool_new(C.uint64_t(consumer), C.size_t(workers), C.int64_t(jobTimeoutMs),
		&h, &e)
	return uint64(h), errorFromC(code, &e)
}

// PoolPoll returns the pending events without blocking.
func PoolPoll(h uint64) (*Batch, *Error) {
	return callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_worker_pool_poll(C.uint64_t(h), 0, bh, v, e)
	})
}

// PoolFinish reports a handler's outcome, which a closed pool ignores. reason must be UTF-8.
func PoolFinish(h uint64, outcome Acknowledgement, reason string) {
	C.wh_worker_pool_finish(C.uint64_t(h), (*C.wh_acknowledgement)(unsafe.Pointer(&outcome)), 1,
		textPtr(reason), C.size_t(len(reason)), nil)
}

// PoolStop begins to drain the pool.
func PoolStop(h uint64, graceMs int64) {
	C.wh_worker_pool_stop(C.uint64_t(h), C.int64_t(graceMs), nil)
}

// PoolClose closes the handle.
func PoolClose(h uint64) { C.wh_worker_pool_close(C.uint64_t(h), nil) }
