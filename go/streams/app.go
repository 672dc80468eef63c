//go:build cgo

package streams

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// State is the lifecycle state of an application.
type State int

const (
	// Starting means creating topics and joining the consumer group.
	Starting = State(cabi.StreamsStarting)
	// Restoring means restoring state stores.
	Restoring = State(cabi.StreamsRestoring)
	// Running means processing records.
	Running = State(cabi.StreamsRunning)
	// Stopped means that the application ended without an error.
	Stopped = State(cabi.StreamsStopped)
	// Failed means that the application ended with an error, which Wait and Stop return.
	Failed = State(cabi.StreamsFailed)
)

func (s State) String() string {
	names := []string{"starting", "restoring", "running", "stopped", "failed"}
	if s < 0 || int(s) >= len(names) {
		return fmt.Sprintf("state %d", int(s))
	}
	return names[s]
}

// Metrics holds an application's counters since it started.
type Metrics struct {
	RecordsIn  uint64 `json:"records_in"`
	RecordsOut uint64 `json:"records_out"`
	// Dead counts records that could not be decoded.
	Dead uint64 `json:"dead"`
	// Late counts rows that arrived after their window closed.
	Late uint64 `json:"late"`
	// Skipped counts rows that lack a required key or value.
	Skipped uint64 `json:"skipped"`
	// Tasks is the number of tasks in this process.
	Tasks   int    `json:"tasks"`
	Commits uint64 `json:"commits"`
	// StateBytes estimates the memory used by state stores.
	StateBytes uint64 `json:"state_bytes"`
	// SpilledStores is the number of state stores that are partly on disk.
	SpilledStores int `json:"spilled_stores"`
	// RestoreMs is how long the last restore took.
	RestoreMs         int64  `json:"restore_ms"`
	RestoredSnapshot  uint64 `json:"restored_snapshot"`
	RestoredChangelog uint64 `json:"restored_changelog"`
	// StandbyTasks is the number of other processes' tasks whose state this one copies.
	StandbyTasks int `json:"standby_tasks"`
	// StandbyLag counts the committed changelog offsets that they lack.
	StandbyLag uint64 `json:"standby_lag"`
	// StandbyBytes estimates their memory, which is not part of StateBytes.
	StandbyBytes uint64 `json:"standby_bytes"`
	// StandbyPromotions counts the tasks that became active from a standby.
	StandbyPromotions uint64 `json:"standby_promotions"`
	// RemoteQueries counts the queries that other processes answered for this one.
	RemoteQueries uint64 `json:"remote_queries"`
	// StandbyQueries counts the queries that needed a standby task.
	StandbyQueries uint64 `json:"standby_queries"`
}

// App is a running streams application. Call Stop to release it. It is safe for concurrent use, but
// calls from its own user-defined functions fail, because they would deadlock.
type App struct {
	b         *Builder
	callbacks *callbackRunner
	handle    atomic.Uint64
	// final is set by Stop.
	final atomic.Pointer[finalState]
}

type finalState struct {
	state   State
	err     error
	dropped DroppedRecords
}

// contextCheckInterval limits how long a C call blocks between checks of the context.
const contextCheckInterval = 200 * time.Millisecond

