//go:build cgo

package cabi

// #include "library.h"
import "C"

// InitTransactions starts or resumes the initialization of a transactional producer.
func InitTransactions(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_producer_init_transactions(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// BeginTransaction begins a transaction without blocking.
func BeginTransaction(h uint64) *Error {
	var e C.wh_error
	return errorFromC(C.wh_producer_begin_transaction(C.uint64_t(h), &e), &e)
}

// SendOffsetsToTransaction starts or resumes a transactional offset commit. group is the JSON from
// ConsumerGroupMetadata.
func SendOffsetsToTransaction(h uint64, l *List, group string, timeoutMs int) *Error {
	var e C.wh_error
	arena, arenaLen, count := arenaOf(l)
	return errorFromC(C.wh_producer_send_offsets_to_transaction(C.uint64_t(h), rowsPtr(l), count,
		arena, arenaLen, textPtr(group), C.size_t(len(group)), millis(timeoutMs), &e), &e)
}

// CommitTransaction starts or resumes a commit.
func CommitTransaction(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_producer_commit_transaction(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// AbortTransaction starts or resumes an abort.
func AbortTransaction(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_producer_abort_transaction(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// FailTransaction makes the commit of the open transaction, if any, fail with this error.
func FailTransaction(h uint64, code int, message string) {
	C.wh_producer_fail_transaction(C.uint64_t(h), C.int16_t(code), textPtr(message),
		C.size_t(len(message)), nil)
}
