//go:build cgo

package streams

import (
	"encoding/json"
	"fmt"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// Stream is a sequence of independent rows, like a KStream.
type Stream struct{ ref nodeRef }

// Table holds the latest row for each key, like a KTable.
type Table struct{ ref nodeRef }

// GlobalTable is a table that is fully replicated to every process, like a GlobalKTable.
type GlobalTable struct{ ref nodeRef }

// Named gives the operator's state store and internal topics a name that survives topology changes.
func (s *Stream) Named(name string) *Stream {
	s.ref.named(name)
	return s
}

// Filter keeps the rows for which a condition is true: Filter("price > 100 AND side = 'buy'").
func (s *Stream) Filter(when string) *Stream { return &Stream{s.ref.filter(when)} }

// Select keeps only the key and the given columns: Select("price", "price * 2 AS twice").
func (s *Stream) Select(columns ...string) *Stream { return &Stream{s.ref.sel(columns, false)} }

// With adds columns, replacing any of the same name.
func (s *Stream) With(columns ...string) *Stream { return &Stream{s.ref.sel(columns, true)} }

// SelectKey changes the key: SelectKey("user"), SelectKey("lower(name) AS name").
func (s *Stream) SelectKey(columns ...string) *Stream {
	return &Stream{s.ref.then(object{"select_key": object{"columns": s.ref.b.columns(columns)}})}
}

// Explode emits one row per item of a list column, replacing the list with the item.
func (s *Stream) Explode(column string) *Stream {
	return &Stream{s.ref.then(object{"explode": object{"column": column}})}
}

// MapBatch transforms batches with a function. Its input has the key columns, the value columns and
// _timestamp. It must return the declared columns, in any order. If it changes the row count, it
// must also return the key columns and _timestamp. See the package documentation for error
// handling.
func (s *Stream) MapBatch(name string, columns ColumnSet, f func(in *Batch) (*Batch, error)) *Stream {
	s.ref.b.function(name, mapCall(columns, f))
	fields := []Field{}
	if columns != nil {
		fields = columns.fields()
	}
	return &Stream{s.ref.then(object{"map": object{"function": name, "fields": fields}})}
}

func mapCall(
	columns ColumnSet, f func(*Batch) (*Batch, error),
) func([]*cabi.Column, int) ([]*cabi.Column, int, error) {
	return func(in []*cabi.Column, rows int) ([]*cabi.Column, int, error) {
		out, err := f(&Batch{columns: in, rows: rows})
		if err != nil {
			return nil, 0, err
		}
		if out == nil {
			return nil, 0, fmt.Errorf("it returned no batch")
		}
		if err := out.validate(columns); err != nil {
			return nil, 0, err
		}
		return out.columns, out.rows, nil
	}
}

// Foreach calls a function for every batch, and passes the rows on unchanged.
func (s *Stream) Foreach(name string, f func(in *Batch) error) *Stream {
	s.ref.b.function(name, func(in []*cabi.Column, rows int) ([]*cabi.Column, int, error) {
		return nil, 0, f(&Batch{columns: in, rows: rows})
	})
	return &Stream{s.ref.then(object{"foreach": object{"function": name}})}
}

// Merge combines streams that have the same columns.
func (s *Stream) Merge(others ...*Stream) *Stream {
	all := []nodeRef{s.ref}
	for _, o := range others {
		all = append(all, o.ref)
	}
	return &Stream{s.ref.b.push("merge", all...)}
}

// Branch returns one stream per condition. Each row goes to the first condition that is true, or is
// discarded. Add "true" for a default branch.
func (s *Stream) Branch(conditions ...string) []*Stream {
	b := s.ref.b
	call := func(name string, args ...any) any { return object{"call": object{"name": name, "args": args}} }
	var before []json.RawMessage
	out := make([]*Stream, len(conditions))
	for i, c := range conditions {
		e := b.expr(c)
		var when any = e
		for _, earlier := range before {
			// Null is not true, and NOT null is not true either.
			holds := call("coalesce", earlier, object{"lit": object{"bool": false}})
			when = call("and", when, call("not", holds))
		}
		before = append(before, e)
		out[i] = &Stream{s.ref.then(object{"filter": object{"when": when}})}
	}
	return out
}

// GroupBy groups rows by columns, for Agg.
func (s *Stream) GroupBy(columns ...string) *Grouped { return group(s.ref, columns) }

// ToTable returns the latest row per key.
func (s *Stream) ToTable() *Table { return &Table{s.ref.then("to_table")} }

// Repartition redistributes rows by key over n partitions; 0 keeps the current count. The engine
// also repartitions automatically where needed.
func (s *Stream) Repartition(n int) *Stream {
	spec := object{}
	if n != 0 {
		spec["partitions"] = n
	}
	return &Stream{s.ref.then(object{"repartition": spec})}
}

// To writes the rows to a topic.
func (s *Stream) To(topic string, opts ...SinkOption) { s.ref.to(topic, opts) }

// DeadLetters returns this source's undecodable records, with the columns key (raw bytes), reason,
// value, topic, partition and offset.
func (s *Stream) DeadLetters() *Stream { return &Stream{s.ref.then("dead_letters")} }

// Late returns the rows that were too late for this windowed join or OVER window.
func (s *Stream) Late() *Stream { return &Stream{s.ref.then("late")} }

// Named gives the operator's state store and internal topics a name that survives topology changes.
func (t *Table) Named(name string) *Table {
	t.ref.named(name)
	return t
}

// Filter keeps the rows for which a condition is true.
func (t *Table) Filter(when string) *Table { return &Table{t.ref.filter(when)} }

// Select keeps only the key and the given columns.
func (t *Table) Select(columns ...string) *Table { return &Table{t.ref.sel(columns, false)} }

// With adds columns, replacing any of the same name.
func (t *Table) With(columns ...string) *Table { return &Table{t.ref.sel(columns, true)} }

// GroupBy groups the table's rows by columns; its results follow the table's changes.
func (t *Table) GroupBy(columns ...string) *Grouped { return group(t.ref, columns) }

// ToStream returns the table's changes: a row for each update, and a tombstone for each deletion.
func (t *Table) ToStream() *Stream { return &Stream{t.ref.then("to_stream")} }

// To writes the table's changes to a topic.
func (t *Table) To(topic string, opts ...SinkOption) { t.ref.to(topic, opts) }

// Late returns the rows that reached this aggregation after their window closed.
func (t *Table) Late() *Stream { return &Stream{t.ref.then("late")} }

// DeadLetters returns this source's undecodable records, with the columns key (raw bytes), reason,
// value, topic, partition and offset.
func (t *Table) DeadLetters() *Stream { return &Stream{t.ref.then("dead_letters")} }

func (a nodeRef) filter(when string) nodeRef {
	return a.then(object{"filter": object{"when": a.b.expr(when)}})
}

func (a nodeRef) sel(columns []string, keep bool) nodeRef {
	return a.then(object{"select": object{"columns": a.b.columns(columns), "keep": keep}})
}
