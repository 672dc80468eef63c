//go:build cgo

package streams

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
)

func testBroker(t testing.TB) *kafka.Broker {
	t.Helper()
	b, err := kafka.NewBroker(t.TempDir(), nil)
	must(t, err)
	t.Cleanup(func() { must(t, b.Close()) })
	return b
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

func produce(t testing.TB, broker *kafka.Broker, topic string, values ...string) {
	t.Helper()
	p, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": broker.BootstrapServers()})
	must(t, err)
	defer p.Close()
	for _, v := range values {
		must(t, p.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &topic, Partition: kafka.PartitionAny}, Value: []byte(v)}, nil))
	}
	if left := p.Flush(int(testTimeout / time.Millisecond)); left != 0 {
		t.Fatalf("%d messages are not delivered", left)
	}
}

func started(t testing.TB, b *Builder, broker *kafka.Broker, dir string) *App {
	t.Helper()
	conf := kafka.ConfigMap{"bootstrap.servers": broker.BootstrapServers(), "create.sources": true, "commit.interval.ms": 20}
	if dir != "" {
		conf["state.dir"] = dir
	}
	app, err := b.Start(conf)
	must(t, err)
	must(t, app.WaitRunning(testContext(t)))
	return app
}

// eventually polls until the table has these rows.
func eventually(t testing.TB, app *App, table *Table, columns []string, want ...string) {
	t.Helper()
	for end := time.Now().Add(testTimeout); ; time.Sleep(5 * time.Millisecond) {
		b, err := app.Table(table)
		must(t, err)
		if got := rows(t, b, columns...); slices.Equal(got, want) {
			return
		} else if time.Now().After(end) {
			t.Fatalf("the table has %q, not %q", got, want)
		}
	}
}

func wordCount() (*Builder, *Table) {
	b := New("word-count")
	counts := b.Stream("lines", Fields{{"line", String}}, ValueFormat(FormatText)).
		MapBatch("trim", Fields{{"line", String}}, func(in *Batch) (*Batch, error) {
			out := slices.Clone(in.Strings("line"))
			for i := range out {
				out[i] = strings.Trim(out[i], " .,")
			}
			return NewBatch().AddStrings("line", out, in.Valid("line")), nil
		}).
		Select("split(lower(line), ' ') AS word").Explode("word").
		GroupBy("word").Agg(Count("n"))
	counts.To("counts", Columns("n"))
	return b, counts
}

func TestWordCountOverABroker(t *testing.T) {
	broker := testBroker(t)
	b, counts := wordCount()
	dir := t.TempDir()
	app := started(t, b, broker, dir)
	produce(t, broker, "lines", "the quick fox.", "The lazy dog", "the end")
	columns := []string{"word", "n"}
	eventually(t, app, counts, columns, "dog,1", "end,1", "fox,1", "lazy,1", "quick,1", "the,3")
	must(t, app.Commit(testContext(t)))
	m, err := app.Metrics()
	must(t, err)
	if m.RecordsIn != 3 || m.Commits == 0 || m.Tasks == 0 {
		t.Errorf("%+v", m)
	}
	if app.State() != Running {
		t.Error(app.State())
	}
	must(t, app.Stop(testContext(t)))
	must(t, app.Stop(testContext(t)))

	// The application resumes from its state, and the topic has each word's latest count.
	app = started(t, b, broker, dir)
	produce(t, broker, "lines", "the dog")
	eventually(t, app, counts, columns, "dog,2", "end,1", "fox,1", "lazy,1", "quick,1", "the,4")
	must(t, app.Stop(testContext(t)))
	c, err := kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": broker.BootstrapServers(), "group.id": "check", "auto.offset.reset": "earliest"})
	must(t, err)
	defer c.Close()
	must(t, c.Subscribe("counts", nil))
	last := map[string]string{}
	for last["the"] != `{"n":4}` || last["dog"] != `{"n":2}` {
		m, err := c.ReadMessage(testTimeout)
		must(t, err)
		last[string(m.Key)] = string(m.Value)
	}
}

func TestRelativePathsSurviveChdir(t *testing.T) {
	home, elsewhere := t.TempDir(), t.TempDir()
	t.Chdir(home)
	broker, err := kafka.NewBroker("data", nil)
	must(t, err)
	defer broker.Close()
	b, counts := wordCount()
	app := started(t, b, broker, "state")
	t.Chdir(elsewhere)
	produce(t, broker, "lines", "fox")
	produce(t, broker, "later", "dog")
	eventually(t, app, counts, []string{"word", "n"}, "fox,1")
	must(t, app.Stop(testContext(t)))
	must(t, broker.Close())
	if strays, err := os.ReadDir(elsewhere); err != nil || len(strays) > 0 {
		t.Errorf("the new working directory has %v: %v", strays, err)
	}
	for _, dir := range []string{"/data/later-0", "/state/word-count"} {
		if files, err := os.ReadDir(home + dir); len(files) == 0 {
			t.Errorf("%s has no files: %v", dir, err)
		}
	}
}

