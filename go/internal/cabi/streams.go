//go:build cgo

package cabi

/*
#include "streams.h"
*/
import "C"

import (
	"fmt"
	"os"
	"runtime/cgo"
	"runtime/debug"
	"unsafe"
)

// Results of StreamsState.
const (
	StreamsStarting  = C.WH_STREAMS_STARTING
	StreamsRestoring = C.WH_STREAMS_RESTORING
	StreamsRunning   = C.WH_STREAMS_RUNNING
	StreamsStopped   = C.WH_STREAMS_STOPPED
	StreamsFailed    = C.WH_STREAMS_FAILED
)

// Function is a user-defined function and its name in the plan. The library calls an application's
// functions one at a time on its own thread. These are the only calls from C to Go.
type Function struct {
	Name string
	// Call receives the columns and the row count. A foreach ignores its output.
	Call func(in []*Column, rows int) (out []*Column, outRows int, err error)
	// Process replaces Call for a stateful function. Nil columns mean no output.
	Process func(why int, eventTime int64, in []*Column, rows int) (out []*Column, outRows int, changes []*Column, changeRows int, err error)
}

//export wellheadGoCall
func wellheadGoCall(function C.uintptr_t, inArray *C.struct_ArrowArray, inSchema *C.struct_ArrowSchema, outArray *C.struct_ArrowArray,
	outSchema *C.struct_ArrowSchema, e *C.wh_error) (code C.int32_t) {
	// A panic must not unwind through C. It fails the application, and its stack is logged.
	defer func() {
		if r := recover(); r != nil {
			code = reportPanic(e, r)
		}
	}()
	f := cgo.Handle(function).Value().(*Function)
	in, rows, err := readRows(inArray, inSchema)
	if err != nil {
		return setError(e, err.Error())
	}
	out, outRows, err := f.Call(in, rows)
	if err != nil {
		return setError(e, err.Error())
	}
	if outArray != nil {
		writeRows(out, outRows, outArray, outSchema)
	}
	return 0
}

//export wellheadGoProcess
func wellheadGoProcess(function C.uintptr_t, why C.int32_t, eventTime C.int64_t, inArray *C.struct_ArrowArray, inSchema *C.struct_ArrowSchema,
	outArray *C.struct_ArrowArray, outSchema *C.struct_ArrowSchema, changesArray *C.struct_ArrowArray, changesSchema *C.struct_ArrowSchema,
	e *C.wh_error) (code C.int32_t) {
	defer func() {
		if r := recover(); r != nil {
			code = reportPanic(e, r)
		}
	}()
	f := cgo.Handle(function).Value().(*Function)
	in, rows, err := readRows(inArray, inSchema)
	if err != nil {
		return setError(e, err.Error())
	}
	out, outRows, changes, changeRows, err := f.Process(int(why), int64(eventTime), in, rows)
	if err != nil {
		return setError(e, err.Error())
	}
	if out != nil {
		writeRows(out, outRows, outArray, outSchema)
	}
	if changes != nil {
		writeRows(changes, changeRows, changesArray, changesSchema)
	}
	return 0
}

func setError(e *C.wh_error, text string) C.int32_t {
	const code = -196
	text = truncateUTF8(text, len(e.message)-1)
	for i := range len(text) {
		e.message[i] = C.char(text[i])
	}
	e.code, e.message_len, e.message[len(text)] = code, C.uint32_t(len(text)), 0
	return code
}

func reportPanic(e *C.wh_error, r any) C.int32_t {
	if !silent.Load() {
		stack := debug.Stack()
		// A panic forwarded from another goroutine carries its original stack.
		if s, ok := r.(interface{ Stack() []byte }); ok {
			stack = s.Stack()
		}
		fmt.Fprintf(os.Stderr, "wellhead: a streams function panicked: %v\n%s", r, stack)
	}
	return setError(e, fmt.Sprintf("panic: %v", r))
}

// truncateUTF8 shortens text to at most n bytes, at a character boundary.
func truncateUTF8(text string, n int) string {
	if len(text) <= n {
		return text
	}
	for n > 0 && text[n]&0xc0 == 0x80 {
		n--
	}
	return text[:n]
}

