//go:build cgo

package streams

import (
	"context"
	"errors"
	"testing"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// Each of these waited for the function that called it, for 30 seconds or forever.
func TestAFunctionCannotCallItsOwnProgram(t *testing.T) {
	broker := testBroker(t)
	b := New("own")
	in := b.Stream("in", Fields{{"user", String}})
	seen := in.GroupBy("user").Agg(Count("n"))
	errs := make(chan map[string]error, 1)
	apps := make(chan *App, 1)
	in.Foreach("look", func(rows *Batch) error {
		app, ctx := <-apps, context.Background()
		_, get := app.Get(seen, rows.Strings("user")[0])
		_, table := app.Table(seen)
		_, metrics := app.Metrics()
		errs <- map[string]error{
			"Get": get, "Table": table, "Metrics": metrics, "Commit": app.Commit(ctx), "Wait": app.Wait(ctx), "WaitRunning": app.WaitRunning(ctx),
			"Stop": app.Stop(ctx),
		}
		return nil
	})
	app := started(t, b, broker, "")
	apps <- app
	produce(t, broker, "in", `{"user":"ann"}`)
	for name, err := range <-errs {
		t.Run(name, func(t *testing.T) {
			wantCode(t, err, kafka.ErrState)
			wantText(t, err, "cannot call the application that is running it")
		})
	}
	eventually(t, app, seen, []string{"user", "n"}, "ann,1")
	must(t, app.Stop(testContext(t)))
}

// After Ctrl-C, main's context is already cancelled. Stop must still stop the application.
func TestStopWithAContextThatIsOver(t *testing.T) {
	b, _ := wordCount()
	app := started(t, b, testBroker(t), "")
	over, cancel := context.WithCancel(context.Background())
	cancel()
	if err := app.Stop(over); err != nil && err != context.Canceled {
		t.Error(err)
	}
	must(t, app.Wait(testContext(t)))
	must(t, app.Stop(testContext(t)))
}

// A program whose cluster is away has nothing to commit, and calls that last a minute. What bounds
// its end is seconds.
func TestStopOfAProgramThatNeverRan(t *testing.T) {
	broker, err := kafka.NewBroker(t.TempDir(), nil)
	must(t, err)
	at := broker.BootstrapServers()
	must(t, broker.Close())
	b, _ := wordCount()
	app, err := b.Start(kafka.ConfigMap{"bootstrap.servers": at})
	must(t, err)
	must(t, app.Stop(testContext(t)))
	if app.State() != Stopped {
		t.Error(app.State())
	}
}

func TestWaitReturnsAFailureThatFollowsAnInternalTimeout(t *testing.T) {
	quiet(t)
	broker, b, failure := testBroker(t), New("fails"), errors.New("failure")
	b.Stream("in", Fields{{"n", Int}}).Foreach("f", func(*Batch) error { return failure })
	app := started(t, b, broker, "")
	defer app.Stop(testContext(t))
	err := app.wait(testContext(t), func(h uint64, _ int) *cabi.Error {
		// The first call times out, and the application fails before wait sees that.
		e := cabi.StreamsWaitEnded(h, 0)
		produce(t, broker, "in", `{"n":1}`)
		cabi.StreamsWaitEnded(h, int(testTimeout.Milliseconds()))
		return e
	}, finalError)
	if !errors.Is(err, failure) {
		t.Error(err)
	}
}
