//go:build cgo

package streams

import (
	"encoding/json"
	"strings"
	"time"
)

// Window defines the time windows of an aggregation.
type Window struct{ spec object }

// Tumble returns tumbling windows: fixed-size and non-overlapping.
func Tumble(size time.Duration) Window {
	return Window{object{"tumbling": object{"size_ms": planDuration(size)}}}
}

// Hop returns hopping windows of the given size, with a new one starting at each interval.
func Hop(size, every time.Duration) Window {
	return Window{object{"hopping": object{"size_ms": planDuration(size), "advance_ms": planDuration(every)}}}
}

// Slide returns sliding windows: for each row, one ends at it and one starts just after it.
func Slide(size time.Duration) Window {
	return Window{object{"sliding": object{"size_ms": planDuration(size)}}}
}

// Session returns session windows, which close after a gap of inactivity.
func Session(gap time.Duration) Window {
	return Window{object{"session": object{"gap_ms": planDuration(gap)}}}
}

// AssignWindows adds window_start and window_end. Hopping windows repeat the row for each window.
func (s *Stream) AssignWindows(w Window) *Stream {
	return &Stream{s.ref.then(object{"assign_windows": object{"window": w.spec}})}
}

// ProcessingTime sets each row's time to the wall clock, which then also closes later windows.
func (s *Stream) ProcessingTime() *Stream {
	return &Stream{s.ref.then(object{"processing_time": object{"column": nil}})}
}

// Emit determines when an aggregation emits results.
type Emit string

const (
	// EmitEvery emits an update for every input row.
	EmitEvery Emit = "every"
	// EmitChanges emits one update per changed key for each batch of input. It is the default.
	EmitChanges Emit = "changes"
	// EmitFinal emits once, when the window closes.
	EmitFinal Emit = "final"
)

// Agg is an aggregate function with its output column name.
type Agg struct {
	name, function string
	arg, reduce    *string
	param          *float64
}

func agg(name, function, of string) Agg { return Agg{name: name, function: function, arg: &of} }

func (c Agg) spec(b *Builder) object {
	spec := object{"function": c.function}
	part := func(name string, text *string) {
		if text != nil {
			spec[name] = json.RawMessage(b.expr(*text))
		}
	}
	part("arg", c.arg)
	part("reduce", c.reduce)
	if c.param != nil {
		spec["param"] = *c.param
	}
	return spec
}

// Count counts rows.
func Count(name string) Agg { return Agg{name: name, function: "count"} }

// Sum adds an expression's values.
func Sum(name, of string) Agg { return agg(name, "sum", of) }

// Min computes the minimum.
func Min(name, of string) Agg { return agg(name, "min", of) }

// Max computes the maximum.
func Max(name, of string) Agg { return agg(name, "max", of) }

// Mean computes the arithmetic mean.
func Mean(name, of string) Agg { return agg(name, "mean", of) }

// First is the value with the earliest time.
func First(name, of string) Agg { return agg(name, "first", of) }

// Last is the value with the latest time.
func Last(name, of string) Agg { return agg(name, "last", of) }

// Collect is all values as a list.
func Collect(name, of string) Agg { return agg(name, "collect", of) }

// EarliestByOffset is the first non-null value to arrive, whatever its event time.
func EarliestByOffset(name, of string) Agg { return agg(name, "earliest_by_offset", of) }

// LatestByOffset is the last non-null value to arrive, whatever its event time.
func LatestByOffset(name, of string) Agg { return agg(name, "latest_by_offset", of) }

// ApproxCountDistinct estimates the number of distinct values in 4 KiB per group, with a standard
// error of 1.6 %.
func ApproxCountDistinct(name, of string) Agg { return agg(name, "approx_count_distinct", of) }

// CountDistinct is the exact number of distinct values. It keeps each of them.
func CountDistinct(name, of string) Agg { return agg(name, "count_distinct", of) }

// ApproxQuantile estimates the quantile q (0 to 1) within 1 %, in bounded memory.
func ApproxQuantile(name, of string, q float64) Agg {
	a := agg(name, "approx_quantile", of)
	a.param = &q
	return a
}

// Quantile is the exact quantile q (0 to 1), interpolated like SQL's percentile_cont. It keeps
// every value.
func Quantile(name, of string, q float64) Agg {
	a := agg(name, "quantile", of)
	a.param = &q
	return a
}

// StdDev is the standard deviation of a sample.
func StdDev(name, of string) Agg { return agg(name, "stddev", of) }

// Variance is the variance of a sample.
func Variance(name, of string) Agg { return agg(name, "variance", of) }

// BoolAnd is true if a condition holds for all rows.
func BoolAnd(name, of string) Agg { return agg(name, "bool_and", of) }

// BoolOr is true if a condition holds for any row.
func BoolOr(name, of string) Agg { return agg(name, "bool_or", of) }

// StringAgg concatenates strings with a separator.
func StringAgg(name, of, between string) Agg {
	a := agg(name, "string_agg", of)
	text := "'" + strings.ReplaceAll(between, "'", "''") + "'"
	a.reduce = &text
	return a
}

// Reduce folds values by an expression over acc and value; the first value is the first acc:
// Reduce("longest", "name", "CASE WHEN ...").
func Reduce(name, of, by string) Agg {
	a := agg(name, "reduce", of)
	a.reduce = &by
	return a
}

// Grouped is the result of GroupBy. Call Agg to aggregate it.
type Grouped struct {
	ref    nodeRef
	by     []string
	window *Window
	grace  time.Duration
	emit   Emit
}

func group(a nodeRef, by []string) *Grouped {
	if by == nil {
		by = []string{}
	}
	return &Grouped{ref: a, by: by, emit: EmitChanges}
}

// Window makes the aggregation windowed, and adds window_start and window_end to its key.
func (g *Grouped) Window(w Window) *Grouped {
	g.window = &w
	return g
}

// Grace sets how long a window accepts out-of-order rows after its end.
func (g *Grouped) Grace(d time.Duration) *Grouped {
	g.grace = d
	return g
}

// Emit sets when results are emitted.
func (g *Grouped) Emit(e Emit) *Grouped {
	g.emit = e
	return g
}

// Agg returns a table with one row per group and the given aggregate columns.
func (g *Grouped) Agg(columns ...Agg) *Table {
	b := g.ref.b
	list := make([][2]any, 0, len(columns))
	for _, c := range columns {
		list = append(list, [2]any{c.name, c.spec(b)})
	}
	spec := object{"by": g.by, "grace_ms": planDuration(g.grace), "columns": list, "emit": g.emit}
	if g.window != nil {
		spec["window"] = g.window.spec
	}
	return &Table{g.ref.then(object{"aggregate": spec})}
}
