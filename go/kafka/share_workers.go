//go:build cgo

package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

const (
	defaultJobTimeout = 15 * time.Minute
	// Below the 10 seconds after which Docker kills a container.
	defaultShutdownTimeout = 8 * time.Second
	// A closed consumer no longer signals its pool's timeouts.
	poolWaitMax = time.Second
)

// ErrReject, returned or wrapped by a ShareHandler, dead-letters its job without another attempt.
var ErrReject = errors.New("rejected")

var errGoexit = errors.New("the handler called runtime.Goexit")

// ShareHandler processes one job. Its context ends after WorkerOptions.JobTimeout or
// ShutdownTimeout, or when the job's lock is lost; context.Cause says which. A handler that uses
// its context may then return early: its job is delivered again even if it returns nil.
type ShareHandler func(ctx context.Context, job *ShareMessage) error

// WorkerOptions configures ShareConsumer.Run.
type WorkerOptions struct {
	// Workers limits the concurrent jobs, apart from those that have timed out. The default is 1.
	Workers int
	// JobTimeout is how long a job's lock is renewed before the job is released. The default is 15
	// minutes.
	JobTimeout time.Duration
	// ShutdownTimeout is how long the handlers' contexts outlast Run's. The default is 8 seconds.
	ShutdownTimeout time.Duration
}

// Run calls handler for each message. The message is accepted if the handler returns nil, rejected
// if it returns ErrReject, and released if it returns another error or panics.
//
// When ctx ends, Run waits for the running jobs and their acknowledgements, and returns nil.
func (c *ShareConsumer) Run(ctx context.Context, o WorkerOptions, handler ShareHandler) error {
	if handler == nil || o.Workers < 0 || o.JobTimeout < 0 || o.ShutdownTimeout < 0 {
		return errorf(ErrInvalidArg, "Run needs a handler, and options that are not negative")
	}
	o.JobTimeout = cmp.Or(o.JobTimeout, defaultJobTimeout)
	o.ShutdownTimeout = cmp.Or(o.ShutdownTimeout, defaultShutdownTimeout)
	pool, e := cabi.PoolNew(c.handle, max(o.Workers, 1), max(o.JobTimeout.Milliseconds(), 1))
	if e != nil {
		return check(e)
	}
	defer cabi.PoolClose(pool)
	w, err := newWaiter(pool)
	if err != nil {
		return err
	}
	defer w.close()
	x := &executor{WorkerOptions: o, consumer: c, pool: pool, handler: handler,
		base: context.WithoutCancel(ctx), cancels: map[jobID]context.CancelCauseFunc{}}
	return x.dispatch(ctx, w)
}

// executor runs the handlers of the library's worker pool, which makes all scheduling decisions.
type executor struct {
	WorkerOptions
	consumer *ShareConsumer
	pool     uint64
	handler  ShareHandler
	base     context.Context

	mutex   sync.Mutex
	cancels map[jobID]context.CancelCauseFunc
}

type jobID struct {
	delivery uint64
	offset   int64
}

func (x *executor) dispatch(ctx context.Context, w *waiter) error {
	stop := sync.OnceFunc(func() { cabi.PoolStop(x.pool, x.ShutdownTimeout.Milliseconds()) })
	defer context.AfterFunc(ctx, stop)()
	var failure *cabi.Error
	poll := func() bool {
		if ctx.Err() != nil {
			stop() // AfterFunc is asynchronous, and no job may start now.
		}
		var batch *cabi.Batch
		batch, failure = cabi.PoolPoll(x.pool)
		return failure != nil || x.serve(batch)
	}
	for {
		err := w.waitFor(x.base, time.Now().Add(poolWaitMax), poll)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return cmp.Or(err, check(failure))
		}
	}
}

// serve handles events, and returns whether the pool has stopped.
func (x *executor) serve(b *cabi.Batch) bool {
	for i := range b.Events {
		switch e := &b.Events[i]; e.Kind {
		case cabi.EventRecords:
			for _, job := range x.consumer.appendMessages(nil, b, e) {
				x.start(job)
			}
		case cabi.EventJobCancelled:
			x.cancel(jobID{e.CancelledDelivery(), e.Offset}, shareError(b, e))
		case cabi.EventPoolStopped:
			return true
		default:
			x.consumer.report(shareError(b, e))
		}
	}
	return false
}

func (x *executor) start(job *ShareMessage) {
	parent, cancel := context.WithCancelCause(x.base)
	x.mutex.Lock()
	x.cancels[jobID{job.deliveryID, job.offset}] = cancel
	x.mutex.Unlock()
	go func(original ShareMessage) {
		timed, stopTimer := context.WithTimeout(parent, x.JobTimeout)
		ctx, err := &jobContext{Context: timed}, errGoexit
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
			}
			if err != nil && timed.Err() == nil {
				x.consumer.report(fmt.Errorf("job %v failed in attempt %d: %w", &original,
					original.DeliveryCount, err))
			} else if err == nil && ctx.used.Load() {
				err = timed.Err()
			}
			stopTimer()
			x.finish(jobID{original.deliveryID, original.offset}, err)
		}()
		err = x.handler(ctx, job)
	}(*job)
}

func (x *executor) finish(id jobID, err error) {
	x.mutex.Lock()
	delete(x.cancels, id)
	x.mutex.Unlock()
	outcome, reason := cabi.Acknowledgement{DeliveryID: id.delivery, Offset: id.offset}, ""
	switch {
	case err == nil:
		outcome.Kind = acknowledgeAccept
	case errors.Is(err, ErrReject):
		outcome.Kind, reason = acknowledgeReject, fmt.Sprint(err)
	default:
		outcome.Kind, reason = acknowledgeRelease, fmt.Sprint(err)
	}
	cabi.PoolFinish(x.pool, outcome, strings.ToValidUTF8(reason, "?"))
}

func (x *executor) cancel(id jobID, cause Error) {
	if cause.code == ErrTimedOut {
		// The context ends by its own deadline.
		x.consumer.report(fmt.Errorf("%w: %w", cause, context.DeadlineExceeded))
		return
	}
	x.mutex.Lock()
	cancel := x.cancels[id]
	x.mutex.Unlock()
	if cancel != nil {
		cancel(cause)
	}
	x.consumer.report(cause)
}

// jobContext records whether a handler has used its context. If it has not, a cancellation cannot
// have cut its work short, so its success counts.
type jobContext struct {
	context.Context
	used atomic.Bool
}

func (c *jobContext) use() context.Context {
	c.used.Store(true)
	return c.Context
}

func (c *jobContext) Done() <-chan struct{} { return c.use().Done() }
func (c *jobContext) Err() error            { return c.use().Err() }
func (c *jobContext) Value(key any) any     { return c.use().Value(key) }
