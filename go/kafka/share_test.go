//go:build cgo

package kafka

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

type testQueue struct {
	*AdminClient
	ctx      context.Context
	broker   *Broker
	consumer *ShareConsumer
}

// newTestQueue creates the queue "jobs" with the jobs v0, v1, ...
func newTestQueue(t testing.TB, jobs int, lockTimeout time.Duration) testQueue {
	return newTestQueueOn(t, testBroker(t), jobs, lockTimeout)
}

func newTestQueueOn(t testing.TB, b *Broker, jobs int, lockTimeout time.Duration) testQueue {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	conf := &ConfigMap{"bootstrap.servers": b.BootstrapServers(), "group.id": "jobs"}
	a, err := NewAdminClient(conf)
	must(t, err)
	t.Cleanup(a.Close)
	must(t, a.CreateQueue(ctx, QueueSpecification{Topic: "jobs", NumPartitions: 1, MaxAttempts: 2,
		RetryBackoff: time.Millisecond, LockTimeout: lockTimeout}))
	fill(t, testProducer(t, b, nil), "jobs", 0, 0, jobs)
	c, err := NewShareConsumer(conf)
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	c.OnError = func(err error) { t.Log(err) }
	must(t, c.Subscribe("jobs"))
	return testQueue{a, ctx, b, c}
}

func (q testQueue) expect(t *testing.T, value string, attempt int) *ShareMessage {
	t.Helper()
	ms, err := q.consumer.Poll(q.ctx, 1)
	must(t, err)
	if len(ms) != 1 || string(ms[0].Value) != value || ms[0].DeliveryCount != attempt {
		t.Fatal(ms, ms[0].DeliveryCount)
	}
	return ms[0]
}

func TestShareAcknowledgementsAndOffsets(t *testing.T) {
	q := newTestQueue(t, 1, 0)
	c := q.consumer
	first := q.expect(t, "v0", 1)
	must(t, c.Release(first))
	second := q.expect(t, "v0", 2)
	wantCode(t, c.Accept(first), ErrState)
	wantCode(t, c.Accept(&ShareMessage{}), ErrInvalidArg)
	must(t, c.Renew(second))
	must(t, c.Accept(second))
	must(t, c.Commit(q.ctx))
	rows, err := q.ListShareGroupOffsets(q.ctx, "jobs")
	if err != nil || rows[0].StartOffset != 1 || rows[0].Lag != 0 {
		t.Fatal(rows, err)
	}
	for want, types := range [][]ConsumerGroupType{nil, {ConsumerGroupTypeShare}} {
		listed, err := q.ListConsumerGroups(q.ctx, SetAdminMatchConsumerGroupTypes(types))
		if err != nil || len(listed.Valid) != want {
			t.Fatal(listed, err)
		}
	}
	start := []TopicPartition{at("jobs", 0, 0)}
	_, err = q.AlterShareGroupOffsets(q.ctx, "jobs", start)
	wantCode(t, err, ErrNonEmptyGroup)

	polled := make(chan error)
	go func() { _, err := c.Poll(q.ctx, 1); polled <- err }()
	must(t, c.Close())
	wantCode(t, <-polled, ErrState)
	altered, err := q.AlterShareGroupOffsets(q.ctx, "jobs", start)
	if err != nil || altered[0].Error != nil {
		t.Fatal(altered, err)
	}
	deleted, err := q.DeleteShareGroupOffsets(q.ctx, "jobs", []string{"jobs"})
	if err != nil || deleted[0].Error.Code() != ErrNoError {
		t.Fatal(deleted, err)
	}
}

