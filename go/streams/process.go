//go:build cgo

package streams

import (
	"math"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// Clock is the time domain of a timer.
type Clock int

const (
	// EventTimeClock follows the highest row timestamp so far.
	EventTimeClock Clock = iota
	// WallClock follows the system time.
	WallClock
)

// State change codes, as in WH_CHANGE_*.
const (
	changePut = iota
	changeDelete
	changeSet
	_
	changeCancel
)

// Processor is a user-defined function with per-key state and timers.
//
// Process receives and returns rows like a MapBatch function. Timers receives the keys whose timers
// are due, with the scheduled times in _timestamp, and its output must include the key columns and
// _timestamp. Both may return nil for no output. A batch is processed before the timers that it
// triggers. Timers may be nil if no timer is set.
type Processor struct {
	Process func(in *Batch, state *KeyState) (*Batch, error)
	Timers  func(due *Batch, clock Clock, state *KeyState) (*Batch, error)
}

// KeyState accesses the state and timers of a batch's keys by row index. Rows with the same key
// share their state. A restart restores state and timers as of the last commit.
type KeyState struct {
	keys      []int64
	values    map[int64][]byte
	eventTime int64
	key       []int64
	op        []int64
	value     [][]byte
	hasValue  []bool
	time      []int64
	hasTime   []bool
}

// Get returns the state of the row's key, or nil.
func (s *KeyState) Get(row int) []byte { return s.values[s.keys[row]] }

// Put stores a copy of value for the row's key. A nil value deletes the state.
func (s *KeyState) Put(row int, value []byte) {
	if value == nil {
		s.Delete(row)
		return
	}
	kept := append([]byte{}, value...)
	s.values[s.keys[row]] = kept
	s.change(row, changePut, kept, true, 0, false)
}

// Delete removes the state of the row's key, but not its timers.
func (s *KeyState) Delete(row int) {
	delete(s.values, s.keys[row])
	s.change(row, changeDelete, nil, false, 0, false)
}

// SetTimer schedules a Timers call for the row's key. Duplicate timers fire once.
func (s *KeyState) SetTimer(row int, clock Clock, at time.Time) {
	s.change(row, changeSet+int64(clock), nil, false, at.UnixMilli(), true)
}

// CancelTimer cancels the timer set for the given time.
func (s *KeyState) CancelTimer(row int, clock Clock, at time.Time) {
	s.change(row, changeCancel+int64(clock), nil, false, at.UnixMilli(), true)
}

// EventTime returns the highest row timestamp so far, and false before the first row.
func (s *KeyState) EventTime() (time.Time, bool) {
	return time.UnixMilli(s.eventTime), s.eventTime != math.MinInt64
}

func (s *KeyState) change(row int, what int64, value []byte, has bool, at int64, timing bool) {
	s.key, s.op, s.value, s.hasValue = append(s.key, s.keys[row]), append(s.op, what), append(s.value, value), append(s.hasValue, has)
	s.time, s.hasTime = append(s.time, at), append(s.hasTime, timing)
}

func (s *KeyState) columns() ([]*cabi.Column, int) {
	if len(s.key) == 0 {
		return nil, 0
	}
	return []*cabi.Column{
		{Name: "_key", Type: "int", Ints: s.key},
		{Name: "what", Type: "int", Ints: s.op},
		{Name: "value", Type: "bytes", Bytes: s.value, Valid: s.hasValue},
		{Name: "time", Type: "int", Ints: s.time, Valid: s.hasTime},
	}, len(s.key)
}

func stateOf(in *Batch, eventTime int64) *KeyState {
	s := &KeyState{keys: in.Int64s("_key"), values: map[int64][]byte{}, eventTime: eventTime}
	kept, valid := in.Bytes("_state"), in.Valid("_state")
	seen := map[int64]bool{}
	for i, k := range s.keys {
		if !seen[k] && (valid == nil || valid[i]) {
			s.values[k] = kept[i]
		}
		seen[k] = true
	}
	return s
}

// Process repartitions the stream by key and runs a Processor that outputs the given value columns.
// State and timers are backed by a changelog.
func (s *Stream) Process(name string, columns ColumnSet, p Processor) *Stream {
	s.ref.b.addFunction(name, cabi.Function{Name: name, Process: func(reason int, eventTime int64, in []*cabi.Column, rows int) ([]*cabi.Column, int, []*cabi.Column, int, error) {
		batch := &Batch{columns: in, rows: rows}
		state := stateOf(batch, eventTime)
		var out *Batch
		var err error
		switch {
		case reason == 0 && p.Process != nil:
			out, err = p.Process(batch, state)
		case reason > 0 && p.Timers != nil:
			out, err = p.Timers(batch, Clock(reason-1), state)
		}
		if err == nil && out != nil {
			err = out.validate(columns)
		}
		if err != nil {
			return nil, 0, nil, 0, err
		}
		changes, n := state.columns()
		if out == nil {
			return nil, 0, changes, n, nil
		}
		return out.columns, out.rows, changes, n, nil
	}})
	fields := []Field{}
	if columns != nil {
		fields = columns.fields()
	}
	return &Stream{s.ref.then(object{"process": object{"function": name, "fields": fields}})}
}
