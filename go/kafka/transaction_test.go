//go:build cgo

package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"
)

// txnFixture has a topic, a group and a transactional ID of the same name.
type txnFixture struct {
	*testing.T
	address, name string
}

// newTxnFixture uses an embedded broker, or the Apache Kafka of the interop tests.
func newTxnFixture(t *testing.T) txnFixture {
	address := os.Getenv("WELLHEAD_TEST_BOOTSTRAP")
	if address == "" {
		address = testBroker(t).BootstrapServers()
	}
	return txnFixture{t, address, fmt.Sprint(t.Name(), os.Getpid())}
}

func (f txnFixture) producer(more ConfigMap) *Producer {
	conf := ConfigMap{"bootstrap.servers": f.address, "transactional.id": f.name}
	maps.Copy(conf, more)
	p, err := NewProducer(&conf)
	must(f, err)
	f.Cleanup(p.Close)
	return p
}

func (f txnFixture) consumer() *Consumer {
	c, err := NewConsumer(&ConfigMap{"bootstrap.servers": f.address, "group.id": f.name,
		"enable.auto.commit": false, "auto.offset.reset": "earliest"})
	must(f, err)
	f.Cleanup(func() { c.Close() })
	return c
}

func (f txnFixture) message(value string) *Message {
	return &Message{TopicPartition: to(f.name, 0), Value: []byte(value)}
}

func (f txnFixture) write(p *Producer, value string) error {
	_, err := p.ProduceSync(f.Context(), f.message(value))
	return err
}

// wantCommitted checks that p can run another transaction, and the committed values before that.
func (f txnFixture) wantCommitted(p *Producer, want ...string) {
	f.Helper()
	must(f, p.Transaction(f.Context(), func() error { return p.Produce(f.message("end"), nil) }))
	c := f.consumer()
	must(f, c.Assign([]TopicPartition{at(f.name, 0, 0)}))
	var got []string
	for m := next(f, c); string(m.Value) != "end"; m = next(f, c) {
		got = append(got, string(m.Value))
	}
	if !slices.Equal(got, want) {
		f.Fatalf("committed %q, want %q", got, want)
	}
}

func wantKind(t *testing.T, err error, code ErrorCode, kind string) {
	t.Helper()
	wantCode(t, err, code)
	e := err.(Error)
	if e.IsRetriable() != (kind == "retriable") || e.TxnRequiresAbort() != (kind == "abortable") ||
		e.IsFatal() != (kind == "fatal") {
		t.Fatalf("%#v is not just %s", e, kind)
	}
}

