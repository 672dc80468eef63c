//go:build cgo

package streams

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/internal/structs"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// MarshalJSON encodes the rows as an array of objects, with fields in column order. Timestamps are
// RFC 3339, bytes are base64, JSON columns are embedded, and NaN and infinities are null.
func (b *Batch) MarshalJSON() ([]byte, error) {
	var out bytes.Buffer
	out.WriteByte('[')
	for i := range b.Len() {
		if i > 0 {
			out.WriteByte(',')
		}
		for k, c := range b.columns {
			name, err := json.Marshal(c.Name)
			if err != nil {
				return nil, err
			}
			text, err := json.Marshal(jsonValue(c, i, b.json[c.Name]))
			if err != nil {
				return nil, fmt.Errorf("the column %q in row %d: %w", c.Name, i, err)
			}
			out.WriteString(map[bool]string{true: "{", false: ","}[k == 0])
			out.Write(name)
			out.WriteByte(':')
			out.Write(text)
		}
		if len(b.columns) == 0 {
			out.WriteByte('{')
		}
		out.WriteByte('}')
	}
	out.WriteByte(']')
	return out.Bytes(), nil
}

// jsonValue converts a value for encoding/json.
func jsonValue(c *cabi.Column, row int, isJSON bool) any {
	if c.Valid != nil && !c.Valid[row] {
		return nil
	}
	switch {
	case isJSON && c.Items == nil:
		return json.RawMessage(c.Strings[row])
	case Type(c.Type) == Float && (math.IsNaN(c.Floats[row]) || math.IsInf(c.Floats[row], 0)):
		return nil
	case c.Items != nil:
		out := []any{}
		for i := c.Offsets[row]; i < c.Offsets[row+1]; i++ {
			out = append(out, jsonValue(c.Items, int(i), isJSON))
		}
		return out
	}
	return value(c, row)
}

// How many rows String shows.
const shownRows = 20

// String formats the first 20 rows as a table.
func (b *Batch) String() string {
	if b == nil {
		return "<nil>"
	}
	var out strings.Builder
	table := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, strings.Join(b.Names(), "\t"))
	for i := range min(b.Len(), shownRows) {
		cells := make([]string, len(b.columns))
		for k, c := range b.columns {
			switch v := value(c, i).(type) {
			case nil:
				cells[k] = "null"
			case time.Time:
				cells[k] = v.Format("2006-01-02T15:04:05.999Z07:00")
			default:
				cells[k] = fmt.Sprint(v)
			}
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	if err := table.Flush(); err != nil {
		return err.Error()
	}
	if more := b.Len() - shownRows; more > 0 {
		fmt.Fprintf(&out, "... and %d more\n", more)
	}
	return strings.TrimSuffix(out.String(), "\n")
}

// RowsAs decodes rows into structs, matching columns to fields as Unmarshal does. Timestamps
// decode into time.Time, and JSON columns into json.RawMessage or any matching type. Columns
// without a field are ignored; a type mismatch is an error. So is a field that has no column or
// cannot hold a null, unless its json tag has omitzero or omitempty.
func RowsAs[T any](b *Batch) ([]T, error) {
	text, err := json.Marshal(b)
	if err != nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg, err.Error(), false).Because(err)
	}
	var out []T
	if err := structs.Unmarshal(text, &out); err != nil {
		text := fmt.Sprintf("the rows (%s) do not fit %T: %v",
			strings.Join(b.Names(), ", "), *new(T), err)
		return nil, kafka.NewError(kafka.ErrInvalidArg, text, false).Because(err)
	}
	return out, nil
}

// Source serves interactive queries: an *App or a *TestDriver.
type Source interface{ finder(context.Context) finder }

// GetAs is like Get, but decodes the row as RowsAs does. It returns nil if the key is absent.
func GetAs[T any](from Source, t Queryable, key ...any) (*T, error) {
	return GetAsContext[T](context.Background(), from, t, key...)
}

// GetAsContext is like GetAs, but returns ctx.Err() when ctx is done.
func GetAsContext[T any](ctx context.Context, from Source, t Queryable, key ...any) (*T, error) {
	b, err := from.finder(ctx).one(t, key)
	if err != nil || b.Len() == 0 {
		return nil, err
	}
	rows, err := RowsAs[T](b)
	if err != nil {
		return nil, err
	}
	return &rows[0], nil
}
