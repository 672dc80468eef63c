//go:build cgo

package streams

import "time"

// SortKey is one key of a ranking's order. Nulls sort last by default.
type SortKey struct {
	expr                   string
	descending, nullsFirst bool
}

// Asc sorts by an expression, from the lowest value.
func Asc(expr string) SortKey { return SortKey{expr: expr} }

// Desc sorts by an expression, from the highest value.
func Desc(expr string) SortKey { return SortKey{expr: expr, descending: true} }

// NullsFirst sorts nulls before all values.
func (k SortKey) NullsFirst() SortKey {
	k.nullsFirst = true
	return k
}

// RankFunction determines how ties are numbered, as in SQL.
type RankFunction string

// The rank functions. RowNumber is the default; the others keep ties.
const (
	RowNumber RankFunction = "row_number"
	Rank      RankFunction = "rank"
	DenseRank RankFunction = "dense_rank"
)

// with returns a copy of spec with one more field.
func with(spec object, field string, value any) object {
	out := object{}
	for k, v := range spec {
		out[k] = v
	}
	out[field] = value
	return out
}

// groupSpec starts a node's fields. It copies by, so that nil is encoded as an empty list.
func groupSpec(by []string) object { return object{"by": append([]string{}, by...)} }

// Ranking orders the rows of each group. Call Top to get a table.
type Ranking struct {
	ref  nodeRef
	spec object
}

func (a nodeRef) rank(by []string, order []SortKey) Ranking {
	keys := make([]object, len(order))
	for i, k := range order {
		keys[i] = object{
			"expr": a.b.expr(k.expr), "descending": k.descending, "nulls_first": k.nullsFirst,
		}
	}
	return Ranking{a, with(groupSpec(by), "order", keys)}.Function(RowNumber)
}

// Rank groups the rows by columns, and orders each group. If by has window_start or window_end, the
// state ends with each window.
func (s *Stream) Rank(by []string, order ...SortKey) Ranking { return s.ref.rank(by, order) }

// Rank is like [Stream.Rank], and follows the table's updates and deletions.
func (t *Table) Rank(by []string, order ...SortKey) Ranking { return t.ref.rank(by, order) }

func (r Ranking) set(field string, v any) Ranking { return Ranking{r.ref, with(r.spec, field, v)} }

// Function sets the rank function.
func (r Ranking) Function(f RankFunction) Ranking { return r.set("function", f) }

// Column adds a column with the rank function's value.
func (r Ranking) Column(name string) Ranking { return r.set("column", name) }

// TTL expires a group's state after d of event time without a row.
func (r Ranking) TTL(d time.Duration) Ranking { return r.set("ttl_ms", planDuration(d)) }

// Grace sets how long a window accepts out-of-order rows after its end.
func (r Ranking) Grace(d time.Duration) Ranking { return r.set("grace_ms", planDuration(d)) }

// EmitFinal emits each window once, when it closes.
func (r Ranking) EmitFinal() Ranking { return r.set("emit_final", true) }

// Top returns the rows of each group with a rank of at most n.
func (r Ranking) Top(n int) *Table {
	return &Table{r.ref.then(object{"rank": with(r.spec, "limit", n)})}
}

// OverWindow adds columns that are computed from a group's rows so far. Call Agg to get a stream.
type OverWindow struct {
	ref         nodeRef
	spec, frame object
	columns     [][2]any
}

// Over groups the rows by columns, in event-time order. By default, aggregates cover all of a
// group's rows up to the current one.
func (s *Stream) Over(by ...string) OverWindow {
	spec := with(groupSpec(by), "order", []object{{"expr": object{"col": "_timestamp"}}})
	return OverWindow{s.ref, spec, object{"rows": object{"preceding": nil}}, [][2]any{}}
}

// Rows limits the aggregates to the current row and the n before it.
func (o OverWindow) Rows(n int) OverWindow {
	o.frame = object{"rows": object{"preceding": n}}
	return o
}

// Range limits the aggregates to the rows at most d before the current one.
func (o OverWindow) Range(d time.Duration) OverWindow {
	o.frame = object{"range": object{"preceding_ms": planDuration(d)}}
	return o
}

// Grace sets how long a row waits for earlier ones.
func (o OverWindow) Grace(d time.Duration) OverWindow {
	o.spec = with(o.spec, "grace_ms", planDuration(d))
	return o
}

// TTL expires a group's state after d of event time without a row.
func (o OverWindow) TTL(d time.Duration) OverWindow {
	o.spec = with(o.spec, "ttl_ms", planDuration(d))
	return o
}

func (o OverWindow) add(name string, function any) OverWindow {
	n := len(o.columns)
	o.columns = append(o.columns[:n:n], [2]any{name, function})
	return o
}

// RowNumber adds the row's position in its group, from 1.
func (o OverWindow) RowNumber(name string) OverWindow { return o.add(name, RowNumber) }

// Lag adds an expression's value offset rows earlier in the group, or null.
func (o OverWindow) Lag(name, of string, offset int) OverWindow {
	return o.add(name, object{"lag": object{"expr": o.ref.b.expr(of), "offset": offset}})
}

// Agg adds zero or more aggregates, and returns the stream with all added columns.
func (o OverWindow) Agg(columns ...Agg) *Stream {
	for _, c := range columns {
		o = o.add(c.name, object{"aggregate": object{"agg": c.spec(o.ref.b), "frame": o.frame}})
	}
	return &Stream{o.ref.then(object{"over": with(o.spec, "columns", o.columns)})}
}

// Deduplicate keeps the first row to arrive for each value of the columns by. A value is remembered
// for ttl of event time, or for ever if ttl is 0.
func (s *Stream) Deduplicate(ttl time.Duration, by ...string) *Stream {
	if len(by) == 0 {
		s.ref.b.errorf("Deduplicate needs at least one column")
	}
	return &Stream{s.ref.then(object{"over": withTTL(with(groupSpec(by), "limit", 1), ttl)})}
}

func withTTL(spec object, ttl time.Duration) object {
	if ttl == 0 {
		return spec
	}
	return with(spec, "ttl_ms", planDuration(ttl))
}
