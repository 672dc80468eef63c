//go:build cgo

package cabi

/*
#include "streams.h"
*/
import "C"

import "unsafe"

// ConnectionNew opens a connection. timeoutMs limits each of its requests.
func ConnectionNew(props []Property, timeoutMs int) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	p, n := properties(props)
	defer C.free(unsafe.Pointer(p))
	code := C.wh_connection_new(p, n, millis(timeoutMs), &h, &e)
	return uint64(h), errorFromC(code, &e)
}

// ConnectionPing checks that the cluster answers.
func ConnectionPing(h uint64) *Error {
	var e C.wh_error
	return errorFromC(C.wh_connection_ping(C.uint64_t(h), &e), &e)
}

// ConnectionPrepare parses a script.
func ConnectionPrepare(connection uint64, script string) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	code := C.wh_connection_prepare(C.uint64_t(connection), textPtr(script), C.size_t(len(script)),
		&h, &e)
	return uint64(h), errorFromC(code, &e)
}

// ConnectionClose interrupts a statement that runs, and closes the handle.
func ConnectionClose(h uint64) *Error {
	var e C.wh_error
	return errorFromC(C.wh_connection_close(C.uint64_t(h), &e), &e)
}

// StatementExecute returns a result with plain columns. params is JSON.
func StatementExecute(statement uint64, params []byte) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	code := C.wh_statement_execute(C.uint64_t(statement), bytesPtr(params), C.size_t(len(params)),
		C.WH_RESULT_PLAIN, &h, &e)
	return uint64(h), errorFromC(code, &e)
}

// StatementClose closes the handle.
func StatementClose(h uint64) { C.wh_statement_close(C.uint64_t(h), nil) }

// ResultNext waits for the next rows. It returns no columns after the last ones.
func ResultNext(h uint64) ([]*Column, *Error) {
	array := (*C.struct_ArrowArray)(C.wellhead_room(C.sizeof_struct_ArrowArray))
	defer C.free(unsafe.Pointer(array))
	schema := (*C.struct_ArrowSchema)(C.wellhead_room(C.sizeof_struct_ArrowSchema))
	defer C.free(unsafe.Pointer(schema))

	var e C.wh_error
	code := C.wh_result_next(C.uint64_t(h), array, schema, &e)
	if code != 0 || array.release == nil {
		return nil, errorFromC(code, &e)
	}
	defer C.wellhead_release_array(array)
	defer C.wellhead_release_schema(schema)

	columns, _, err := readRows(array, schema)
	if err != nil {
		return nil, &Error{Code: C.WH_ERR_FAIL, Message: "a result cannot be read: " + err.Error()}
	}
	return columns, nil
}

// ResultSummary returns the columns, the message, the row count and the warnings as JSON.
func ResultSummary(h uint64) ([]byte, *Error) {
	batch, err := callBatch(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_result_summary(C.uint64_t(h), bh, v, e)
	})
	if err != nil {
		return nil, err
	}
	return batch.Arena, nil
}

// ResultClose ends a query that still runs, and closes the handle.
func ResultClose(h uint64) { C.wh_result_close(C.uint64_t(h), nil) }
