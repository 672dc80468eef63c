//go:build cgo

package streams

import (
	"encoding"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/structs"
	"github.com/wellhead-io/wellhead/go/kafka"
)

const unsetAdvice = "name the column in a json tag, use a pointer for null, or add omitzero " +
	"to the tag of an optional field"

// FieldsOf declares the columns of a struct, as Marshal writes them. A type without a column type
// of its own, such as a map or an interface, is JSON. It panics if T is not a struct.
//
// A field that a record omits is null, not zero. FieldsOf logs a warning if omitempty or omitzero
// would turn a value such as 0, false or "" into null.
func FieldsOf[T any]() Fields { return fieldsOf(structs.Deref(reflect.TypeFor[T]()), nil) }

func fieldsOf(t reflect.Type, enclosing []reflect.Type) (columns Fields) {
	warnOmittedZeros(t)
	for _, f := range structs.Fields(t) {
		column := Field{f.Column, String}
		if !f.Quoted {
			column.Type = typeOf(f.Type, append(enclosing, t))
		}
		columns = append(columns, column)
	}
	return columns
}

// omittedZeroWarnings has an entry for each struct type that was warned about.
var omittedZeroWarnings sync.Map

func warnOmittedZeros(t reflect.Type) {
	var columns []string
	for _, f := range structs.Fields(t) {
		if f.OmitsZero {
			columns = append(columns, f.Column)
		}
	}
	if len(columns) == 0 {
		return
	}
	if _, warned := omittedZeroWarnings.LoadOrStore(t, nil); !warned {
		slog.Warn(fmt.Sprintf("wellhead: %v omits the zero values of %s, so streams read them as "+
			"null: remove omitempty or omitzero from the json tag, or make the field a pointer "+
			"and replace null with coalesce()", t, strings.Join(columns, ", ")))
	}
}

func typeOf(t reflect.Type, enclosing []reflect.Type) Type {
	t = structs.Deref(t)
	switch kind, zero := t.Kind(), reflect.Zero(t); {
	case t == reflect.TypeFor[time.Time]():
		return Timestamp
	case t == reflect.TypeFor[json.Number]():
		return "decimal"
	case structs.Implements[json.Marshaler](t), slices.Contains(enclosing, t):
		return JSON
	case structs.Implements[encoding.TextMarshaler](t), kind == reflect.String:
		return String
	case kind == reflect.Bool:
		return Bool
	case zero.CanInt(), zero.CanUint():
		return Int
	case zero.CanFloat():
		return Float
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return Bytes
	case kind == reflect.Slice, kind == reflect.Array:
		return List(typeOf(t.Elem(), append(enclosing, t)))
	case kind == reflect.Struct:
		return Struct(fieldsOf(t, enclosing))
	}
	return JSON
}

// Marshal encodes a struct as the value of a JSON record. It is like json.Marshal, but a field
// without a name in its json tag is written in snake case: LastAt as last_at.
func Marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	column := func(f structs.Field) string { return f.Column }
	return structs.Rename(text, reflect.TypeOf(v), column), nil
}

// Unmarshal decodes the value of a JSON record, or a row of a kafka.SQLResult. It is like
// json.Unmarshal, but names match regardless of underscores, and time.Time also reads the
// milliseconds that sinks write.
//
// It fails if a field has no column or cannot hold a null, unless the field's json tag has
// omitzero or omitempty.
func Unmarshal(data []byte, v any) error {
	unset, err := structs.Unmarshal(data, v)
	if err == nil && len(unset) > 0 {
		err = fmt.Errorf("%s: %s", strings.Join(unset, ", "), unsetAdvice)
	}
	if err != nil {
		text := fmt.Sprintf("the record does not fit %T: %v", v, err)
		return kafka.NewError(kafka.ErrInvalidArg, text, false).Because(err)
	}
	return nil
}

// unsetWarnings has an entry for each field of the program that was warned about.
var unsetWarnings sync.Map

func warnUnset(t reflect.Type, unset, columns []string) {
	for _, problem := range unset {
		if _, warned := unsetWarnings.LoadOrStore([2]any{t, problem}, nil); !warned {
			slog.Warn("wellhead: the field "+problem+", so it is left zero: "+unsetAdvice,
				"columns", columns)
		}
	}
}
