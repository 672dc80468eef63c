//go:build cgo

package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

const (
	defaultJobTimeout = 15 * time.Minute
	renewalsPerLock   = 3
	renewalMin        = 100 * time.Millisecond
)

// ErrReject, returned or wrapped by a ShareHandler, dead-letters its job without another attempt.
var ErrReject = errors.New("rejected")

// ShareHandler processes one job. Its context ends after WorkerOptions.JobTimeout.
type ShareHandler func(ctx context.Context, job *ShareMessage) error

// WorkerOptions configures ShareConsumer.Run.
type WorkerOptions struct {
	// Workers limits the concurrent jobs. The default is 1.
	Workers int
	// JobTimeout is how long a job's lock is renewed before the job is released. The default is 15
	// minutes.
	JobTimeout time.Duration
}

// Run calls handler for each message. The message is accepted if the handler returns nil, rejected
// if it returns ErrReject, and released if it returns another error or panics.
//
// When ctx ends, Run waits for the running jobs and their acknowledgements, and returns nil.
func (c *ShareConsumer) Run(ctx context.Context, o WorkerOptions, handler ShareHandler) error {
	if handler == nil || o.Workers < 0 || o.JobTimeout < 0 {
		return errorf(ErrInvalidArg, "Run needs a handler, and options that are not negative")
	}
	// Only as many messages are polled as there are idle workers, so none waits under a lock.
	idle := max(o.Workers, 1)
	returned := make(chan struct{}, idle)
	detached := context.WithoutCancel(ctx)
	var jobs sync.WaitGroup
	var err error
	for err == nil {
		if idle == 0 || len(returned) > 0 {
			select {
			case <-returned:
				idle++
			case <-ctx.Done():
				err = ctx.Err()
			}
			continue
		}
		var messages []*ShareMessage
		messages, err = c.Poll(ctx, idle)
		idle -= len(messages)
		jobs.Add(len(messages))
		for _, m := range messages {
			go func() {
				defer jobs.Done()
				ctx, cancel := context.WithTimeout(detached, cmp.Or(o.JobTimeout, defaultJobTimeout))
				defer cancel()
				c.process(ctx, *m, handler, returned)
			}()
		}
	}
	jobs.Wait()
	if err != ctx.Err() {
		return err
	}
	// A job whose acknowledgement failed is delivered again, so the pool itself has not failed.
	if err := c.Commit(detached); err != nil {
		c.report(err)
	}
	return nil
}

// process runs and acknowledges one job. A handler that times out keeps its worker until it returns.
func (c *ShareConsumer) process(ctx context.Context, m ShareMessage, handler ShareHandler,
	returned chan<- struct{}) {
	outcome := make(chan error, 1)
	go func(job ShareMessage) {
		err := errors.New("the handler called runtime.Goexit")
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
			}
			outcome <- err
			returned <- struct{}{}
		}()
		err = handler(ctx, &job)
	}(m)

	err := c.renewUntil(ctx, &m, outcome)
	switch {
	case err == nil:
		c.acknowledgeJob(acknowledgeAccept, "", &m)
		return
	case errors.Is(err, ErrReject):
		c.acknowledgeJob(acknowledgeReject, fmt.Sprint(err), &m)
	default:
		c.acknowledgeJob(acknowledgeRelease, fmt.Sprint(err), &m)
	}
	c.report(fmt.Errorf("job %v failed in attempt %d: %w", &m, m.DeliveryCount, err))
}

func (c *ShareConsumer) renewUntil(ctx context.Context, m *ShareMessage, outcome chan error) error {
	for {
		select {
		case err := <-outcome:
			return cmp.Or(err, ctx.Err())
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(max(c.LockTimeout()/renewalsPerLock, renewalMin)):
			c.acknowledgeJob(acknowledgeRenew, "", m)
		}
	}
}

// acknowledgeJob ignores ErrState: the handler has acknowledged the job, or Close has released it.
func (c *ShareConsumer) acknowledgeJob(kind uint32, reason string, m *ShareMessage) {
	if err := c.acknowledge(kind, reason, m); err != nil && !errors.Is(err, ErrState) {
		c.report(err)
	}
}