// Start validates the topology and conf, and starts the application. It does not wait for a broker;
// see WaitRunning. The builder can be reused.
//
// conf holds client properties such as bootstrap.servers, and streams properties: application.id
// (by default the builder's name), commit.interval.ms, state.dir, snapshot.interval.ms,
// repartition.purge.interval.ms, replication.factor and create.sources. Properties that the engine
// controls, such as enable.auto.commit, are logged and ignored, so a shared ConfigMap works.
// Output is at-least-once unless processing.guarantee is exactly_once_v2.
func (b *Builder) Start(conf kafka.ConfigMap) (*App, error) {
	plan, err := b.plan()
	if err != nil {
		return nil, err
	}
	props, err := propertiesOf(conf, b.name)
	if err != nil {
		return nil, err
	}
	a := &App{b: b, callbacks: &callbackRunner{}}
	h, e := cabi.StreamsStart(plan, props, b.functionList(a.callbacks))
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
	result, e := cabi.StreamsReset(props, int(timeout/time.Millisecond))
	if e != nil {
		return nil, errorOf(e)
	}
	var deleted []string
	err = json.Unmarshal(result, &deleted)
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
	if _, set := given["application.id"]; !set {
		given["application.id"] = name
	}
	out := make([]cabi.Property, 0, len(given))
	for key, text := range given {
		out = append(out, cabi.Property{Name: key, Value: text})
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out, nil
}

// State returns the application's current or final state.
func (a *App) State() State {
	s, e := cabi.StreamsState(a.handle.Load())
	if e == nil {
		return State(s)
	}
	if end := a.final.Load(); end != nil {
		return end.state
	}
	return Stopped
}

// WaitRunning waits until the application is running. It returns the application's failure, or the
// context's error.
func (a *App) WaitRunning(ctx context.Context) error {
	return a.wait(ctx, cabi.StreamsWaitRunning, func(end *finalState) error {
		if end.err != nil {
			return end.err
		}
		return kafka.NewError(kafka.ErrState, "the application is stopped", false)
	})
}

// Wait waits until the application ends. It returns nil after Stop, the application's failure, or
// the context's error. A failure wraps the error that a user-defined function returned.
func (a *App) Wait(ctx context.Context) error { return a.wait(ctx, cabi.StreamsWaitEnded, finalError) }

func finalError(end *finalState) error { return end.err }

// wait repeats a blocking call until it completes or ctx is done. Once Stop has closed the handle,
// after supplies the result.
func (a *App) wait(ctx context.Context, call func(h uint64, timeoutMs int) *cabi.Error,
	after func(*finalState) error) error {
	if err := a.callbacks.checkNotInCallback("application"); err != nil {
		return err
	}
	for {
		if end := a.final.Load(); end != nil {
			return after(end)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		d := contextCheckInterval
		if deadline, ok := ctx.Deadline(); ok {
			d = max(min(d, time.Until(deadline)), 0)
		}
		// The application's own failure may be a timeout. Read the state first: if the call times
		// out and the application fails just afterwards, the call's timeout is not that failure.
		failed := a.State() == Failed
		e := call(a.handle.Load(), int(d/time.Millisecond)+1)
		if e == nil || kafka.ErrorCode(e.Code) != kafka.ErrTimedOut || failed {
			if end := a.final.Load(); end != nil {
				return after(end)
			}
			return a.callbacks.errorOf(e)
		}
	}
}

// open returns the handle, or an error if the application has been stopped.
func (a *App) open() (uint64, error) {
	if err := a.callbacks.checkNotInCallback("application"); err != nil {
		return 0, err
	}
	if end := a.final.Load(); end != nil {
		if end.err != nil {
			return 0, end.err
		}
		return 0, errClosed("application")
	}
	return a.handle.Load(), nil
}

// Table returns a table's rows from all processes, sorted by key, with _timestamp as the last
// column. With the property query.scope=local, it returns only this process's, as Range and Scan
// then do.
//
// A closed window is retained until the next window is complete; sessions and sliding windows are
// removed when they close. Use t.ToStream().ToTable() to retain all windows.
func (a *App) Table(t *Table) (*Batch, error) { return a.TableContext(context.Background(), t) }

// TableContext is like Table, but returns ctx.Err() when ctx is done.
func (a *App) TableContext(ctx context.Context, t *Table) (*Batch, error) {
	if err := a.b.checkTable(t); err != nil {
		return nil, err
	}
	h, err := a.open()
	if err != nil {
		return nil, err
	}
	columns, rows, err := a.queryRows(ctx, func(timeoutMs int) ([]*cabi.Column, int, *cabi.Error) {
		return cabi.StreamsTable(h, t.ref.id, timeoutMs)
	})
	if err != nil {
		return nil, err
	}
	return a.b.batchOf(t, columns, rows)
}

// queryRows is callContext for a call that returns rows.
func (a *App) queryRows(ctx context.Context,
	call func(timeoutMs int) ([]*cabi.Column, int, *cabi.Error)) ([]*cabi.Column, int, error) {
	type result struct {
		columns []*cabi.Column
		rows    int
	}
	got, err := callContext(ctx, func(timeoutMs int) (result, error) {
		columns, rows, e := call(timeoutMs)
		return result{columns, rows}, a.callbacks.errorOf(e)
	})
	return got.columns, got.rows, err
}

func (b *Builder) checkTable(t *Table) error {
	if t == nil || t.ref.b != b {
		return kafka.NewError(kafka.ErrInvalidArg, "the table belongs to another builder", false)
	}
	return nil
}

// Metrics returns the application's metrics.
func (a *App) Metrics() (Metrics, error) { return a.MetricsContext(context.Background()) }

// MetricsContext is like Metrics, but returns ctx.Err() when ctx is done.
func (a *App) MetricsContext(ctx context.Context) (Metrics, error) {
	h, err := a.open()
	if err != nil {
		return Metrics{}, err
	}
	return callContext(ctx, func(timeoutMs int) (Metrics, error) {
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
	return callContext(ctx, func(timeoutMs int) (map[string]int64, error) {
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

// Commit commits synchronously. It fails if the group rejects the commit, as during a rebalance.
// The application then continues, and reprocesses the uncommitted records.
func (a *App) Commit(ctx context.Context) error {
	h, err := a.open()
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err = callContext(ctx, func(timeoutMs int) (any, error) {
		return nil, a.callbacks.errorOf(cabi.StreamsCommit(h, timeoutMs))
	})
	if err == context.DeadlineExceeded {
		// Callers test for either error.
		return kafka.NewError(kafka.ErrTimedOut, "the commit timed out", false).Because(err)
	}
	return err
}

// CatchUp waits until all records that the sources hold now are processed and committed, so that
// later queries reflect them. It returns the application's failure, or the context's error.
func (a *App) CatchUp(ctx context.Context) error {
	h, err := a.open()
	if err != nil {
		return err
	}
	// One call, because each retry would wait for newer records.
	_, err = callWithin(ctx, math.MaxInt32*time.Millisecond, func(timeoutMs int) (any, error) {
		return nil, a.callbacks.errorOf(cabi.StreamsCatchUp(h, timeoutMs))
	})
	return err
}

// Stop commits, leaves the group and ends the application. It returns the application's failure, if
// any. If ctx is done, shutdown continues in the background, and Stop can be called again to wait
// for it. After shutdown, Stop returns nil and Wait returns the final result.
func (a *App) Stop(ctx context.Context) error {
	if err := a.callbacks.checkNotInCallback("application"); err != nil {
		return err
	}
	if a.final.Load() != nil {
		return nil
	}
	// Request the stop even if ctx is already done.
	cabi.StreamsStop(a.handle.Load(), 0)
	err := a.wait(ctx, cabi.StreamsStop, finalError)
	if ctx.Err() != nil && err == ctx.Err() {
		return err
	}
	// An unavailable report is treated as empty.
	dropped, _ := parseDroppedRecords(cabi.StreamsDroppedRecords(a.handle.Load(), 0))
	a.final.CompareAndSwap(nil, &finalState{a.State(), err, dropped})
	if h := a.handle.Swap(0); h != 0 {
		cabi.StreamsClose(h, 0)
	}
	return err
}