func TestTransactionAbortsOnErrorPanicAndCancellation(t *testing.T) {
	f := newTxnFixture(t)
	p := f.producer(nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	run := func(end func() error) (err error) {
		defer func() {
			if r := recover(); r != nil {
				err = r.(error)
			}
		}()
		return p.Transaction(ctx, func() error { must(t, f.write(p, "aborted")); return end() })
	}
	got := []error{
		run(func() error { return os.ErrExist }),
		run(func() error { panic(os.ErrClosed) }),
		run(func() error { cancel(); return nil }),
	}
	if !slices.Equal(got, []error{os.ErrExist, os.ErrClosed, context.Canceled}) {
		t.Fatal(got)
	}
	wantCode(t, p.Produce(f.message("outside"), nil), ErrState)
	f.wantCommitted(p)
}

// KAFKA-9279: a transaction committed without a record that the producer had rejected.
func TestOnlyAStrictTransactionFailsAfterAHandledRejection(t *testing.T) {
	for _, isStrict := range []bool{true, false} {
		f := newTxnFixture(t)
		p := f.producer(ConfigMap{"wellhead.transaction.strict": isStrict})
		large := f.message(string(make([]byte, 2_000_000)))
		invalid := map[ErrorCode]*Message{ErrMsgSizeTooLarge: large, ErrInvalidArg: {}}
		for code, rejected := range invalid {
			err := p.Transaction(t.Context(), func() error {
				wantCode(t, p.Produce(rejected, nil), code)
				return nil
			})
			if isStrict {
				wantKind(t, err, code, "abortable")
			} else {
				must(t, err)
			}
		}
	}
}

// KAFKA-9279: the commit succeeded without the message.
func TestTransactionFailsAfterARejectedMessage(t *testing.T) {
	f := newTxnFixture(t)
	p := f.producer(nil)
	wantKind(t, p.Transaction(t.Context(), func() error {
		must(t, f.write(p, "aborted"))
		p.ProduceChannel() <- f.message(string(make([]byte, 2_000_000)))
		return nil
	}), ErrMsgSizeTooLarge, "abortable")
	f.wantCommitted(p)
}

func TestTransactionOfAFencedProducerIsFatal(t *testing.T) {
	f := newTxnFixture(t)
	zombie, p := f.producer(nil), f.producer(nil)
	wantKind(t, zombie.Transaction(t.Context(), func() error {
		must(t, f.write(zombie, "zombie"))
		return p.InitTransactions(t.Context())
	}), ErrFenced, "fatal")
	wantKind(t, f.write(zombie, "zombie"), ErrFatal, "fatal")
	f.wantCommitted(p)
}

func TestTransactionOwnsItsBufferedMessagesAndReports(t *testing.T) {
	f := newTxnFixture(t)
	p := f.producer(ConfigMap{"linger.ms": 50_000})
	must(t, p.InitTransactions(t.Context()))
	const n = 500
	run := func(value string, end func(context.Context) error, want error) {
		reports := make(chan Event, n)
		must(t, p.BeginTransaction())
		for range n {
			must(t, p.Produce(f.message(value), reports))
			p.ProduceChannel() <- f.message(value)
		}
		must(t, end(t.Context()))
		if len(reports) != n {
			t.Fatalf("%d of %d reports", len(reports), n)
		}
		for range n {
			if err := (<-reports).(*Message).TopicPartition.Error; !errors.Is(err, want) {
				t.Fatalf("%v, want %v", err, want)
			}
		}
	}
	run("aborted", p.AbortTransaction, ErrPurgeQueue)
	run("committed", p.CommitTransaction, nil)
	f.wantCommitted(p, slices.Repeat([]string{"committed"}, 2*n)...)
}

// confluent-kafka-go issue 586: a commit hung after the reader of Events() had exited.
func TestTransactionDoesNotWaitForUnreadReports(t *testing.T) {
	f := newTxnFixture(t)
	p := f.producer(ConfigMap{"go.events.channel.size": 1})
	p.Events()
	must(t, p.InitTransactions(t.Context()))
	for _, unread := range []chan Event{make(chan Event), nil, nil} {
		for _, end := range []func(context.Context) error{p.CommitTransaction, p.AbortTransaction} {
			must(t, p.BeginTransaction())
			for range 5 {
				must(t, p.Produce(f.message("x"), unread))
			}
			var err error
			returns(t, func() { err = end(t.Context()) })
			must(t, err)
		}
	}
}

func TestTransactionCommitsOffsets(t *testing.T) {
	f := newTxnFixture(t)
	p, c := f.producer(nil), f.consumer()
	f.wantCommitted(p)
	must(t, c.Subscribe(f.name, nil))
	next(t, c)
	member, err := c.GetConsumerGroupMetadata()
	must(t, err)
	offsets := []TopicPartition{at(f.name, 0, 1)}
	send := func() error { return p.SendOffsetsToTransaction(t.Context(), offsets, member) }
	must(t, p.Transaction(t.Context(), send))
	must(t, c.Close())
	offsets[0].Offset = 2
	if err, _ := p.Transaction(t.Context(), send).(Error); !err.TxnRequiresAbort() {
		t.Fatalf("a member that has left got %#v", err)
	}
	committed, err := f.consumer().Committed(offsets, int(testTimeout.Milliseconds()))
	if err != nil || committed[0].Offset != 1 {
		t.Fatal(committed, err)
	}
}

// franz-go issue 1052: a cancelled commit may still succeed, so its outcome must be recoverable.
func TestTransactionResumesACancelledCommit(t *testing.T) {
	dir := t.TempDir()
	broker, err := NewBroker(dir, nil)
	must(t, err)
	t.Cleanup(func() { broker.Close() })
	f := txnFixture{t, broker.BootstrapServers(), "t"}
	p := f.producer(nil)
	must(t, p.InitTransactions(t.Context()))
	must(t, p.BeginTransaction())
	must(t, f.write(p, "committed"))
	must(t, broker.Close())

	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(2*transactionStep, cancel)
	returns(t, func() { err = p.CommitTransaction(ctx) })
	wantKind(t, err, ErrTimedOut, "retriable")
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}

	broker, err = NewBroker(dir, nil)
	must(t, err)
	must(t, p.CommitTransaction(t.Context()))
	f.wantCommitted(p, "committed")
}

func TestTransactionCommitsAfterProduceReturnedAnError(t *testing.T) {
	f := newTxnFixture(t)
	p := f.producer(ConfigMap{"message.max.bytes": 1000})
	fits := string(make([]byte, 964))
	must(t, p.Transaction(t.Context(), func() error {
		wantCode(t, p.Produce(f.message(fits+"x"), nil), ErrMsgSizeTooLarge)
		return f.write(p, fits)
	}))
	f.wantCommitted(p, fits)
}

func TestTransactionRewindsItsConsumer(t *testing.T) {
	f := newTxnFixture(t)
	p, c := f.producer(nil), f.consumer()
	must(t, p.Transaction(t.Context(), func() error {
		return errors.Join(f.write(p, "a"), f.write(p, "b"), f.write(p, "c"))
	}))
	must(t, c.Assign([]TopicPartition{at(f.name, 0, 1)}))
	got := ""
	for _, want := range []error{os.ErrExist, nil, nil} {
		got += string(next(t, c).Value)
		err := p.TransactionWithRewind(t.Context(), c, func() error { return want })
		if err != want {
			t.Fatal(err)
		}
	}
	if got != "bbc" {
		t.Fatal(got)
	}
}

func TestTransactionAwaitsAnInterruptedCommit(t *testing.T) {
	dir := t.TempDir()
	broker, err := NewBroker(dir, nil)
	must(t, err)
	t.Cleanup(func() { broker.Close() })
	f := txnFixture{t, broker.BootstrapServers(), "t"}
	p := f.producer(nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err = p.Transaction(ctx, func() error {
		defer time.AfterFunc(5*transactionStep, cancel)
		return errors.Join(f.write(p, "committed"), broker.Close())
	})
	var want []string
	if err != context.Canceled { // Otherwise the commit had not begun.
		wantKind(t, err, ErrTimedOut, "retriable")
		want = []string{"committed"}
	}
	broker, err = NewBroker(dir, nil)
	must(t, err)
	f.wantCommitted(p, want...)
}
