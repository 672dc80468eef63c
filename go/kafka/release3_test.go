//go:build cgo

package kafka

import (
	"math"
	"testing"
	"time"
)

// KAFKA-9279: a transaction committed without a record that the producer had rejected.
func TestCompatRejectedSends(t *testing.T) {
	const strict = "wellhead.transaction.strict"
	for _, c := range []struct {
		release string
		config  ConfigMap
		fails   bool
	}{
		{"0.3", nil, true},
		{"", ConfigMap{strict: true}, true},
		{"0.3", ConfigMap{strict: false}, false},
	} {
		t.Setenv("WELLHEAD_COMPAT", c.release)
		f := newTxnFixture(t)
		p := f.producer(c.config)
		large := f.message(string(make([]byte, 2_000_000)))
		invalid := map[ErrorCode]*Message{ErrMsgSizeTooLarge: large, ErrInvalidArg: {}}
		for code, rejected := range invalid {
			err := p.Transaction(t.Context(), func() error {
				wantCode(t, p.Produce(rejected, nil), code)
				return nil
			})
			if c.fails {
				wantKind(t, err, code, "abortable")
			} else {
				must(t, err)
			}
		}
	}
}

func TestCompatWorkerShutdown(t *testing.T) {
	t.Setenv("WELLHEAD_COMPAT", "")
	if got := (WorkerOptions{}).shutdownTimeout(); got != 8*time.Second {
		t.Fatal(got)
	}
	t.Setenv("WELLHEAD_COMPAT", "0.3")
	if got := (WorkerOptions{ShutdownTimeout: time.Second}).shutdownTimeout(); got != time.Second {
		t.Fatal(got)
	}
	if got := (WorkerOptions{}).shutdownTimeout(); got != math.MaxInt64 {
		t.Fatal(got)
	}
}

func TestCompatRefusesAnInvalidValue(t *testing.T) {
	config := &ConfigMap{"bootstrap.servers": testBroker(t).BootstrapServers()}
	t.Setenv("WELLHEAD_COMPAT", "3")
	_, err := NewProducer(config)
	wantCode(t, err, ErrInvalidArg)
}
