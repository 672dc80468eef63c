//go:build cgo

package streams

import (
	"context"
	"encoding/json"
	"fmt"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// State is what a program is doing.
type State int

const (
	// Starting: topics are made and the group is joined.
	Starting = State(cabi.StreamsStarting)
	// Restoring: state comes back.
	Restoring = State(cabi.StreamsRestoring)
	// Running: it runs.
	Running = State(cabi.StreamsRunning)
	// Stopped: it was stopped.
	Stopped = State(cabi.StreamsStopped)
	// Failed: it ended by an error, which Wait and Stop return.
	Failed = State(cabi.StreamsFailed)
)

func (s State) String() string {
	names := []string{"starting", "restoring", "running", "stopped", "failed"}
	if s < 0 || int(s) >= len(names) {
		return fmt.Sprintf("state %d", int(s))
	}
	return names[s]
}

// Metrics are a program's figures since it began.
type Metrics struct {
	RecordsIn  uint64 `json:"records_in"`
	RecordsOut uint64 `json:"records_out"`
	// Dead are records that could not be read.
	Dead uint64 `json:"dead"`
	// Late are rows that came after their window was closed.
	Late uint64 `json:"late"`
	// Skipped are rows without a key or value where one is needed.
	Skipped uint64 `json:"skipped"`
	// Tasks of this process.
	Tasks   int    `json:"tasks"`
	Commits uint64 `json:"commits"`
	// StateBytes is about how much memory state takes.
	StateBytes uint64 `json:"state_bytes"`
	// RestoreMs is how long the last restore took.
	RestoreMs         int64  `json:"restore_ms"`
	RestoredSnapshot  uint64 `json:"restored_snapshot"`
	RestoredChangelog uint64 `json:"restored_changelog"`
}

// App is a program that runs. Its methods may be called by several goroutines, but not by the
// program's own functions, which are refused: each would wait for the other. Stop it when it is not
// needed any more.
type App struct {
	b      *Builder
	calls  *calls
	handle atomic.Uint64
	// How it ended, once Stop saw it.
	end atomic.Pointer[end]
}

type end struct {
	state State
	err   error
	told  Told
}

// How long a call may block a thread before it looks at its context again.
const slice = 200 * time.Millisecond

// Start checks the program and starts it. conf has the program's properties (application.id, which
// is the builder's name without it; commit.interval.ms, state.dir, snapshot.interval.ms,
// repartition.purge.interval.ms, replication.factor, create.sources) and those of its clients, as
// bootstrap.servers. A ConfigMap that a service has for all its clients will do: what a program
// decides by itself, as enable.auto.commit, has no effect then, and a log line says so. A wrong
// property is an error here. Start does not wait for a broker: WaitRunning does. The builder may be
// used again.
func (b *Builder) Start(conf kafka.ConfigMap) (*App, error) {
	plan, err := b.plan()
	if err != nil {
		return nil, err
	}
	props, err := propertiesOf(conf, b.name)
	if err != nil {
		return nil, err
	}
	a := &App{b: b, calls: &calls{}}
	h, e := cabi.StreamsStart(plan, props, b.functionList(a.calls))
	if e != nil {
		return nil, errorOf(e)
	}
	a.handle.Store(h)
	return a, nil
}

// Reset deletes the stopped application's offsets and state, so that it starts as a new one, and
// returns the changelog and repartition topics that it deleted. Input and output topics are kept.
// conf is that of Start. It fails with kafka.ErrNonEmptyGroup while the application runs.
//
// A reset that has begun is not cancelled. The time left until the context's deadline, or 30
// seconds without one, limits each of its requests.
func (b *Builder) Reset(ctx context.Context, conf kafka.ConfigMap) ([]string, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	props, err := propertiesOf(conf, b.name)
	if err != nil {
		return nil, err
	}
	timeout := 30 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), time.Millisecond)
	}
	answer, e := cabi.StreamsReset(props, int(timeout/time.Millisecond))
	if e != nil {
		return nil, errorOf(e)
	}
	var deleted []string
	err = json.Unmarshal(answer, &deleted)
	return deleted, err
}

