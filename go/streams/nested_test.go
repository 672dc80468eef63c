//go:build cgo

package streams

import "testing"

func TestNestedColumnsOfChangeEventsPassThroughAFunction(t *testing.T) {
	order := Struct(Fields{{"a b", List(Struct(Schema{"n": Int}))}, {"m", Map(Int, String)}})
	format := FormatTimestampUnits(FormatDebezium(FormatJSON), map[string]string{"at": "s"})
	b := New("nested")
	in := b.Stream("in", Fields{{"at", Timestamp}, {"o", order}}, ValueFormat(format))
	columns := Fields{{"at", Timestamp}, {"o", order}, {"copy", order}}
	in.MapBatch("copy", columns, func(rows *Batch) (*Batch, error) {
		if rows.Type("o") != order {
			t.Errorf("type %s, want %s", rows.Type("o"), order)
		}
		values := make([]any, rows.Len())
		for i := range values {
			values[i] = rows.Value("o", i)
		}
		return NewBatch().Keep(rows, "at", "o").AddNested("copy", values), nil
	}).To("out")
	d := driverOf(t, b)
	o := `{"a b":[{"n":1},null],"m":{"7":"x"}}`
	feed(t, d, "in", `{"op":"c","after":{"at":2,"o":`+o+`}}`, `{"op":"u","after":{}}`)
	out, err := d.ReadAll("out")
	must(t, err)
	for i, want := range []string{
		`{"at":2000,"o":` + o + `,"copy":` + o + `}`,
		`{"at":null,"o":null,"copy":null}`,
	} {
		if len(out) <= i || string(out[i].Value) != want {
			t.Errorf("got %v, want %s", out, want)
		}
	}
}