func TestAFunctionThatFailsEndsTheProgram(t *testing.T) {
	quiet(t)
	enough := errors.New("enough of that")
	for name, f := range map[string]func(*Batch) (*Batch, error){
		"error": func(*Batch) (*Batch, error) { return nil, fmt.Errorf("a row: %w", enough) },
		"panic": func(*Batch) (*Batch, error) { panic(enough) },
	} {
		t.Run(name, func(t *testing.T) {
			// A record left by another subtest could fail the application before WaitRunning
			// returns.
			broker := testBroker(t)
			b := New("fails-" + name)
			b.Stream("lines", Fields{{"line", String}}, ValueFormat(FormatText)).MapBatch("mine", Fields{{"x", Int}}, f).To("out")
			app := started(t, b, broker, "")
			produce(t, broker, "lines", "a line")
			wantText(t, app.Wait(testContext(t)), `"mine"`, "enough of that")
			if app.State() != Failed {
				t.Error(app.State())
			}
			_, err := app.Metrics()
			wantText(t, err, "enough of that")
			wantText(t, app.WaitRunning(testContext(t)), "enough of that")
			wantText(t, app.Stop(testContext(t)), "enough of that")
			must(t, app.Stop(testContext(t)))
			// Every later call reports the same failure.
			for what, err := range map[string]error{"Wait": app.Wait(testContext(t)), "WaitRunning": app.WaitRunning(testContext(t)), "Commit": app.Commit(testContext(t))} {
				if !errors.Is(err, enough) || !errors.Is(err, kafka.ErrFail) {
					t.Errorf("%s: %v", what, err)
				}
			}
			if app.State() != Failed {
				t.Error(app.State())
			}
		})
	}
}

func TestCancelledWaitAndStoppedApp(t *testing.T) {
	b, counts := wordCount()
	app := started(t, b, testBroker(t), "")
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(10*time.Millisecond, cancel)
	if err := app.Wait(ctx); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	ctx, cancel = context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	if err := app.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	for name, err := range map[string]error{"Stop": app.Stop(ctx), "WaitRunning": app.WaitRunning(ctx), "Commit": app.Commit(ctx)} {
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := app.Table(New("other").Table("x", bidFields, Key("side"))); err == nil {
		t.Error("that is another builder's")
	}
	must(t, app.Stop(testContext(t)))
	if app.State() != Stopped {
		t.Error(app.State())
	}
	_, err := app.Table(counts)
	wantCode(t, err, kafka.ErrState)
	_, err = app.Metrics()
	wantCode(t, err, kafka.ErrState)
	wantCode(t, app.Commit(context.Background()), kafka.ErrState)
	must(t, app.Wait(context.Background()))
	wantCode(t, app.WaitRunning(context.Background()), kafka.ErrState)
}

func TestInvalidConfig(t *testing.T) {
	servers := testBroker(t).BootstrapServers()
	b, _ := wordCount()
	for _, c := range []struct {
		conf kafka.ConfigMap
		says string
	}{
		{kafka.ConfigMap{"bootstrap.servers": servers, "commit.interval.ms": "soon"}, "commit.interval.ms"},
		{kafka.ConfigMap{"bootstrap.servers": servers, "application.id": "no name/"}, "application.id"},
		{kafka.ConfigMap{"bootstrap.servers": servers, "state.dir": struct{}{}}, "state.dir"},
		{kafka.ConfigMap{"bootstrap.servers": servers, "commit.interval": 5}, `did you mean "commit.interval.ms"?`},
		{kafka.ConfigMap{"bootstrap.servers": servers, "go.delivery.report": true}, "go.delivery.reports"},
		{kafka.ConfigMap{}, "bootstrap.servers is missing"},
	} {
		_, err := b.Start(c.conf)
		wantText(t, err, c.says)
	}
}

// leakRounds is how often things are opened and closed; `make soak` takes more.
func leakRounds(t *testing.T, otherwise int) int {
	text := os.Getenv("WELLHEAD_ROUNDS")
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	must(t, err)
	return n
}

func residentBytes(t *testing.T) int {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Skip("there is no /proc")
	}
	pages, err := strconv.Atoi(string(bytes.Fields(text)[1]))
	must(t, err)
	return pages * os.Getpagesize()
}

func descriptors(t *testing.T) int {
	names, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skip("there is no /proc")
	}
	return len(names)
}

