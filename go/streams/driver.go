//go:build cgo

package streams

import (
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// Record is an output record. A null key or value is nil; an empty one is not.
type Record struct {
	Key, Value []byte
	Time       time.Time
}

// TestDriver runs a topology without a broker, like Kafka's TopologyTestDriver. Pipe processes each
// record to completion, and the test controls time. Concurrent calls are serialized. User-defined
// functions cannot call their own driver.
type TestDriver struct {
	b         *Builder
	callbacks *callbackRunner
	handle    atomic.Uint64
}

// DriverOption configures a TestDriver.
type DriverOption func(map[string]int32)

// Partitions sets the partition count of a source topic. The default is 1.
func Partitions(topic string, n int) DriverOption {
	return func(m map[string]int32) { m[topic] = int32(n) }
}

// NewTestDriver validates the topology and creates a driver. The wall clock starts at 0.
func NewTestDriver(b *Builder, opts ...DriverOption) (*TestDriver, error) {
	plan, err := b.plan()
	if err != nil {
		return nil, err
	}
	partitions := map[string]int32{}
	for _, o := range opts {
		o(partitions)
	}
	d := &TestDriver{b: b, callbacks: &callbackRunner{}}
	h, e := cabi.DriverNew(plan, partitions, b.functionList(d.callbacks))
	if e != nil {
		return nil, errorOf(e)
	}
	d.handle.Store(h)
	return d, nil
}

func (d *TestDriver) open() (uint64, error) {
	if err := d.callbacks.checkNotInCallback("driver"); err != nil {
		return 0, err
	}
	h := d.handle.Load()
	if h == 0 {
		return 0, errClosed("test driver")
	}
	return h, nil
}

// Pipe sends one record to partition 0 of a source topic. A nil key or value is null.
func (d *TestDriver) Pipe(topic string, key, value []byte, t time.Time) error {
	return d.PipeTo(topic, 0, key, value, t)
}

// PipeString is like Pipe, for strings. An empty key is null.
func (d *TestDriver) PipeString(topic, key, value string, t time.Time) error {
	var k []byte
	if key != "" {
		k = []byte(key)
	}
	return d.PipeTo(topic, 0, k, append([]byte{}, value...), t)
}

// PipeTo is like Pipe, for the given partition.
func (d *TestDriver) PipeTo(topic string, partition int32, key, value []byte, t time.Time) error {
	h, err := d.open()
	if err != nil {
		return err
	}
	return d.callbacks.errorOf(cabi.DriverPipe(h, topic, partition, key, value, t.UnixMilli()))
}

// AdvanceTime advances event time to at least t, and emits the windows that close.
func (d *TestDriver) AdvanceTime(t time.Time) error {
	h, err := d.open()
	if err != nil {
		return err
	}
	return d.callbacks.errorOf(cabi.DriverAdvanceTime(h, t.UnixMilli()))
}

// AdvanceWall advances the wall clock, which fires wall-clock timers and marks inputs as idle.
func (d *TestDriver) AdvanceWall(by time.Duration) error {
	h, err := d.open()
	if err != nil {
		return err
	}
	ms, err := planDuration(by).millis()
	if err != nil {
		return kafka.NewError(kafka.ErrInvalidArg, err.Error(), false)
	}
	return d.callbacks.errorOf(cabi.DriverAdvanceWall(h, ms))
}

// Read returns the next output record of a topic, or nil. A likely misspelling of an output topic
// is an error; any other topic that the topology does not write is empty.
func (d *TestDriver) Read(topic string) (*Record, error) {
	all, err := d.read(topic, 1)
	if len(all) == 0 {
		return nil, err
	}
	return &all[0], err
}

// ReadAll is like Read, but returns all unread records.
func (d *TestDriver) ReadAll(topic string) ([]Record, error) { return d.read(topic, 1<<30) }

func (d *TestDriver) read(topic string, limit int) ([]Record, error) {
	h, err := d.open()
	if err != nil {
		return nil, err
	}
	b, e := cabi.DriverRead(h, topic, limit)
	if e != nil {
		return nil, errorOf(e)
	}
	if b == nil {
		return nil, nil
	}
	out := make([]Record, len(b.Records))
	for i, r := range b.Records {
		at := b.Arena[r.DataOffset:]
		part := func(n int32) []byte {
			if n < 0 {
				return nil
			}
			p := at[:n:n]
			at = at[n:]
			return p
		}
		out[i] = Record{Key: part(r.KeyLen), Value: part(r.ValueLen), Time: time.UnixMilli(r.Timestamp)}
	}
	return out, nil
}

// Table returns all rows of a table, sorted by key, with _timestamp as the last column.
func (d *TestDriver) Table(t *Table) (*Batch, error) {
	h, err := d.open()
	if err != nil {
		return nil, err
	}
	if err := d.b.checkTable(t); err != nil {
		return nil, err
	}
	columns, rows, e := cabi.DriverTable(h, t.ref.id)
	if e != nil {
		return nil, errorOf(e)
	}
	return d.b.batchOf(t, columns, rows)
}

// Metrics returns the counters so far. Broker and timing metrics are 0.
func (d *TestDriver) Metrics() (Metrics, error) {
	h, err := d.open()
	if err != nil {
		return Metrics{}, err
	}
	return metricsOf(cabi.DriverMetrics(h))
}

// Restart restarts the topology and restores its state as if from its changelogs.
func (d *TestDriver) Restart() error {
	h, err := d.open()
	if err != nil {
		return err
	}
	return check(cabi.DriverRestart(h))
}

// Close releases the driver. Further calls do nothing.
func (d *TestDriver) Close() {
	if h := d.handle.Swap(0); h != 0 {
		cabi.DriverClose(h)
	}
}
