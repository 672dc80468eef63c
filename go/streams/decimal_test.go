//go:build cgo

package streams

import (
	"encoding/json"
	"testing"
)

// Money keeps its digits on its way from a record through a function, into a table and out again.
func TestDecimals(t *testing.T) {
	money := Decimal(20, 2)
	b := New("money")
	in := b.Stream("in", Fields{{"shop", String}, {"amount", money}})
	in.MapBatch("same", Fields{{"amount", money}}, func(rows *Batch) (*Batch, error) {
		return NewBatch().AddDecimals("amount", money, rows.Decimals("amount"), rows.Valid("amount")), nil
	}).To("out")
	total := in.GroupBy("shop").Agg(Sum("total", "amount"))
	d := driverOf(t, b)
	feed(t, d, "in", `{"shop":"a","amount":123456789012345678.05}`, `{"shop":"a","amount":"-0.01"}`, `{"shop":"b"}`)
	out, err := d.ReadAll("out")
	must(t, err)
	for i, want := range []string{`{"amount":123456789012345678.05}`, `{"amount":-0.01}`, `{"amount":null}`} {
		if len(out) <= i || string(out[i].Value) != want {
			t.Errorf("%v, not %s", out, want)
		}
	}
	table, err := d.Table(total)
	must(t, err)
	if got := table.Value("total", 0); got != json.Number("123456789012345678.04") || table.Type("total") != Decimal(30, 2) {
		t.Errorf("%v of type %s", got, table.Type("total"))
	}
}

func TestInvalidDecimals(t *testing.T) {
	for text, ok := range map[string]bool{"1.5": true, "-99.99": true, "1.234": false, "100": false, "1/2": false, "x": false} {
		b := NewBatch().AddDecimals("x", Decimal(4, 2), []string{text}, nil)
		if (b.err == nil) != ok {
			t.Errorf("%s: %v", text, b.err)
		}
	}
}
