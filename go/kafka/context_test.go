//go:build cgo

package kafka

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"
)

func TestContextVariants(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	b, err := NewBrokerContext(ctx, t.TempDir(), nil)
	must(t, err)
	t.Cleanup(func() { must(t, b.CloseContext(context.Background())) })
	p, topic := testProducer(t, b, nil), "t"
	fill(t, p, topic, 0, 0, 5)
	c := testConsumer(t, b, "g", ConfigMap{"enable.auto.commit": false})
	must(t, c.Assign([]TopicPartition{at(topic, 0, OffsetBeginning)}))
	a, err := NewAdminClientFromProducer(p)
	must(t, err)
	defer a.Close()
	offset := func(want Offset) func([]TopicPartition, error) {
		return func(got []TopicPartition, err error) {
			t.Helper()
			if err != nil || len(got) != 1 || got[0].Offset != want || got[0].Error != nil {
				t.Errorf("%v, %v, and not the offset %v", got, err, want)
			}
		}
	}

	read, err := c.ReadMessagesContext(ctx, 2)
	if err != nil || len(read) == 0 || len(read) > 2 || string(read[0].Value) != "v0" {
		t.Fatal(read, err)
	}
	offset(1)(c.CommitMessageContext(ctx, read[0]))
	offset(1)(c.CommittedContext(ctx, []TopicPartition{to(topic, 0)}))
	offset(4)(c.CommitOffsetsContext(ctx, []TopicPartition{at(topic, 0, 4)}))
	offset(4)(c.CommittedContext(ctx, []TopicPartition{to(topic, 0)}))
	for _, client := range []offsetsClient{p, c} {
		offset(0)(client.OffsetsForTimesContext(ctx, []TopicPartition{at(topic, 0, 1)}))
		low, high, err := client.QueryWatermarkOffsetsContext(ctx, topic, 0)
		if low != 0 || high != 5 || err != nil {
			t.Error(low, high, err)
		}
	}
	for _, client := range []metadataClient{p, c, a} {
		m, err := client.GetMetadataContext(ctx, &topic, false)
		if err != nil || len(m.Topics) != 1 || len(m.Topics[topic].Partitions) == 0 {
			t.Error(m, err)
		}
	}
	must(t, c.CloseContext(ctx))
	_, err = c.CommittedContext(ctx, []TopicPartition{to(topic, 0)})
	wantCode(t, err, ErrState)
}

type offsetsClient interface {
	OffsetsForTimesContext(context.Context, []TopicPartition) ([]TopicPartition, error)
	QueryWatermarkOffsetsContext(context.Context, string, int32) (int64, int64, error)
}

type metadataClient interface {
	GetMetadataContext(context.Context, *string, bool) (*Metadata, error)
}

// unresponsiveAddress returns an address that accepts connections but never responds.
func unresponsiveAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

// The broker never responds, so each call must end with its context's error.
func TestCallsEndWithTheirContext(t *testing.T) {
	address := unresponsiveAddress(t)
	p, err := NewProducer(&ConfigMap{"bootstrap.servers": address})
	must(t, err)
	defer p.Close()
	a, err := NewAdminClientFromProducer(p)
	must(t, err)
	defer a.Close()
	c, err := NewConsumer(&ConfigMap{"bootstrap.servers": address, "group.id": "g"})
	must(t, err)
	list := []TopicPartition{at("t", 0, 1)}
	type ctx = context.Context
	last := func(_ any, err error) error { return err }
	third := func(_, _ int64, err error) error { return err }
	calls := []func(ctx) error{
		func(x ctx) error { return last(c.ReadMessagesContext(x, 1)) },
		func(x ctx) error { return last(c.CommittedContext(x, list)) },
		func(x ctx) error { return last(c.CommitOffsetsContext(x, list)) },
		func(x ctx) error {
			return last(c.CommitMessageContext(x, &Message{TopicPartition: list[0]}))
		},
	}
	for _, client := range []offsetsClient{p, c} {
		calls = append(calls,
			func(x ctx) error { return last(client.OffsetsForTimesContext(x, list)) },
			func(x ctx) error { return third(client.QueryWatermarkOffsetsContext(x, "t", 0)) })
	}
	for _, client := range []metadataClient{p, c, a} {
		calls = append(calls, func(x ctx) error { return last(client.GetMetadataContext(x, nil, true)) })
	}
	const soon = 20 * time.Millisecond
	for i, call := range calls {
		timed, stop := context.WithTimeout(context.Background(), soon)
		if err := call(timed); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("call %d with a deadline: %v", i, err)
		}
		stop()
		// The deadline only limits the abandoned call, so that it does not outlive the test for
		// long.
		cancelled, cancel := context.WithTimeout(context.Background(), testTimeout)
		time.AfterFunc(soon, cancel)
		if err := call(cancelled); !errors.Is(err, context.Canceled) {
			t.Errorf("call %d, cancelled: %v", i, err)
		}
	}

	over, cancel := context.WithCancel(context.Background())
	cancel()
	if err := c.CloseContext(over); err != nil && err != context.Canceled || !c.IsClosed() {
		t.Error(err, c.IsClosed())
	}
	for range c.Events() { // It is closed when the consumer has ended.
	}
}

func TestCloseContinuesAfterCancel(t *testing.T) {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	dir := t.TempDir()
	if _, err := NewBrokerContext(over, dir, nil); err != context.Canceled {
		t.Fatal(err)
	}
	b, err := NewBroker(dir, nil)
	must(t, err)
	b.mu.Lock() // As a broker that takes long to stop.
	if err := b.CloseContext(over); err != context.Canceled {
		t.Error(err)
	}
	b.mu.Unlock()
	awaitClosed(t, b)
	must(t, b.Close())
}

func TestCancelledOpenClosesTheBroker(t *testing.T) {
	b := testBroker(t)
	ctx, cancel := context.WithCancel(context.Background())
	left := make(chan struct{})
	got, err := openContext(ctx, func() (*Broker, error) {
		cancel()
		<-left
		return b, nil
	})
	close(left)
	if got != nil || err != context.Canceled {
		t.Fatal(got, err)
	}
	awaitClosed(t, b)
}

func awaitClosed(t *testing.T, b *Broker) {
	t.Helper()
	for end := time.Now().Add(testTimeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		b.mu.Lock()
		closed := b.handle == 0
		b.mu.Unlock()
		if closed {
			return
		}
	}
	t.Fatal("the broker is still open")
}

func TestTimeoutReturnsErrTimedOut(t *testing.T) {
	p, err := NewProducer(&ConfigMap{"bootstrap.servers": unresponsiveAddress(t)})
	must(t, err)
	defer p.Close()
	_, _, err = p.QueryWatermarkOffsets("t", 0, 20)
	wantCode(t, err, ErrTimedOut)
	_, err = p.OffsetsForTimes([]TopicPartition{at("t", 0, 1)}, 20)
	wantCode(t, err, ErrTimedOut)
}
