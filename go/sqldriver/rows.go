//go:build cgo

package sqldriver

import (
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"
)

// response is that of the C ABI's operation "execute".
type response struct {
	Message  string
	Warnings []string
	RowCount int64 `json:"row_count"`
	Columns  []column
	Rows     []json.RawMessage
}

type column struct{ Name, Type string }

type rows struct {
	columns   []column
	remaining []json.RawMessage
}

// rowsOf gives a statement without rows, such as EXPLAIN, one row with its message.
func rowsOf(executed *response) (*rows, error) {
	if len(executed.Columns) > 0 {
		return &rows{executed.Columns, executed.Rows}, nil
	}
	row, err := json.Marshal(map[string]string{"message": executed.Message})
	return &rows{[]column{{"message", "string"}}, []json.RawMessage{row}}, err
}

func (r *rows) Close() error { return nil }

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
	return strings.ToUpper(strings.TrimSuffix(name, "[us]"))
}

func (r *rows) Next(values []driver.Value) error {
	if len(r.remaining) == 0 {
		return io.EOF
	}
	var row map[string]json.RawMessage
	if err := json.Unmarshal(r.remaining[0], &row); err != nil {
		return err
	}
	r.remaining = r.remaining[1:]

	for i, c := range r.columns {
		value, err := decodeValue(c.Type, row[c.Name])
		if err != nil {
			return fmt.Errorf("cannot read the column %s of type %s: %w", c.Name, c.Type, err)
		}
		values[i] = value
	}
	return nil
}

func decodeValue(sqlType string, raw json.RawMessage) (driver.Value, error) {
	if raw == nil || string(raw) == "null" {
		return nil, nil
	}
	switch {
	case sqlType == "bool":
		return decode[bool](raw)
	case sqlType == "int":
		return decode[int64](raw)
	case sqlType == "bytes":
		return decode[[]byte](raw)
	case sqlType == "timestamp", sqlType == "date":
		ms, err := decode[int64](raw)
		return time.UnixMilli(ms).UTC(), err
	case raw[0] == '[', raw[0] == '{':
		return []byte(raw), nil
	case raw[0] != '"':
		return decodeDuration(raw)
	}

	text, err := decode[string](raw)
	switch {
	case err != nil:
		return nil, err
	case sqlType == "timestamp[us]", sqlType == "timestamptz[us]":
		return time.Parse("2006-01-02T15:04:05.999999", strings.TrimSuffix(text, "Z"))
	case sqlType == "float":
		return strconv.ParseFloat(text, 64)
	case sqlType == "json":
		return []byte(text), nil
	}
	return text, nil
}

// decodeDuration converts milliseconds to the nanoseconds that scan into a time.Duration.
func decodeDuration(raw json.RawMessage) (int64, error) {
	ms, err := decode[float64](raw)
	whole, fraction := math.Modf(ms)
	if math.Abs(whole) >= math.MaxInt64/1e6 {
		return 0, fmt.Errorf("%s ms exceed a time.Duration: cast the interval to a string", raw)
	}
	return int64(whole)*1e6 + int64(math.Round(fraction*1e6)), err
}

func decode[T any](raw json.RawMessage) (T, error) {
	var value T
	err := json.Unmarshal(raw, &value)
	return value, err
}
