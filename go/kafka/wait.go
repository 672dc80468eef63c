//go:build cgo

package kafka

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// waiter waits for a client's event descriptor in Go's network poller, without blocking a thread.
// It owns a duplicate of the descriptor, and closing that wakes the single waiting goroutine.
//
// The poller is edge-triggered and the library signals on every arrival, so callers must check for
// events before they wait. waitFor does this.
type waiter struct {
	file *os.File
	conn syscall.RawConn
}

func newWaiter(handle uint64) (*waiter, error) {
	fd, e := cabi.EventFd(handle)
	if e != nil {
		return nil, check(e)
	}
	syscall.ForkLock.RLock()
	dup, err := syscall.Dup(fd)
	if err == nil {
		syscall.CloseOnExec(dup)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, errorf(ErrCritSysResource, "cannot duplicate the event descriptor: %v", err)
	}
	file := os.NewFile(uintptr(dup), "wellhead-events")
	conn, err := file.SyscallConn()
	if err != nil {
		file.Close()
		return nil, errorf(ErrCritSysResource, "cannot poll the event descriptor: %v", err)
	}
	return &waiter{file: file, conn: conn}, nil
}

func (w *waiter) close() { w.file.Close() }

// waitFor calls try, and again after each event, until it returns true (nil), the deadline passes
// (os.ErrDeadlineExceeded; zero is none), the context ends (its error) or the waiter is closed
// (os.ErrClosed).
func (w *waiter) waitFor(ctx context.Context, deadline time.Time, try func() bool) error {
	for {
		if try() {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		err := w.waitOnce(ctx, deadline, try)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		// A cancelled context, of this wait or the previous one, also sets the read deadline.
		if err := ctx.Err(); err != nil {
			return err
		}
		if !deadline.IsZero() && !time.Now().Before(deadline) {
			return err
		}
	}
}

func (w *waiter) waitOnce(ctx context.Context, deadline time.Time, try func() bool) error {
	if err := w.file.SetReadDeadline(deadline); err != nil {
		return err
	}
	if ctx.Done() != nil {
		ended := make(chan struct{})
		stop := context.AfterFunc(ctx, func() {
			defer close(ended)
			w.file.SetReadDeadline(time.Unix(1, 0))
		})
		defer func() {
			if !stop() {
				<-ended
			}
		}()
	}
	return w.conn.Read(func(uintptr) bool { return try() })
}

// deadlineOf turns a timeout in milliseconds into a time; negative is none.
func deadlineOf(timeoutMs int) time.Time {
	if timeoutMs < 0 {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(timeoutMs) * time.Millisecond)
}

// millisOf returns the context's remaining time in milliseconds, at most limit.
func millisOf(ctx context.Context, limit time.Duration) int {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline))
	}
	return int(max(limit, 0) / time.Millisecond)
}

// orContext converts a timeout to the context's error if the context set the limit. The library may
// time out slightly early, when another retry would not fit.
func orContext(ctx context.Context, limit time.Duration, began time.Time, err error) error {
	deadline, has := ctx.Deadline()
	if e, ok := err.(Error); has && ok && e.code == ErrTimedOut && deadline.Before(began.Add(limit)) {
		<-ctx.Done()
		return ctx.Err()
	}
	return err
}

// blocking runs a call that blocks a thread, and returns early when the context ends; the call then
// ends by its own timeout.
func blocking[T any](ctx context.Context, call func() (T, error)) (T, error) {
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	if ctx.Done() == nil {
		return call()
	}
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome, 1)
	go func() {
		value, err := call()
		done <- outcome{value, err}
	}()
	select {
	case o := <-done:
		return o.value, o.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// tryLock is a mutex that can be awaited in a select: wait on freed, then try again.
type tryLock struct {
	taken   atomic.Bool
	waiting atomic.Int32
	freed   chan struct{} // capacity 1
}

func newTryLock() tryLock { return tryLock{freed: make(chan struct{}, 1)} }

func (t *tryLock) try() bool { return t.taken.CompareAndSwap(false, true) }

// release wakes one waiter. A waiter that registers after the check finds the lock free.
func (t *tryLock) release() {
	t.taken.Store(false)
	if t.waiting.Load() > 0 {
		select {
		case t.freed <- struct{}{}:
		default:
		}
	}
}
