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

// DropReason says why records are missing from a result.
type DropReason string

const (
	// Unreadable records could not be decoded.
	Unreadable DropReason = "unreadable"
	// DeadLetter records could not be decoded, and were sent to the DeadLetters stream.
	DeadLetter DropReason = "dead_letter"
	// Late records arrived after their window closed.
	Late DropReason = "late"
	// PartlyLate records arrived after some of their overlapping windows closed.
	PartlyLate DropReason = "partly_late"
	// LateOutput records were late, and were sent to the Late stream.
	LateOutput DropReason = "aside"
	// Skipped records lack a required key or value.
	Skipped DropReason = "skipped"
)

// DropSummary counts the records of one source that were dropped for the same reason.
type DropSummary struct {
	Reason DropReason
	// Source is the topic, or the operator that produced the rows.
	Source string
	Count  uint64
	// Partition and Offset locate the first dropped record. They are -1 if it is not from a topic.
	Partition int32
	Offset    int64
	// Detail explains why the first record was dropped.
	Detail string
	text   string
}

// String returns a one-sentence summary.
func (s DropSummary) String() string { return s.text }

// DroppedRecords reports the records missing from an application's results, in order of first
// occurrence.
type DroppedRecords []DropSummary

// String returns one line per summary.
func (d DroppedRecords) String() string {
	lines := make([]string, len(d))
	for i, s := range d {
		lines[i] = s.text
	}
	return strings.Join(lines, "\n")
}

// Err returns an error if any records were lost. Records sent to the DeadLetters or Late streams
// are not lost.
func (d DroppedRecords) Err() error {
	var lost DroppedRecords
	for _, s := range d {
		if s.Reason != DeadLetter && s.Reason != LateOutput {
			lost = append(lost, s)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return kafka.NewError(kafka.ErrBadMsg, lost.String(), false)
}

func parseDroppedRecords(text []byte, e *cabi.Error) (DroppedRecords, error) {
	if e != nil {
		return nil, errorOf(e)
	}
	var entries []struct {
		Reason DropReason `json:"fate"`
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
			fmt.Sprintf("cannot decode the dropped-record report: %v", err), false)
	}
	out := make(DroppedRecords, len(entries))
	for i, e := range entries {
		out[i] = DropSummary{
			Reason: e.Reason, Source: e.Source, Count: e.Count, Partition: -1, Offset: -1,
			Detail: e.First.Reason, text: e.Text,
		}
		if e.First.Partition != nil && e.First.Offset != nil {
			out[i].Partition, out[i].Offset = *e.First.Partition, *e.First.Offset
		}
	}
	return out, nil
}

// DroppedRecords reports the unreadable, late and skipped records of this process since the
// application started. The first of each kind is also logged. It can be called after Stop.
func (a *App) DroppedRecords() (DroppedRecords, error) {
	return a.DroppedRecordsContext(context.Background())
}

// DroppedRecordsContext is like DroppedRecords, but returns ctx.Err() when ctx is done.
func (a *App) DroppedRecordsContext(ctx context.Context) (DroppedRecords, error) {
	if err := a.callbacks.checkNotInCallback("application"); err != nil {
		return nil, err
	}
	if end := a.final.Load(); end != nil {
		return end.dropped, nil
	}
	dropped, err := callContext(ctx, func(timeoutMs int) (DroppedRecords, error) {
		return parseDroppedRecords(cabi.StreamsDroppedRecords(a.handle.Load(), timeoutMs))
	})
	if end := a.final.Load(); end != nil {
		return end.dropped, nil
	}
	return dropped, err
}

// DroppedRecords reports the records dropped so far.
func (d *TestDriver) DroppedRecords() (DroppedRecords, error) {
	h, err := d.open()
	if err != nil {
		return nil, err
	}
	return parseDroppedRecords(cabi.DriverDroppedRecords(h))
}
