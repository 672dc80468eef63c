//go:build cgo

package sqldriver

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// summary is that of wh_result_summary.
type summary struct {
	Message  string
	Warnings []string
	RowCount *int64 `json:"row_count"`
	Columns  []column
}

type column struct{ Name, Type string }

// rows reads a result one batch at a time.
type rows struct {
	ctx     context.Context
	conn    *conn
	handle  uint64
	summary summary
	columns []column
	batch   []*cabi.Column
	next    int
}

// summarize also logs the warnings, once.
func (r *rows) summarize() error {
	if r.summary.RowCount != nil {
		return nil
	}
	text, e := cabi.ResultSummary(r.handle)
	if e != nil {
		return errorOf(e)
	}
	logged := len(r.summary.Warnings)
	if err := json.Unmarshal(text, &r.summary); err != nil {
		return fmt.Errorf("cannot decode the statement's result: %w", err)
	}

	r.columns = r.summary.Columns
	for _, warning := range r.summary.Warnings[logged:] {
		slog.WarnContext(r.ctx, warning, "driver", "wellhead")
	}
	return nil
}

// showMessage gives a statement that neither has rows nor counts them, such as EXPLAIN, one row
// with its message.
func (r *rows) showMessage() {
	if len(r.columns) == 0 && r.summary.RowCount == nil {
		r.columns = []column{{"message", "string"}}
		r.batch = []*cabi.Column{{Type: "string", Strings: []string{r.summary.Message}}}
	}
}

func (r *rows) Close() error {
	cabi.ResultClose(r.handle)
	return nil
}

func (r *rows) Columns() []string {
	names := make([]string, len(r.columns))
	for i, c := range r.columns {
		names[i] = c.Name
	}
	return names
}

func (r *rows) ColumnTypeDatabaseTypeName(index int) string {
	name, _, _ := strings.Cut(r.columns[index].Type, "(")
	name, _, _ = strings.Cut(name, "<")
	if name == "pg_numeric" {
		return "DECIMAL"
	}
	return strings.ToUpper(strings.TrimPrefix(strings.TrimSuffix(name, "[us]"), "pg_"))
}

// fetch replaces the batch, or returns io.EOF.
func (r *rows) fetch() error {
	next := func() ([]*cabi.Column, *cabi.Error) { return cabi.ResultNext(r.handle) }
	batch, err := call(r.ctx, r.conn, next, nil)
	if err != nil {
		return err
	}
	r.batch, r.next = batch, 0
	if len(batch) > 0 {
		return nil
	}
	if err := r.summarize(); err != nil {
		return err
	}
	return io.EOF
}

func (r *rows) Next(values []driver.Value) error {
	if len(r.batch) == 0 || r.next == r.batch[0].Len() {
		if err := r.fetch(); err != nil {
			return err
		}
	}
	for i, c := range r.columns {
		value, err := valueAt(c.Type, r.batch[i], r.next)
		if err != nil {
			return fmt.Errorf("cannot read the column %s of type %s: %w", c.Name, c.Type, err)
		}
		values[i] = value
	}
	r.next++
	return nil
}

func valueAt(sqlType string, c *cabi.Column, row int) (driver.Value, error) {
	switch {
	case c.Valid != nil && !c.Valid[row]:
		return nil, nil
	case c.Type == "bool":
		return c.Bools[row], nil
	case c.Type == "bytes":
		return c.Bytes[row], nil
	case c.Type == "timestamp":
		return time.UnixMilli(c.Ints[row]).UTC(), nil
	case c.Type == "timestamp[us]":
		return time.UnixMicro(c.Ints[row]).UTC(), nil
	case sqlType == "int":
		return c.Ints[row], nil
	case sqlType == "float":
		return c.Floats[row], nil
	case c.Type == "int":
		return nanoseconds(float64(c.Ints[row]))
	case c.Type == "float":
		return nanoseconds(c.Floats[row])
	case sqlType == "json", strings.Contains(sqlType, "<"):
		return []byte(c.Strings[row]), nil
	}
	return c.Strings[row], nil
}

// nanoseconds converts the milliseconds of a duration to what scans into a time.Duration.
func nanoseconds(ms float64) (int64, error) {
	whole, fraction := math.Modf(ms)
	if math.Abs(whole) >= math.MaxInt64/1e6 {
		return 0, fmt.Errorf("%v ms exceed a time.Duration: cast the interval to a string", ms)
	}
	return int64(whole)*1e6 + int64(math.Round(fraction*1e6)), nil
}
