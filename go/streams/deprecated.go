//go:build cgo

package streams

// Released names that have been replaced.

import "context"

// Fate says why records were dropped.
//
// Deprecated: Use [DropReason], which is the same type.
type Fate string

// Aside marks records that were sent to the Late stream.
//
// Deprecated: Use [LateOutput].
const Aside Fate = "aside"

// LeftOut counts the records of one source that were dropped for the same reason.
//
// Deprecated: Use [DropSummary], in which Fate is Reason and Reason is Detail.
type LeftOut struct {
	Fate      Fate
	Source    string
	Count     uint64
	Partition int32
	Offset    int64
	Reason    string
	text      string
}

// String is like [DropSummary.String].
func (l LeftOut) String() string { return l.text }

// Told reports the records missing from an application's results.
//
// Deprecated: Use [DroppedRecords].
type Told []LeftOut

// String is like [DroppedRecords.String].
func (t Told) String() string { return t.droppedRecords().String() }

// Err is like [DroppedRecords.Err].
func (t Told) Err() error { return t.droppedRecords().Err() }

func (t Told) droppedRecords() DroppedRecords {
	out := make(DroppedRecords, len(t))
	for i, l := range t {
		out[i] = DropSummary{l.Fate, l.Source, l.Count, l.Partition, l.Offset, l.Reason, l.text}
	}
	return out
}

func asTold(dropped DroppedRecords, err error) (Told, error) {
	if dropped == nil {
		return nil, err
	}
	out := make(Told, len(dropped))
	for i, s := range dropped {
		out[i] = LeftOut{s.Reason, s.Source, s.Count, s.Partition, s.Offset, s.Detail, s.text}
	}
	return out, err
}

// Told reports dropped records.
//
// Deprecated: Use [App.DroppedRecords].
func (a *App) Told() (Told, error) { return asTold(a.DroppedRecords()) }

// ToldContext reports dropped records.
//
// Deprecated: Use [App.DroppedRecordsContext].
func (a *App) ToldContext(ctx context.Context) (Told, error) {
	return asTold(a.DroppedRecordsContext(ctx))
}

// Told reports dropped records.
//
// Deprecated: Use [TestDriver.DroppedRecords].
func (d *TestDriver) Told() (Told, error) { return asTold(d.DroppedRecords()) }

// WrittenUnder adds Avro writer schemas.
//
// Deprecated: Use [Format.WithWriterSchemas].
func (f Format) WrittenUnder(schemas map[int]string) Format { return f.WithWriterSchemas(schemas) }