func TestShareWorkersAcceptNoFailedJob(t *testing.T) {
	// The attempts and the reason in each job's dead letter.
	want := map[string]string{"v0": "2 panic: boom", "v1": "2 the handler called runtime.Goexit",
		"v2": "2 bad ?", "v3": "1 rejected: poison"}
	q := newTestQueue(t, len(want), 0)
	ctx, stop := context.WithCancel(q.ctx)
	defer stop()
	done := make(chan error)
	handler := func(_ context.Context, job *ShareMessage) error {
		switch string(job.Value) {
		case "v0":
			panic("boom")
		case "v1":
			runtime.Goexit()
		case "v2":
			return errors.New("bad \xff")
		}
		return fmt.Errorf("%w: poison", ErrReject)
	}
	go func() { done <- q.consumer.Run(ctx, WorkerOptions{Workers: 2}, handler) }()

	letters := testConsumer(t, q.broker, "letters", nil)
	must(t, letters.Assign([]TopicPartition{at("dlq.jobs", 0, 0)}))
	for range want {
		letter := next(t, letters)
		header := func(name string) string {
			named := func(h Header) bool { return h.Key == "__dlq.errors."+name }
			return string(letter.Headers[slices.IndexFunc(letter.Headers, named)].Value)
		}
		got := header("delivery.count") + " " + header("message")
		if !strings.HasPrefix(got, want[string(letter.Value)]) {
			t.Errorf("%s: %s", letter.Value, got)
		}
	}
	stop()
	must(t, <-done)
	for _, count := range []int64{3, 1, 0} {
		report, err := q.Redrive(q.ctx, "jobs", RedriveOptions{MaxRecords: 3})
		if err != nil || report.Redriven != count {
			t.Fatal(report, err)
		}
	}
}

// celery/celery#5935: a job that outlasted its visibility timeout ran twice.
func TestShareWorkersRenewLocksAlsoWhileStopping(t *testing.T) {
	t.Parallel()
	q := newTestQueue(t, 1, 3*time.Second)
	ctx, stop := context.WithCancel(q.ctx)
	defer stop()
	must(t, q.consumer.Run(ctx, WorkerOptions{}, func(ctx context.Context, _ *ShareMessage) error {
		stop()
		time.Sleep(3500 * time.Millisecond)
		return ctx.Err()
	}))
	if rows, err := q.ListShareGroupOffsets(q.ctx, "jobs"); err != nil || rows[0].Lag != 0 {
		t.Fatal(rows, err)
	}
}

func TestShareWorkersReleaseAHungJob(t *testing.T) {
	q := newTestQueue(t, 1, time.Hour)
	ctx, stop := context.WithCancel(q.ctx)
	defer stop()
	var retried atomic.Bool
	options := WorkerOptions{Workers: 2, JobTimeout: 10 * time.Millisecond}
	must(t, q.consumer.Run(ctx, options, func(_ context.Context, job *ShareMessage) error {
		if job.DeliveryCount == 1 {
			<-t.Context().Done()
		}
		retried.Store(true)
		stop()
		return nil
	}))
	if !retried.Load() {
		t.Fatal("the job was not delivered again")
	}
}

func TestConsumerGroupProtocol(t *testing.T) {
	q := newTestQueue(t, 2, 0)
	for offset := range Offset(2) {
		c := testConsumer(t, q.broker, "g", ConfigMap{"group.protocol": "consumer"})
		var events []string
		must(t, c.Subscribe("jobs", func(_ *Consumer, e Event) error {
			events = append(events, fmt.Sprintf("%T", e))
			return nil
		}))
		if m := next(t, c); m.TopicPartition.Offset != offset {
			t.Fatal(m)
		}
		described, err := q.DescribeConsumerGroups(q.ctx, []string{"g"})
		must(t, err)
		g := described.ConsumerGroupDescriptions[0]
		target := g.Members[0].TargetAssignment.TopicPartitions
		if g.Type != ConsumerGroupTypeConsumer || len(target) != 1 {
			t.Fatal(g)
		}
		must(t, c.Close())
		if fmt.Sprint(slices.Compact(events)) != "[kafka.AssignedPartitions kafka.RevokedPartitions]" {
			t.Fatal(events)
		}
	}
}
