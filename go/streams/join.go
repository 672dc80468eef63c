//go:build cgo

package streams

import "time"

// JoinOption configures a join.
type JoinOption func(*joinSpec)

type joinSpec struct {
	op object
	on []string
}

// Within matches right rows up to d before or after the left row. A stream-stream join requires
// Within, Before or After.
func Within(d time.Duration) JoinOption {
	return func(j *joinSpec) { j.op["before_ms"], j.op["after_ms"] = planDuration(d), planDuration(d) }
}

// Before matches right rows up to d before the left row, in a stream-stream join.
func Before(d time.Duration) JoinOption {
	return func(j *joinSpec) { j.op["before_ms"] = planDuration(d) }
}

// After matches right rows up to d after the left row, in a stream-stream join.
func After(d time.Duration) JoinOption {
	return func(j *joinSpec) { j.op["after_ms"] = planDuration(d) }
}

// Grace sets the grace period of a stream-stream join. In a stream-table join, it buffers rows for
// d of event time, so that they see the table as of their timestamp.
func Grace(d time.Duration) JoinOption {
	return func(j *joinSpec) { j.op["grace_ms"] = planDuration(d) }
}

// On sets the left-side expressions that are matched with the right side's key, in a global table
// join or a foreign-key table join. Other joins use the stream's key; see SelectKey.
func On(exprs ...string) JoinOption { return func(j *joinSpec) { j.on = exprs } }

// Prefix sets the prefix for right-side columns whose names conflict. The default is "right_".
func Prefix(text string) JoinOption { return func(j *joinSpec) { j.op["prefix"] = text } }

// Joinable is the right side of a stream join: a *Stream, a *Table or a *GlobalTable.
type Joinable interface{ node() nodeRef }

func (s *Stream) node() nodeRef      { return s.ref }
func (t *Table) node() nodeRef       { return t.ref }
func (g *GlobalTable) node() nodeRef { return g.ref }

func (a nodeRef) join(how string, right Joinable, opts []JoinOption) nodeRef {
	j := joinSpec{op: object{"how": how}}
	if _, two := right.(*Stream); two {
		j.op["grace_ms"] = 0
	}
	for _, o := range opts {
		o(&j)
	}
	if _, two := right.(*Stream); two && j.op["before_ms"] == nil && j.op["after_ms"] == nil {
		a.b.errorf("a stream-stream join needs a time window: use Within, or Before and After")
	}
	if j.on != nil {
		list := make([]any, len(j.on))
		for i, text := range j.on {
			list[i] = a.b.expr(text)
		}
		j.op["on"] = list
	}
	return a.b.push(object{"join": j.op}, a, right.node())
}

// Join returns an inner join: with a stream by key and time (Within), with a table by key, or with
// a global table by expressions (On).
func (s *Stream) Join(right Joinable, opts ...JoinOption) *Stream {
	return &Stream{s.ref.join("inner", right, opts)}
}

// LeftJoin is like Join, but also keeps unmatched left rows.
func (s *Stream) LeftJoin(right Joinable, opts ...JoinOption) *Stream {
	return &Stream{s.ref.join("left", right, opts)}
}

// OuterJoin is like Join, but also keeps unmatched rows of both sides.
func (s *Stream) OuterJoin(right *Stream, opts ...JoinOption) *Stream {
	return &Stream{s.ref.join("outer", right, opts)}
}

// Join returns an inner join of two tables by key, or by foreign key with On.
func (t *Table) Join(right *Table, opts ...JoinOption) *Table {
	return &Table{t.ref.join("inner", right, opts)}
}

// LeftJoin is like Join, but also keeps unmatched left rows.
func (t *Table) LeftJoin(right *Table, opts ...JoinOption) *Table {
	return &Table{t.ref.join("left", right, opts)}
}

// OuterJoin is like Join, but also keeps unmatched rows of both sides.
func (t *Table) OuterJoin(right *Table, opts ...JoinOption) *Table {
	return &Table{t.ref.join("outer", right, opts)}
}

func (s *Stream) joinUnbounded(how string, right *Stream, ttl time.Duration) nodeRef {
	spec := withTTL(object{"how": how}, ttl)
	return s.ref.b.push(object{"unbounded_join": spec}, s.ref, right.ref)
}

// JoinUnbounded joins all rows with equal keys, without a window. Rows stay in the state for ttl of
// event time, or for ever if ttl is 0.
func (s *Stream) JoinUnbounded(right *Stream, ttl time.Duration) *Stream {
	return &Stream{s.joinUnbounded("inner", right, ttl)}
}

// LeftJoinUnbounded is like JoinUnbounded, but also has each left row until it finds a match.
func (s *Stream) LeftJoinUnbounded(right *Stream, ttl time.Duration) *Table {
	return &Table{s.joinUnbounded("left", right, ttl)}
}

// OuterJoinUnbounded is like LeftJoinUnbounded, for the rows of both sides.
func (s *Stream) OuterJoinUnbounded(right *Stream, ttl time.Duration) *Table {
	return &Table{s.joinUnbounded("outer", right, ttl)}
}
