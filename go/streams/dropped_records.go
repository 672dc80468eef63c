//go:build cgo

package streams

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// Fate is why a row is in no answer.
type Fate string

const (
	// Unreadable: it could not be read.
	Unreadable Fate = "unreadable"
	// DeadLetter: the same, and it went to the reader of DeadLetters.
	DeadLetter Fate = "dead_letter"
	// Late: it came after its window was closed.
	Late Fate = "late"
	// Aside: the same, and it went to the reader of Late.
	Aside Fate = "aside"
	// Skipped: it has no key or no value where one is needed.
	Skipped Fate = "skipped"
)

// LeftOut are rows of one source that share a fate. String is a sentence about them.
type LeftOut struct {
	Fate Fate
	// Source is the topic; of rows that an operator made before, that operator.
	Source string
	Count  uint64
	// Partition and Offset are those of the first of them, -1 where it is no record; Reason is why it
	// is left out.
	Partition int32
	Offset    int64
	Reason    string
	text      string
}

func (l LeftOut) String() string { return l.text }

// Told is what is in no answer of a program, in the order in which the first rows came.
type Told []LeftOut

func (t Told) String() string {
	lines := make([]string, len(t))
	for i, l := range t {
		lines[i] = l.text
	}
	return strings.Join(lines, "\n")
}

// Err is for those who take only whole answers: an error that tells what is lost, nil where nothing
// is. What the program has as dead letters or late rows is not lost.
func (t Told) Err() error {
	var lost Told
	for _, l := range t {
		if l.Fate != DeadLetter && l.Fate != Aside {
			lost = append(lost, l)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return kafka.NewError(kafka.ErrBadMsg, lost.String(), false)
}

func parseDroppedRecords(text []byte, e *cabi.Error) (Told, error) {
	if e != nil {
		return nil, errorOf(e)
	}
	var entries []struct {
		Fate   Fate
		Source string
		Count  uint64
		First  struct {
			Partition *int32
			Offset    *int64
			Reason    string
		}
		Text string
	}
	if err := json.Unmarshal(text, &entries); err != nil {
		return nil, kafka.NewError(kafka.ErrBadMsg,
			fmt.Sprintf("what was left out cannot be read: %v", err), false)
	}
	out := make(Told, len(entries))
	for i, e := range entries {
		out[i] = LeftOut{
			Fate: e.Fate, Source: e.Source, Count: e.Count, Partition: -1, Offset: -1,
			Reason: e.First.Reason, text: e.Text,
		}
		if e.First.Partition != nil && e.First.Offset != nil {
			out[i].Partition, out[i].Offset = *e.First.Partition, *e.First.Offset
		}
	}
	return out, nil
}

// Told is what is in no answer of this process since the program began, and why: rows that could
// not be read, came late or were skipped. The first of each kind is logged, too. It can be asked
// after Stop.
func (a *App) Told() (Told, error) { return a.ToldContext(context.Background()) }

// ToldContext is like Told, but returns ctx.Err() when ctx is done.
func (a *App) ToldContext(ctx context.Context) (Told, error) {
	if err := a.callbacks.checkNotInCallback("application"); err != nil {
		return nil, err
	}
	if end := a.final.Load(); end != nil {
		return end.dropped, nil
	}
	dropped, err := callContext(ctx, func(timeoutMs int) (Told, error) {
		return parseDroppedRecords(cabi.StreamsDroppedRecords(a.handle.Load(), timeoutMs))
	})
	if end := a.final.Load(); end != nil {
		return end.dropped, nil
	}
	return dropped, err
}

// Told is what is in no answer so far, and why.
func (d *TestDriver) Told() (Told, error) {
	h, err := d.open()
	if err != nil {
		return nil, err
	}
	return parseDroppedRecords(cabi.DriverDroppedRecords(h))
}
