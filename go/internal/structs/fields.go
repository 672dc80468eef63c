// Package structs maps the fields of Go structs to columns.
//
// encoding/json does the encoding and decoding. This package rewrites the JSON in between: the
// names of members, and timestamps in milliseconds.
package structs

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// Field is a struct field that encoding/json reads and writes.
type Field struct {
	// Name is its name for encoding/json.
	Name string
	// Column is the name in its json tag, or else its own name in snake case.
	Column string
	Type   reflect.Type
	// Optional means that its tag has omitempty or omitzero.
	Optional bool
	// OmitsZero means that encoding/json omits its zero value, which is a value and not null.
	OmitsZero bool
	// Quoted means that its tag has the option string.
	Quoted bool
}

var fieldCache sync.Map

// Fields lists the fields of a struct type, including those of embedded structs.
func Fields(t reflect.Type) []Field {
	fields, ok := fieldCache.Load(t)
	if !ok {
		fields, _ = fieldCache.LoadOrStore(t, collect(t, nil))
	}
	return fields.([]Field)
}

func collect(t reflect.Type, enclosing []reflect.Type) (fields []Field) {
	if slices.Contains(enclosing, t) {
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		tag := strings.Split(f.Tag.Get("json"), ",")
		isEmbedded := f.Anonymous && Deref(f.Type).Kind() == reflect.Struct
		switch {
		case f.Tag.Get("json") == "-", !f.IsExported() && !isEmbedded:
		case isEmbedded && tag[0] == "":
			for _, promoted := range collect(Deref(f.Type), append(enclosing, t)) {
				if !slices.ContainsFunc(fields, promoted.hasSameName) {
					fields = append(fields, promoted)
				}
			}
		default:
			has := func(option string) bool { return slices.Contains(tag[1:], option) }
			own := Field{
				Name: cmp.Or(tag[0], f.Name), Column: cmp.Or(tag[0], snakeCase(f.Name)),
				Type: f.Type, Optional: has("omitempty") || has("omitzero"), Quoted: has("string"),
			}
			own.OmitsZero = own.Optional && isScalar(f.Type) ||
				has("omitzero") && isPlainAggregate(f.Type)
			fields = append(slices.DeleteFunc(fields, own.hasSameName), own)
		}
	}
	return fields
}

func (f Field) hasSameName(other Field) bool { return f.Name == other.Name }

func isScalar(t reflect.Type) bool {
	zero := reflect.Zero(t)
	return t.Kind() == reflect.Bool || t.Kind() == reflect.String ||
		zero.CanInt() || zero.CanUint() || zero.CanFloat()
}

// isPlainAggregate excludes types such as time.Time, whose zero value usually stands for null.
func isPlainAggregate(t reflect.Type) bool {
	return (t.Kind() == reflect.Struct || t.Kind() == reflect.Array) && !encodesItself(t)
}

// snakeCase keeps initialisms together: HTTPStatus is http_status, and UserIDs is user_ids.
func snakeCase(name string) string {
	runes := []rune(name)
	isLower := func(i int) bool { return i < len(runes) && unicode.IsLower(runes[i]) }
	var out strings.Builder
	for i, r := range runes {
		if i > 0 && unicode.IsUpper(r) && runes[i-1] != '_' {
			startsWord := isLower(i+1) && (runes[i+1] != 's' || isLower(i+2))
			if startsWord || !unicode.IsUpper(runes[i-1]) {
				out.WriteByte('_')
			}
		}
		out.WriteRune(unicode.ToLower(r))
	}
	return out.String()
}

// Deref returns the type behind any pointers.
func Deref(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// Implements reports whether a pointer to t implements I.
func Implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func encodesItself(t reflect.Type) bool {
	return Implements[json.Marshaler](t) || Implements[encoding.TextMarshaler](t)
}

func decodesItself(t reflect.Type) bool {
	return Implements[json.Unmarshaler](t) || Implements[encoding.TextUnmarshaler](t)
}
