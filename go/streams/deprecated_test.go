//go:build cgo

package streams

import (
	"reflect"
	"slices"
	"testing"
	"time"
)

func TestDeprecatedTold(t *testing.T) {
	quiet(t)
	b := New("deprecated")
	counts := b.Stream("in", Fields{{"k", String}, {"at", Timestamp}}, EventTime("at")).
		GroupBy("k").Window(Tumble(time.Second)).Agg(Count("n"))
	counts.Late().To("late")
	records := []string{`{`, `{"k":"a","at":90000}`, `{"k":"a","at":1}`}
	d := driverOf(t, b)
	feed(t, d, "in", records...)
	dropped, err := d.DroppedRecords()
	must(t, err)
	want := Told{
		{Fate: Unreadable, Source: "in", Count: 1, Reason: dropped[0].Detail, text: dropped[0].text},
		{Fate: Aside, Source: "in", Count: 1, Offset: 2, Reason: dropped[1].Detail, text: dropped[1].text},
	}
	old, err := d.Told()
	if err != nil || !slices.Equal(old, want) || old.String() != dropped.String() {
		t.Fatalf("got %#v, %v; want %#v", old, err, want)
	}
	wantText(t, old.Err(), old[0].String())
	must(t, old[1:].Err())

	broker := testBroker(t)
	app := started(t, b, broker, "")
	produce(t, broker, "in", records[:2]...)
	eventually(t, app, counts, []string{"n"}, "1")
	if old, err := app.ToldContext(testContext(t)); err != nil || !slices.Equal(old, want[:1]) {
		t.Error(old, err)
	}
	must(t, app.Stop(testContext(t)))
	if old, err := app.Told(); err != nil || !slices.Equal(old, want[:1]) {
		t.Error(old, err)
	}
}

func TestDeprecatedResultTold(t *testing.T) {
	r, err := New("deprecated").SQL("CREATE STREAM s (n int); DESCRIBE s")
	must(t, err)
	if !slices.Equal(r.Told, [][2]string{{"n", "int"}}) {
		t.Error(r.Told)
	}
}

func TestDeprecatedWrittenUnder(t *testing.T) {
	format, writers := FormatAvro(`"long"`, true), map[int]string{7: `"int"`}
	if old := format.WrittenUnder(writers); !reflect.DeepEqual(old, format.WithWriterSchemas(writers)) {
		t.Error(old)
	}
}
