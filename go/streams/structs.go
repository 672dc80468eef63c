//go:build cgo

package streams

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/structs"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// FieldsOf declares the columns of a struct, as Marshal writes them. A type without a column type
// of its own, such as a map or an interface, is JSON. It panics if T is not a struct.
//
// A source reads a field that omitempty or omitzero has omitted as its zero value, such as 0, false
// or "". An omitted pointer, slice, map or time.Time is null.
func FieldsOf[T any]() Fields { return fieldsOf(structs.Deref(reflect.TypeFor[T]()), nil) }

func fieldsOf(t reflect.Type, enclosing []reflect.Type) (columns Fields) {
	for _, f := range structs.Fields(t) {
		column := Field{f.Column, String}
		if !f.Quoted {
			column.Type = typeOf(f.Type, append(enclosing, t))
		}
		if f.OmitsZero {
			column.Type = withZero(column.Type, f)
		}
		columns = append(columns, column)
	}
	return columns
}

// withZero adds the field's zero value as the default, unless the field's type cannot encode it.
func withZero(t Type, f structs.Field) Type {
	zero, err := Marshal(reflect.New(f.Type).Interface())
	if err == nil && f.Quoted {
		zero, err = json.Marshal(string(zero))
	}
	if err != nil {
		return t
	}
	return withDefaults(t.String(), append(t.defaults(), fieldDefault{JSON: string(zero)}))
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

// Unmarshal decodes the value of a JSON record. It is like json.Unmarshal, but names match
// regardless of underscores, and time.Time also reads the milliseconds that sinks write.
//
// It fails if a field has no column or cannot hold a null, unless the field's json tag has
// omitzero or omitempty.
func Unmarshal(data []byte, v any) error {
	if err := structs.Unmarshal(data, v); err != nil {
		text := fmt.Sprintf("the record does not fit %T: %v", v, err)
		return kafka.NewError(kafka.ErrInvalidArg, text, false).Because(err)
	}
	return nil
}
