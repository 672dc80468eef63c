//go:build cgo

package streams

import (
	"context"
	"time"
)

// callTimeout is how long a program is waited for to answer, where no context ends before.
const callTimeout = 30 * time.Second

// bounded runs a call that blocks in the library, with the time that a context leaves. The library
// knows no cancelling: when the context ends, the call is left to end by itself, and so it must
// read nothing that its caller may change.
func bounded[T any](ctx context.Context, call func(timeoutMs int) (T, error)) (T, error) {
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	if ctx.Done() == nil {
		return call(int(callTimeout.Milliseconds()))
	}
	timeout := callTimeout
	deadline, has := ctx.Deadline()
	if has {
		// Rounded up, so that the library does not give up before the context.
		timeout = min(timeout, max(time.Until(deadline), 0)+time.Millisecond)
	}
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome, 1)
	go func() {
		value, err := call(int(timeout.Milliseconds()))
		done <- outcome{value, err}
	}()
	select {
	case o := <-done:
		if o.err != nil && has && !time.Now().Before(deadline) {
			return none, context.DeadlineExceeded
		}
		return o.value, o.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
