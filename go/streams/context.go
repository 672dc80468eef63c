//go:build cgo

package streams

import (
	"context"
	"time"
)

// callTimeout limits a query unless its context ends sooner.
const callTimeout = 30 * time.Second

// callContext runs a blocking C call with the context's remaining time. The library has no
// cancellation, so the call may outlive its caller and must not read memory that the caller
// changes.
func callContext[T any](ctx context.Context, call func(timeoutMs int) (T, error)) (T, error) {
	return callWithin(ctx, callTimeout, call)
}

// callWithin is callContext with another limit than callTimeout.
func callWithin[T any](ctx context.Context, timeout time.Duration,
	call func(timeoutMs int) (T, error)) (T, error) {
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	if ctx.Done() == nil {
		return call(int(timeout.Milliseconds()))
	}
	deadline, has := ctx.Deadline()
	if has {
		// Round up, so that the library does not time out before the context.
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
