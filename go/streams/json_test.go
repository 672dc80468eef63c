//go:build cgo

package streams

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"
)

// Converts a table to JSON, text and structs.
func TestRowsAsJSONAsTextAndAsStructs(t *testing.T) {
	b := New("rows")
	table := b.Table("in", Fields{{"id", String}, {"at", Timestamp}, {"f", Float}, {"doc", JSON}, {"none", Int}}, Key("id"))
	d := driverOf(t, b)
	feed(t, d, "in", `a={"at":1500,"f":1.5,"doc":{"x":[1,null]}}@7`, `b={"at":null,"f":2,"doc":"text"}@8`)
	rows := tableOf(t, d, table)
	text, err := json.Marshal(rows)
	must(t, err)
	want := `[{"id":"a","at":"1970-01-01T00:00:01.5Z","f":1.5,"doc":{"x":[1,null]},"none":null,"_timestamp":"1970-01-01T00:00:00.007Z"},` +
		`{"id":"b","at":null,"f":2,"doc":"text","none":null,"_timestamp":"1970-01-01T00:00:00.008Z"}]`
	if string(text) != want {
		t.Errorf("%s, not\n%s", text, want)
	}
	if got, want := fmt.Sprint(rows), "id  at                      f    doc"; len(got) < len(want) || got[:len(want)] != want {
		t.Errorf("%s", got)
	}
	type row struct {
		ID  string `json:"id"`
		At  *time.Time
		Doc json.RawMessage
	}
	at := time.UnixMilli(1500).UTC()
	one, err := GetAs[row](d, table, "a")
	must(t, err)
	if want := (row{"a", &at, json.RawMessage(`{"x":[1,null]}`)}); !reflect.DeepEqual(*one, want) {
		t.Errorf("%v, not %v", *one, want)
	}
	if none, err := GetAs[row](d, table, "z"); none != nil || err != nil {
		t.Error(none, err)
	}
	all, err := RowsAs[row](rows)
	must(t, err)
	if len(all) != 2 || all[1].At != nil || string(all[1].Doc) != `"text"` {
		t.Error(all)
	}
	_, err = GetAs[struct{ F string }](d, table, "a")
	wantText(t, err, "do not fit", "f")
	if text, err := json.Marshal(NewBatch()); string(text) != "[]" || err != nil {
		t.Error(string(text), err)
	}
}