// ConfigureRegistry sets the credentials and TLS settings with which streams in this process call
// the schema registry at url: basic.auth.*, bearer.auth.* and schema.registry.ssl.*. Call it
// before a builder uses that registry.
func ConfigureRegistry(url string, conf kafka.ConfigMap) error {
	props, err := propertiesOf(conf, "")
	if err != nil {
		return err
	}
	return check(cabi.RegistryConfigure(url, props))
}

func propertiesOf(conf kafka.ConfigMap, name string) ([]cabi.Property, error) {
	given, err := conf.Properties()
	if err != nil {
		return nil, err
	}
	if _, said := given["application.id"]; !said {
		given["application.id"] = name
	}
	out := make([]cabi.Property, 0, len(given))
	for key, text := range given {
		out = append(out, cabi.Property{Name: key, Value: text})
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out, nil
}

// State is what the program is doing, or how it ended.
func (a *App) State() State {
	s, e := cabi.StreamsState(a.handle.Load())
	if e == nil {
		return State(s)
	}
	if end := a.end.Load(); end != nil {
		return end.state
	}
	return Stopped
}

// WaitRunning waits until the program runs. It returns the error by which it failed, or the
// context's.
func (a *App) WaitRunning(ctx context.Context) error {
	return a.wait(ctx, cabi.StreamsWaitRunning, func(end *end) error {
		if end.err != nil {
			return end.err
		}
		return kafka.NewError(kafka.ErrState, "the program is stopped", false)
	})
}

// Wait waits until the program ends: nil when it was stopped, the error by which it failed, or the
// context's. errors.Is finds what a function of the program returned.
func (a *App) Wait(ctx context.Context) error { return a.wait(ctx, cabi.StreamsWaitEnded, ended) }

func ended(end *end) error { return end.err }

// wait runs a call that blocks, a slice of time after the other. Once Stop has closed the handle,
// after tells the answer.
func (a *App) wait(ctx context.Context, call func(h uint64, timeoutMs int) *cabi.Error,
	after func(*end) error) error {
	if err := a.calls.outside("program"); err != nil {
		return err
	}
	for {
		if end := a.end.Load(); end != nil {
			return after(end)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		d := slice
		if deadline, ok := ctx.Deadline(); ok {
			d = max(min(d, time.Until(deadline)), 0)
		}
		e := call(a.handle.Load(), int(d/time.Millisecond)+1)
		// A program may have failed by a time-out of its own.
		if e == nil || kafka.ErrorCode(e.Code) != kafka.ErrTimedOut || a.State() == Failed {
			if end := a.end.Load(); end != nil {
				return after(end)
			}
			return a.calls.errorOf(e)
		}
	}
}

// open is the handle of a program that was not stopped; its error where it failed.
func (a *App) open() (uint64, error) {
	if err := a.calls.outside("program"); err != nil {
		return 0, err
	}
	if end := a.end.Load(); end != nil {
		if end.err != nil {
			return 0, end.err
		}
		return 0, errClosed("program")
	}
	return a.handle.Load(), nil
}

// Table is what a table holds in this process, sorted by key: key and value columns, and last
// _timestamp. Of a windowed table that is open windows, and closed ones until the next is whole:
// t.ToStream().ToTable() keeps them for ever. Sessions and sliding windows go when they are closed.
func (a *App) Table(t *Table) (*Batch, error) { return a.TableContext(context.Background(), t) }

// TableContext is Table until the context ends.
func (a *App) TableContext(ctx context.Context, t *Table) (*Batch, error) {
	if err := a.b.mine(t); err != nil {
		return nil, err
	}
	h, err := a.open()
	if err != nil {
		return nil, err
	}
	columns, rows, err := a.ask(ctx, func(timeoutMs int) ([]*cabi.Column, int, *cabi.Error) {
		return cabi.StreamsTable(h, t.at.id, timeoutMs)
	})
	if err != nil {
		return nil, err
	}
	return a.b.batchOf(t, columns, rows)
}

// ask is bounded for a call that gives rows.
func (a *App) ask(ctx context.Context,
	call func(timeoutMs int) ([]*cabi.Column, int, *cabi.Error)) ([]*cabi.Column, int, error) {
	type answer struct {
		columns []*cabi.Column
		rows    int
	}
	got, err := bounded(ctx, func(timeoutMs int) (answer, error) {
		columns, rows, e := call(timeoutMs)
		return answer{columns, rows}, a.calls.errorOf(e)
	})
	return got.columns, got.rows, err
}

func (b *Builder) mine(t *Table) error {
	if t == nil || t.at.b != b {
		return kafka.NewError(kafka.ErrInvalidArg, "the table is of another builder", false)
	}
	return nil
}

// Metrics are the program's figures.
func (a *App) Metrics() (Metrics, error) { return a.MetricsContext(context.Background()) }

// MetricsContext is Metrics until the context ends.
func (a *App) MetricsContext(ctx context.Context) (Metrics, error) {
	h, err := a.open()
	if err != nil {
		return Metrics{}, err
	}
	return bounded(ctx, func(timeoutMs int) (Metrics, error) {
		return metricsOf(cabi.StreamsMetrics(h, timeoutMs))
	})
}

// Watermarks returns the watermark of each window, join and processor by the name of its store, in
// milliseconds since the Unix epoch. They are not in Metrics, which is comparable with ==.
func (a *App) Watermarks(ctx context.Context) (map[string]int64, error) {
	h, err := a.open()
	if err != nil {
		return nil, err
	}
	return bounded(ctx, func(timeoutMs int) (map[string]int64, error) {
		text, e := cabi.StreamsMetrics(h, timeoutMs)
		if e != nil {
			return nil, errorOf(e)
		}
		var metrics map[string]int64
		err := json.Unmarshal(text, &metrics)
		watermarks := map[string]int64{}
		for name, value := range metrics {
			if store, ok := strings.CutPrefix(name, "watermark."); ok {
				watermarks[store] = value
			}
		}
		return watermarks, err
	})
}

func metricsOf(text []byte, e *cabi.Error) (Metrics, error) {
	var m Metrics
	if e != nil {
		return m, errorOf(e)
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return m, kafka.NewError(kafka.ErrBadMsg,
			fmt.Sprintf("the metrics cannot be read: %v", err), false)
	}
	return m, nil
}

// Commit commits now, and waits for it. It returns an error when the group refuses it, as it does
// while it rebalances: the program goes on, and does again what was not committed.
func (a *App) Commit(ctx context.Context) error {
	h, err := a.open()
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err = bounded(ctx, func(timeoutMs int) (any, error) {
		return nil, a.calls.errorOf(cabi.StreamsCommit(h, timeoutMs))
	})
	if err == context.DeadlineExceeded {
		// Programs look for either.
		return kafka.NewError(kafka.ErrTimedOut, "the commit did not end in time", false).Because(err)
	}
	return err
}

// Stop commits, leaves the group and ends the program. It returns the error by which the program
// failed. When the context ends first, or was over before, the program goes on stopping, and Stop
// may be called again to wait for it. Once it has ended Stop does nothing, and Wait tells how it
// ended.
func (a *App) Stop(ctx context.Context) error {
	if err := a.calls.outside("program"); err != nil {
		return err
	}
	if a.end.Load() != nil {
		return nil
	}
	// Before the context is looked at: it bounds the wait and not the wish.
	cabi.StreamsStop(a.handle.Load(), 0)
	err := a.wait(ctx, cabi.StreamsStop, ended)
	if ctx.Err() != nil && err == ctx.Err() {
		return err
	}
	// Whoever cannot tell has nothing to tell.
	told, _ := toldOf(cabi.StreamsTold(a.handle.Load(), 0))
	a.end.CompareAndSwap(nil, &end{a.State(), err, told})
	if h := a.handle.Swap(0); h != 0 {
		cabi.StreamsClose(h, 0)
	}
	return err
}
