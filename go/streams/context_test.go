//go:build cgo

package streams

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
)

// Queries block while a user-defined function runs.
func TestQueriesEndWithTheirContext(t *testing.T) {
	broker := testBroker(t)
	b := New("held")
	entered, release := make(chan struct{}), make(chan struct{})
	in := b.Stream("in", Fields{{"word", String}})
	in.Foreach("hold", func(*Batch) error {
		close(entered)
		<-release
		return nil
	})
	counts := in.GroupBy("word").Agg(Count("n"))
	app := started(t, b, broker, "")
	letGo := sync.OnceFunc(func() { close(release) })
	defer func() {
		letGo()
		must(t, app.Stop(testContext(t)))
	}()
	produce(t, broker, "in", `{"word":"a"}`)
	select {
	case <-entered:
	case <-testContext(t).Done():
		t.Fatal("the function was not called")
	}

	type ctx = context.Context
	type row struct{ N int }
	last := func(_ any, err error) error { return err }
	calls := map[string]func(ctx) error{
		"CatchUp":        app.CatchUp,
		"Commit":         app.Commit,
		"Table":          func(x ctx) error { return last(app.TableContext(x, counts)) },
		"Metrics":        func(x ctx) error { return last(app.MetricsContext(x)) },
		"DroppedRecords": func(x ctx) error { return last(app.DroppedRecordsContext(x)) },
		"Get":            func(x ctx) error { return last(app.GetContext(x, counts, "a")) },
		"GetAs":          func(x ctx) error { return last(GetAsContext[row](x, app, counts, "a")) },
		"Range":          func(x ctx) error { return last(app.RangeContext(x, counts, nil, nil)) },
		"Scan": func(x ctx) error {
			for _, err := range app.ScanContext(x, counts, 0) {
				return err
			}
			return nil
		},
	}
	const soon = 20 * time.Millisecond
	for name, call := range calls {
		timed, stop := context.WithTimeout(context.Background(), soon)
		if err := call(timed); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s with a deadline: %v", name, err)
		}
		stop()
		cancelled, cancel := context.WithCancel(context.Background())
		time.AfterFunc(soon, cancel)
		if err := call(cancelled); !errors.Is(err, context.Canceled) {
			t.Errorf("%s, cancelled: %v", name, err)
		}
	}

	letGo()
	eventually(t, app, counts, []string{"n"}, "1")
	for name, call := range calls {
		if err := call(testContext(t)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got, err := GetAsContext[row](testContext(t), app, counts, "a"); err != nil || got.N != 1 {
		t.Error(got, err)
	}
}

func TestSQLEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	left := make(chan struct{})
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		cancel()
		<-left
		http.Error(w, `{"error_code":40401,"message":"no such subject"}`, http.StatusNotFound)
	}))
	defer registry.Close()
	defer close(left)
	b := New("asks")
	create := "CREATE STREAM orders WITH (format = 'registry', registry = '" + registry.URL + "')"
	if _, err := b.SQLContext(ctx, create); err != context.Canceled {
		t.Fatal(err)
	}
	_, err := b.Named("orders")
	wantCode(t, err, kafka.ErrInvalidArg)
}