//export wellheadGoRelease
func wellheadGoRelease(function C.uintptr_t) { cgo.Handle(function).Delete() }

// functionList converts functions for C. The caller frees ptr, and calls forget if registration
// fails.
func functionList(list []Function) (ptr *C.wh_function, n C.size_t, forget func()) {
	if len(list) == 0 {
		return nil, 0, func() {}
	}
	head := len(list) * C.sizeof_wh_function
	size := head
	for _, f := range list {
		size += len(f.Name)
	}
	base := C.malloc(C.size_t(size))
	rows := unsafe.Slice((*C.wh_function)(base), len(list))
	text := unsafe.Slice((*byte)(unsafe.Add(base, head)), size-head)
	handles := make([]cgo.Handle, len(list))
	for i := range list {
		f := list[i]
		handles[i] = cgo.NewHandle(&f)
		process := C.int(0)
		if f.Process != nil {
			process = 1
		}
		C.wellhead_go_function(&rows[i], bytesPtr(text), C.size_t(len(f.Name)), process, C.uintptr_t(handles[i]))
		text = text[copy(text, f.Name):]
	}
	return (*C.wh_function)(base), C.size_t(len(list)), func() {
		for _, h := range handles {
			h.Delete()
		}
	}
}

// callBytes runs a C function and returns its batch's arena.
func callBytes(call func(*C.uint64_t, *C.wh_view, *C.wh_error) C.int32_t) ([]byte, *Error) {
	b, err := callBatch(call)
	if err != nil {
		return nil, err
	}
	return b.Arena, nil
}

// StreamsCheck checks a plan and describes it.
func StreamsCheck(plan []byte) (string, *Error) {
	t, err := callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_streams_check(bytesPtr(plan), C.size_t(len(plan)), bh, v, e)
	})
	return string(t), err
}

// StreamsDiff compares a plan with an older one; JSON.
func StreamsDiff(plan, old []byte) ([]byte, *Error) {
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_streams_diff(bytesPtr(plan), C.size_t(len(plan)), bytesPtr(old), C.size_t(len(old)), bh, v, e)
	})
}

// ExprParse reads an expression; JSON.
func ExprParse(expr string) ([]byte, *Error) {
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_expr_parse(textPtr(expr), C.size_t(len(expr)), bh, v, e)
	})
}

// StreamsSQL runs statements over a plan and its catalog; JSON.
func StreamsSQL(plan, catalog []byte, sql string) ([]byte, *Error) {
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_streams_sql(bytesPtr(plan), C.size_t(len(plan)), bytesPtr(catalog), C.size_t(len(catalog)), textPtr(sql), C.size_t(len(sql)), bh, v, e)
	})
}

// StreamsStart starts an application.
func StreamsStart(plan []byte, props []Property, functions []Function) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	p, n := properties(props)
	defer C.free(unsafe.Pointer(p))
	f, fn, forget := functionList(functions)
	defer C.free(unsafe.Pointer(f))
	code := C.wh_streams_start(bytesPtr(plan), C.size_t(len(plan)), p, n, f, fn, &h, &e)
	if code != 0 {
		forget()
	}
	return uint64(h), errorFromC(code, &e)
}

// RegistryConfigure sets this process's credentials for a schema registry.
func RegistryConfigure(url string, props []Property) *Error {
	p, n := properties(props)
	defer C.free(unsafe.Pointer(p))
	var e C.wh_error
	data := (*C.uint8_t)(unsafe.StringData(url))
	return errorFromC(C.wh_registry_configure(data, C.size_t(len(url)), p, n, &e), &e)
}

// StreamsReset resets an application and returns the deleted topics as JSON.
func StreamsReset(props []Property, timeoutMs int) ([]byte, *Error) {
	p, n := properties(props)
	defer C.free(unsafe.Pointer(p))
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_streams_reset(p, n, millis(timeoutMs), bh, v, e)
	})
}

// StreamsState returns one of the constants.
func StreamsState(h uint64) (int, *Error) {
	var e C.wh_error
	var state C.int32_t
	code := C.wh_streams_state(C.uint64_t(h), &state, &e)
	return int(state), errorFromC(code, &e)
}

