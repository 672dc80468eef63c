//go:build cgo

package kafka

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"
)

// runUntil runs a pool until its handler has returned the given number of times.
func (q testQueue) runUntil(t testing.TB, returns int, o WorkerOptions, handler ShareHandler) {
	ctx, stop := context.WithCancel(q.ctx)
	defer stop()
	var count atomic.Int64
	err := q.consumer.Run(ctx, o, func(ctx context.Context, job *ShareMessage) error {
		err := handler(ctx, job)
		if count.Add(1) == int64(returns) {
			stop()
		}
		return err
	})
	if err != nil || count.Load() < int64(returns) {
		t.Fatal(count.Load(), err)
	}
}

func (q testQueue) wantLag(t *testing.T, lag int64) {
	t.Helper()
	if rows, err := q.ListShareGroupOffsets(q.ctx, "jobs"); err != nil || rows[0].Lag != lag {
		t.Fatal(rows, err)
	}
}

func TestShareWorkersReplaceAHungHandler(t *testing.T) {
	q := newTestQueue(t, 1, 0)
	options := WorkerOptions{JobTimeout: 10 * time.Millisecond}
	q.runUntil(t, 1, options, func(ctx context.Context, job *ShareMessage) error {
		if job.DeliveryCount == 1 {
			<-t.Context().Done()
		} else if <-ctx.Done(); ctx.Err() != context.DeadlineExceeded {
			t.Error(ctx.Err())
		}
		return nil
	})
}

func TestShareWorkersCancelHandlersAtShutdown(t *testing.T) {
	q := newTestQueue(t, 2, 0)
	ctx, stop := context.WithCancel(q.ctx)
	defer stop()
	cause := make(chan error)
	var started atomic.Int32
	options := WorkerOptions{Workers: 2, ShutdownTimeout: time.Millisecond}
	must(t, q.consumer.Run(ctx, options, func(ctx context.Context, job *ShareMessage) error {
		if started.Add(1) == 2 {
			stop()
		}
		if string(job.Value) == "v0" {
			<-ctx.Done()
			cause <- context.Cause(ctx)
		} else if err := <-cause; !errors.Is(err, ErrDestroy) {
			t.Error(err)
		}
		return nil
	}))
	// The handler that ignored its context has finished its job.
	q.wantLag(t, 1)
	q.expect(t, "v0", 1)
}

func TestShareWorkersCancelAHandlerWhoseLockIsLost(t *testing.T) {
	t.Parallel()
	q := newTestQueue(t, 1, time.Second)
	ctx, stop := context.WithCancel(q.ctx)
	defer stop()
	must(t, q.consumer.Run(ctx, WorkerOptions{}, func(ctx context.Context, _ *ShareMessage) error {
		defer stop()
		if err := q.broker.Close(); err != nil {
			t.Error(err)
		}
		if <-ctx.Done(); !errors.Is(context.Cause(ctx), ErrInvalidRecordState) {
			t.Error(context.Cause(ctx))
		}
		return ctx.Err()
	}))
}

func TestShareWorkersKeepAJobAcrossARestart(t *testing.T) {
	dir := t.TempDir()
	b, err := NewBroker(dir, &ConfigMap{"listeners": "PLAINTEXT://127.0.0.1:0"})
	must(t, err)
	t.Cleanup(func() { b.Close() })
	again := &ConfigMap{"listeners": "PLAINTEXT://" + b.BootstrapServers()}
	q := newTestQueueOn(t, b, 1, 0)
	var starts atomic.Int32
	q.runUntil(t, 1, WorkerOptions{Workers: 2}, func(ctx context.Context, _ *ShareMessage) error {
		if starts.Add(1) > 1 {
			t.Error("the job started again")
			return nil
		}
		b.Close()
		b, err = NewBroker(dir, again)
		return errors.Join(err, ctx.Err())
	})
	q.wantLag(t, 0)
}

func TestShareWorkersRunTheJobsOfACrashAlone(t *testing.T) {
	const jobs, variable = 3, "WELLHEAD_TEST_CHILD"
	options := WorkerOptions{Workers: jobs}
	var running atomic.Int32
	if address := os.Getenv(variable); address != "" {
		c, err := NewShareConsumer(&ConfigMap{"bootstrap.servers": address, "group.id": "jobs"})
		must(t, err)
		must(t, c.Subscribe("jobs"))
		t.Fatal(c.Run(t.Context(), options, func(context.Context, *ShareMessage) error {
			if running.Add(1) == jobs {
				os.Exit(9)
			}
			select {}
		}))
	}
	b, err := NewBroker(t.TempDir(), &ConfigMap{"listeners": "PLAINTEXT://127.0.0.1:0"})
	must(t, err)
	t.Cleanup(func() { b.Close() })
	q := newTestQueueOn(t, b, jobs, 0)
	child := exec.CommandContext(q.ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+b.BootstrapServers())
	if output, err := child.CombinedOutput(); child.ProcessState.ExitCode() != 9 {
		t.Fatal(err, string(output))
	}
	q.runUntil(t, jobs, options, func(_ context.Context, job *ShareMessage) error {
		defer running.Add(-1)
		if running.Add(1) > 1 {
			t.Errorf("%v does not run alone", job)
		}
		time.Sleep(50 * time.Millisecond)
		return nil
	})
	q.wantLag(t, 0)
}

func TestSharePollsThatEndEarlyCostNoAttempt(t *testing.T) {
	t.Parallel()
	q := newTestQueue(t, 1, time.Second)
	for q.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(q.ctx, 100*time.Microsecond)
		jobs, _ := q.consumer.Poll(ctx, 1)
		cancel()
		if len(jobs) == 1 && jobs[0].DeliveryCount == 1 {
			return
		}
		time.Sleep(700 * time.Millisecond)
	}
	t.Fatal("no poll returned the first attempt")
}

func BenchmarkShareWorkers(b *testing.B) {
	for _, workers := range []int{1, 8, 100} {
		b.Run(fmt.Sprint(workers), func(b *testing.B) {
			q := newTestQueue(b, b.N, 0)
			b.ResetTimer()
			nothing := func(context.Context, *ShareMessage) error { return nil }
			q.runUntil(b, b.N, WorkerOptions{Workers: workers}, nothing)
		})
	}
}
