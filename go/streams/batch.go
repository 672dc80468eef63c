//go:build cgo

package streams

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/internal/spelling"
)

// Batch holds rows in columnar form. It is the input and output of user-defined functions, and the
// result of table queries.
//
// Each column is a slice with zero values for nulls; Valid identifies them. The slices are not
// shared with the engine. Slices that a function adds are read when it returns.
//
// Getters panic on a missing column or a wrong type; use Type to check first. Inside MapBatch,
// Foreach or Process, the panic is recovered and returned by App.Wait or the TestDriver call. Row,
// Rows and RowsAs take no column names.
type Batch struct {
	columns []*cabi.Column
	rows    int
	// json marks the table's JSON columns.
	json map[string]bool
	// nested has the columns from AddNested.
	nested []nestedColumn
	// err is the first error from adding a column.
	err error
}

// NewBatch returns an empty batch.
func NewBatch() *Batch { return &Batch{rows: -1} }

// Len returns the number of rows.
func (b *Batch) Len() int { return max(b.rows, 0) }

// Names returns the columns' names in their order.
func (b *Batch) Names() []string {
	out := make([]string, len(b.columns))
	for i, c := range b.columns {
		out[i] = c.Name
	}
	return out
}

func (b *Batch) find(name string) *cabi.Column {
	for _, c := range b.columns {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// Type returns a column's type; empty when there is no such column.
func (b *Batch) Type(name string) Type {
	if c := b.find(name); c != nil {
		return Type(c.Type)
	}
	return ""
}

func (b *Batch) column(name string, want ...Type) *cabi.Column {
	c := b.find(name)
	if c == nil {
		panic(fmt.Sprintf("there is no column %q among %s%s",
			name, strings.Join(b.Names(), ", "), didYouMean(name, b.Names())))
	}
	if !slices.Contains(want, Type(c.Type)) {
		panic(fmt.Sprintf("the column %q is of type %s, not %s", name, c.Type, want[0]))
	}
	return c
}

// Int64s returns the values of an Int or a Timestamp column (milliseconds since the Unix epoch).
func (b *Batch) Int64s(name string) []int64 { return b.column(name, Int, Timestamp).Ints }

// Floats returns the values of a Float column.
func (b *Batch) Floats(name string) []float64 { return b.column(name, Float).Floats }

// Bools returns the values of a Bool column.
func (b *Batch) Bools(name string) []bool { return b.column(name, Bool).Bools }

// Strings returns the values of a String or JSON column.
func (b *Batch) Strings(name string) []string { return b.column(name, String).Strings }

// Bytes returns the values of a Bytes column.
func (b *Batch) Bytes(name string) [][]byte { return b.column(name, Bytes).Bytes }

// Decimals returns the values of a Decimal column as text, with all their digits.
func (b *Batch) Decimals(name string) []string {
	if c := b.find(name); c != nil && cabi.IsDecimal(c.Type) {
		return c.Strings
	}
	return b.column(name, Decimal(38, 10)).Strings
}

// Valid returns false for each null row of a column. It returns nil if there are no nulls.
func (b *Batch) Valid(name string) []bool {
	c := b.find(name)
	if c == nil {
		b.column(name)
	}
	return c.Valid
}

// Value returns one value: nil, bool, int64, float64, json.Number (a decimal), string, []byte,
// time.Time, []any, or map[string]any (a struct, or a map with its keys as text).
func (b *Batch) Value(name string, row int) any {
	c := b.find(name)
	if c == nil {
		b.column(name)
	}
	return value(c, row)
}

func value(c *cabi.Column, row int) any {
	if c.Valid != nil && !c.Valid[row] {
		return nil
	}
	if cabi.IsDecimal(c.Type) {
		return json.Number(c.Strings[row])
	}
	switch Type(c.Type) {
	case Bool:
		return c.Bools[row]
	case Int:
		return c.Ints[row]
	case Timestamp:
		return time.UnixMilli(c.Ints[row]).UTC()
	case Float:
		return c.Floats[row]
	case String, JSON:
		return c.Strings[row]
	case Bytes:
		return c.Bytes[row]
	}
	if c.Members != nil || strings.HasPrefix(c.Type, "map<") {
		return objectAt(c, row)
	}
	out := []any{}
	for i := c.Offsets[row]; i < c.Offsets[row+1]; i++ {
		out = append(out, value(c.Items, int(i)))
	}
	return out
}

// Row returns one row by column name; for tests and small tables.
func (b *Batch) Row(i int) map[string]any {
	out := make(map[string]any, len(b.columns))
	for _, c := range b.columns {
		out[c.Name] = value(c, i)
	}
	return out
}

// Rows returns all rows.
func (b *Batch) Rows() []map[string]any {
	out := make([]map[string]any, b.Len())
	for i := range out {
		out[i] = b.Row(i)
	}
	return out
}

// Keep adds the named columns of another batch unchanged.
func (b *Batch) Keep(from *Batch, names ...string) *Batch {
	for _, name := range names {
		c := from.find(name)
		if c == nil {
			from.column(name)
		}
		b.add(c)
	}
	return b
}

// AddInt64s adds an Int column. valid is false for null rows, and may be nil if there are none.
func (b *Batch) AddInt64s(name string, values []int64, valid []bool) *Batch {
	return b.add(&cabi.Column{Name: name, Type: string(Int), Ints: values, Valid: valid})
}

// AddTimestamps adds a Timestamp column, of milliseconds since the Unix epoch.
func (b *Batch) AddTimestamps(name string, values []int64, valid []bool) *Batch {
	return b.add(&cabi.Column{Name: name, Type: string(Timestamp), Ints: values, Valid: valid})
}

// AddFloats adds a Float column.
func (b *Batch) AddFloats(name string, values []float64, valid []bool) *Batch {
	return b.add(&cabi.Column{Name: name, Type: string(Float), Floats: values, Valid: valid})
}

// AddDecimals adds a Decimal column from strings such as "12.50". An invalid number, or one with
// too many digits, fails the function that returns the batch.
func (b *Batch) AddDecimals(name string, of Type, values []string, valid []bool) *Batch {
	if err := cabi.CheckDecimals(string(of), values, valid); err != nil && b.err == nil {
		b.err = fmt.Errorf("the column %q: %w", name, err)
	}
	return b.add(&cabi.Column{Name: name, Type: string(of), Strings: values, Valid: valid})
}

// AddBools adds a Bool column.
func (b *Batch) AddBools(name string, values, valid []bool) *Batch {
	return b.add(&cabi.Column{Name: name, Type: string(Bool), Bools: values, Valid: valid})
}

// AddStrings adds a String column.
func (b *Batch) AddStrings(name string, values []string, valid []bool) *Batch {
	return b.add(&cabi.Column{Name: name, Type: string(String), Strings: values, Valid: valid})
}

// AddBytes adds a Bytes column.
func (b *Batch) AddBytes(name string, values [][]byte, valid []bool) *Batch {
	return b.add(&cabi.Column{Name: name, Type: string(Bytes), Bytes: values, Valid: valid})
}

// AddStringLists adds a column of lists of strings.
func (b *Batch) AddStringLists(name string, values [][]string, valid []bool) *Batch {
	items, offsets := flat(values)
	return b.addLists(name, &cabi.Column{Type: string(String), Strings: items}, offsets, valid)
}

// AddInt64Lists adds a column of lists of integers.
func (b *Batch) AddInt64Lists(name string, values [][]int64, valid []bool) *Batch {
	items, offsets := flat(values)
	return b.addLists(name, &cabi.Column{Type: string(Int), Ints: items}, offsets, valid)
}

// AddFloatLists adds a column of lists of floats.
func (b *Batch) AddFloatLists(name string, values [][]float64, valid []bool) *Batch {
	items, offsets := flat(values)
	return b.addLists(name, &cabi.Column{Type: string(Float), Floats: items}, offsets, valid)
}

func flat[T any](values [][]T) (items []T, offsets []int32) {
	offsets = make([]int32, 1, len(values)+1)
	for _, list := range values {
		items = append(items, list...)
		offsets = append(offsets, int32(len(items)))
	}
	return items, offsets
}

func (b *Batch) addLists(name string, items *cabi.Column, offsets []int32, valid []bool) *Batch {
	items.Name = "item"
	return b.add(&cabi.Column{
		Name: name, Type: string(List(Type(items.Type))),
		Items: items, Offsets: offsets, Valid: valid,
	})
}

func (b *Batch) add(c *cabi.Column) *Batch {
	n := c.Len()
	fail := func(format string, args ...any) {
		if b.err == nil {
			b.err = fmt.Errorf(format, args...)
		}
	}
	switch {
	case b.rows >= 0 && n != b.rows:
		fail("the column %q has %d rows, but earlier columns have %d", c.Name, n, b.rows)
	case c.Valid != nil && len(c.Valid) != n:
		fail("the column %q has %d rows, but %d validity flags", c.Name, n, len(c.Valid))
	case b.find(c.Name) != nil:
		fail("there are two columns %q", c.Name)
	}
	b.rows = n
	b.columns = append(b.columns, c)
	return b
}

// sizeMax is the limit of Arrow's 32-bit offsets on the bytes or list items in a column.
const sizeMax = 1<<31 - 1

func sizeOf(c *cabi.Column) int {
	size := 0
	for _, s := range c.Strings {
		size += len(s)
	}
	for _, s := range c.Bytes {
		size += len(s)
	}
	if c.Items != nil {
		size = max(sizeOf(c.Items), c.Items.Len())
	}
	for _, member := range c.Members {
		size = max(size, sizeOf(member))
	}
	return size
}

// validate checks that the batch can be passed to the engine.
func (b *Batch) validate(declared ColumnSet) error {
	if b.err != nil {
		return b.err
	}
	if declared != nil && b.nested != nil {
		b.useDeclaredNames(declared.fields())
	}
	for _, c := range b.columns {
		if n := sizeOf(c); n > sizeMax {
			return fmt.Errorf("the column %q has %d bytes or items, which exceeds Arrow's 32-bit limit", c.Name, n)
		}
	}
	if b.rows < 0 {
		b.rows = 0
	}
	return nil
}

// didYouMean suggests a name that differs in at most a third of its letters.
func didYouMean(name string, among []string) string {
	best, bestAt := "", (len(name)+2)/3+1
	for _, known := range among {
		if d := spelling.Distance(strings.ToLower(known), strings.ToLower(name)); d < bestAt {
			best, bestAt = known, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", best)
}