// StreamsWaitRunning waits until the application runs.
func StreamsWaitRunning(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_streams_wait_running(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// StreamsWaitEnded waits until the application ended; nil when it was stopped.
func StreamsWaitEnded(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_streams_wait_ended(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// StreamsMetrics returns the metrics as JSON.
func StreamsMetrics(h uint64, timeoutMs int) ([]byte, *Error) {
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_streams_metrics(C.uint64_t(h), millis(timeoutMs), bh, v, e)
	})
}

// StreamsDroppedRecords returns the dropped-record report as JSON.
func StreamsDroppedRecords(h uint64, timeoutMs int) ([]byte, *Error) {
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_streams_dropped_records(C.uint64_t(h), millis(timeoutMs), bh, v, e)
	})
}

// StreamsCommit commits and waits.
func StreamsCommit(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_streams_commit(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// StreamsCatchUp waits until the current input is processed and committed.
func StreamsCatchUp(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_streams_catch_up(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// StreamsStop stops and waits.
func StreamsStop(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_streams_stop(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// StreamsClose stops, waits and closes the handle.
func StreamsClose(h uint64, timeoutMs int) *Error {
	var e C.wh_error
	return errorFromC(C.wh_streams_close(C.uint64_t(h), millis(timeoutMs), &e), &e)
}

// rowsOf copies the rows of a stream of the library, and releases it.
func rowsOf(call func(*C.struct_ArrowArrayStream, *C.wh_error) C.int32_t) ([]*Column, int, *Error) {
	var e C.wh_error
	// Allocated in C memory, because the library stores its own pointers there.
	s := (*C.struct_ArrowArrayStream)(C.wellhead_room(C.sizeof_struct_ArrowArrayStream))
	defer C.free(unsafe.Pointer(s))
	if code := call(s, &e); code != 0 {
		return nil, 0, errorFromC(code, &e)
	}
	defer C.wellhead_stream_release(s)
	a := (*C.struct_ArrowArray)(C.wellhead_room(C.sizeof_struct_ArrowArray))
	defer C.free(unsafe.Pointer(a))
	schema := (*C.struct_ArrowSchema)(C.wellhead_room(C.sizeof_struct_ArrowSchema))
	defer C.free(unsafe.Pointer(schema))
	broken := func(what string) *Error { return &Error{Code: -196, Message: "a table cannot be read: " + what} }
	if C.wellhead_stream_schema(s, schema) != 0 {
		return nil, 0, broken("its schema")
	}
	defer C.wellhead_release_schema(schema)
	if C.wellhead_stream_next(s, a) != 0 || a.release == nil {
		return nil, 0, broken("its rows")
	}
	defer C.wellhead_release_array(a)
	columns, rows, err := readRows(a, schema)
	if err != nil {
		return nil, 0, broken(err.Error())
	}
	return columns, rows, nil
}

// StreamsTable returns all rows of a table.
func StreamsTable(h uint64, node, timeoutMs int) ([]*Column, int, *Error) {
	return rowsOf(func(s *C.struct_ArrowArrayStream, e *C.wh_error) C.int32_t {
		return C.wh_streams_table(C.uint64_t(h), C.size_t(node), millis(timeoutMs), s, e)
	})
}

// StreamsFind returns the rows in a key range, given as JSON.
func StreamsFind(h uint64, node int, keys []byte, timeoutMs int) ([]*Column, int, *Error) {
	return rowsOf(func(s *C.struct_ArrowArrayStream, e *C.wh_error) C.int32_t {
		return C.wh_streams_find(C.uint64_t(h), C.size_t(node), bytesPtr(keys), C.size_t(len(keys)), millis(timeoutMs), s, e)
	})
}

// DriverFind returns the rows in a key range, given as JSON.
func DriverFind(h uint64, node int, keys []byte) ([]*Column, int, *Error) {
	return rowsOf(func(s *C.struct_ArrowArrayStream, e *C.wh_error) C.int32_t {
		return C.wh_driver_find(C.uint64_t(h), C.size_t(node), bytesPtr(keys), C.size_t(len(keys)), s, e)
	})
}

// DriverNew opens a test driver; partitions are topics with more than one.
func DriverNew(plan []byte, partitions map[string]int32, functions []Function) (uint64, *Error) {
	var e C.wh_error
	var h C.uint64_t
	size := len(partitions) * C.sizeof_wh_partition_count
	for topic := range partitions {
		size += len(topic)
	}
	base := C.wellhead_room(C.size_t(size))
	defer C.free(base)
	counts := unsafe.Slice((*C.wh_partition_count)(base), len(partitions))
	names := unsafe.Slice((*byte)(base), size)[len(partitions)*C.sizeof_wh_partition_count:]
	at := 0
	for topic, n := range partitions {
		counts[at].topic, counts[at].topic_len, counts[at].partitions = bytesPtr(names), C.size_t(len(topic)), C.int32_t(n)
		names = names[copy(names, topic):]
		at++
	}
	f, fn, forget := functionList(functions)
	defer C.free(unsafe.Pointer(f))
	code := C.wh_driver_new(bytesPtr(plan), C.size_t(len(plan)), (*C.wh_partition_count)(base), C.size_t(len(partitions)), f, fn, &h, &e)
	if code != 0 {
		forget()
	}
	return uint64(h), errorFromC(code, &e)
}

// DriverPipe feeds one record; a nil key or value is null.
func DriverPipe(h uint64, topic string, partition int32, key, value []byte, timestamp int64) *Error {
	var e C.wh_error
	length := func(b []byte) C.int64_t {
		if b == nil {
			return -1
		}
		return C.int64_t(len(b))
	}
	return errorFromC(C.wh_driver_pipe(C.uint64_t(h), textPtr(topic), C.size_t(len(topic)), C.int32_t(partition), bytesPtr(key), length(key),
		bytesPtr(value), length(value), C.int64_t(timestamp), &e), &e)
}

// DriverAdvanceTime advances event time to at least timestamp.
func DriverAdvanceTime(h uint64, timestamp int64) *Error {
	var e C.wh_error
	return errorFromC(C.wh_driver_advance_time(C.uint64_t(h), C.int64_t(timestamp), &e), &e)
}

// DriverAdvanceWall moves the wall clock.
func DriverAdvanceWall(h uint64, durationMs int64) *Error {
	var e C.wh_error
	return errorFromC(C.wh_driver_advance_wall(C.uint64_t(h), C.int64_t(durationMs), &e), &e)
}

// DriverRead returns the next records of a topic, at most maxRecords; nil when there are none.
func DriverRead(h uint64, topic string, maxRecords int) (*Batch, *Error) {
	var e C.wh_error
	var bh C.uint64_t
	var v C.wh_view
	if code := C.wh_driver_read(C.uint64_t(h), textPtr(topic), C.size_t(len(topic)), C.size_t(maxRecords), &bh, &v, &e); code != 0 {
		return nil, errorFromC(code, &e)
	}
	return takeBatch(bh, &v), nil
}

// DriverTable returns all rows of a table.
func DriverTable(h uint64, node int) ([]*Column, int, *Error) {
	return rowsOf(func(s *C.struct_ArrowArrayStream, e *C.wh_error) C.int32_t {
		return C.wh_driver_table(C.uint64_t(h), C.size_t(node), s, e)
	})
}

// DriverMetrics returns the metrics as JSON.
func DriverMetrics(h uint64) ([]byte, *Error) {
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_driver_metrics(C.uint64_t(h), bh, v, e)
	})
}

// DriverDroppedRecords returns the dropped-record report as JSON.
func DriverDroppedRecords(h uint64) ([]byte, *Error) {
	return callBytes(func(bh *C.uint64_t, v *C.wh_view, e *C.wh_error) C.int32_t {
		return C.wh_driver_dropped_records(C.uint64_t(h), bh, v, e)
	})
}

// DriverRestart starts the plan again from its state.
func DriverRestart(h uint64) *Error {
	var e C.wh_error
	return errorFromC(C.wh_driver_restart(C.uint64_t(h), &e), &e)
}

// DriverClose closes a driver.
func DriverClose(h uint64) *Error {
	var e C.wh_error
	return errorFromC(C.wh_driver_close(C.uint64_t(h), &e), &e)
}