// After many drivers and programs were opened, used and closed no goroutine, descriptor or memory
// is left of them.
func TestOpenAndCloseLeavesNothing(t *testing.T) {
	broker := testBroker(t)
	driver := func(t *testing.T) {
		b, counts := wordCount()
		d, err := NewTestDriver(b)
		must(t, err)
		must(t, d.PipeString("lines", "", strings.Repeat("a b c ", 200), time.UnixMilli(1)))
		if n := tableOf(t, d, counts).Len(); n != 3 {
			t.Fatal(n)
		}
		_, err = d.ReadAll("counts")
		must(t, err)
		d.Close()
	}
	app := func(t *testing.T) {
		b, counts := wordCount()
		a := started(t, b, broker, "")
		_, err := a.Table(counts)
		must(t, err)
		must(t, a.Stop(testContext(t)))
	}
	n := leakRounds(t, 300)
	for _, kind := range []struct {
		name   string
		round  func(t *testing.T)
		rounds int
	}{{"driver", driver, n}, {"program", app, max(n/20, 10)}} {
		t.Run(kind.name, func(t *testing.T) {
			goroutines := runtime.NumGoroutine()
			for range max(kind.rounds/3, 5) {
				kind.round(t)
			}
			runtime.GC()
			memory, fds := residentBytes(t), descriptors(t)
			for range kind.rounds {
				kind.round(t)
			}
			for range 3 {
				runtime.GC()
			}
			// Wait for the library's background shutdown.
			for end := time.Now().Add(testTimeout); descriptors(t) > fds+20 || runtime.NumGoroutine() > goroutines; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("%d goroutines, were %d; %d descriptors, were %d", runtime.NumGoroutine(), goroutines, descriptors(t), fds)
				}
			}
			if grown := residentBytes(t) - memory; grown > 24<<20 {
				t.Errorf("%d rounds left %d KiB", kind.rounds, grown>>10)
			}
		})
	}
}

func ExampleTestDriver() {
	b := New("example")
	b.Stream("bids", Schema{"auction": Int, "price": Float}).Filter("price > 100").To("hot")
	d, err := NewTestDriver(b)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer d.Close()
	d.PipeString("bids", "", `{"auction": 1, "price": 99.5}`, time.UnixMilli(0))
	d.PipeString("bids", "", `{"auction": 2, "price": 120}`, time.UnixMilli(1))
	r, _ := d.Read("hot")
	fmt.Println(string(r.Value))
	// Output: {"auction":2,"price":120.0}
}

func TestResetRecomputesTheState(t *testing.T) {
	broker, dir := testBroker(t), t.TempDir()
	conf := kafka.ConfigMap{"bootstrap.servers": broker.BootstrapServers()}
	b, counts := wordCount()
	if deleted, err := b.Reset(testContext(t), conf); err != nil || len(deleted) != 0 {
		t.Fatalf("before the first start: %v, %v", deleted, err)
	}
	app := started(t, b, broker, dir)
	produce(t, broker, "lines", "a a", "b")
	eventually(t, app, counts, []string{"word", "n"}, "a,2", "b,1")
	var kafkaErr kafka.Error
	_, err := b.Reset(testContext(t), conf)
	if !errors.As(err, &kafkaErr) || kafkaErr.Code() != kafka.ErrNonEmptyGroup {
		t.Fatalf("while it runs: %v", err)
	}
	must(t, app.Stop(testContext(t)))
	if deleted, err := b.Reset(testContext(t), conf); err != nil || len(deleted) == 0 {
		t.Fatalf("after it stopped: %v, %v", deleted, err)
	}
	app = started(t, b, broker, dir)
	eventually(t, app, counts, []string{"word", "n"}, "a,2", "b,1")
	if m, err := app.Metrics(); err != nil || m.RecordsIn != 2 {
		t.Errorf("the input is not read again: %+v, %v", m, err)
	}
	must(t, app.Stop(testContext(t)))
}

func TestWatermarks(t *testing.T) {
	broker, b := testBroker(t), New("watermarks")
	counts := b.Stream("in", Fields{{"k", String}, {"at", Timestamp}}, EventTime("at")).
		GroupBy("k").Window(Tumble(time.Minute)).Agg(Count("n")).Named("minutes")
	app := started(t, b, broker, "")
	produce(t, broker, "in", `{"k":"a","at":1700000000000}`)
	eventually(t, app, counts, []string{"k", "n"}, "a,1")
	if w, err := app.Watermarks(testContext(t)); err != nil || w["minutes"] != 1700000000000 {
		t.Errorf("%v, %v", w, err)
	}
	must(t, app.Stop(testContext(t)))
}
