//go:build cgo

package kafka

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"

	"github.com/wellhead-io/wellhead/go/internal/structs"
)

// differenceDepthMax ends the comparison of cyclic values. encoding/json has the same limit.
const differenceDepthMax = 10_000

// difference finds where b, which was decoded from the JSON of a, lacks information of a. Unlike
// reflect.DeepEqual, it takes an empty slice or map for nil, asks types such as time.Time and
// big.Int whether they are equal, and compares raw JSON and the content of an any by their meaning.
func difference(a, b reflect.Value, depth int) (path string, differs bool) {
	if a.Type() != b.Type() || depth > differenceDepthMax {
		return "", true
	}
	if a.Kind() == reflect.Interface && !a.IsNil() &&
		(b.IsNil() || a.Elem().Type() != b.Elem().Type()) {
		return differenceInAny(a, b, depth)
	}
	if isRawJSON(a.Type()) && sameJSON(a.Bytes(), b.Bytes()) {
		return "", false
	}
	if kind := a.Kind(); kind == reflect.Pointer || kind == reflect.Interface {
		if a.IsNil() || b.IsNil() {
			return "", a.IsNil() != b.IsNil()
		}
		return difference(a.Elem(), b.Elem(), depth+1)
	}
	// An event's own Equal may compare only its identity.
	if equal, known := compareByMethod(a, b); known && !hasExportedFields(a.Type()) {
		return "", !equal
	}
	switch a.Kind() {
	case reflect.Struct:
		for i := range a.NumField() {
			if path, differs := difference(a.Field(i), b.Field(i), depth+1); differs {
				return "." + a.Type().Field(i).Name + path, true
			}
		}
	case reflect.Slice, reflect.Array:
		if a.Len() != b.Len() {
			return "", true
		}
		for i := range a.Len() {
			if path, differs := difference(a.Index(i), b.Index(i), depth+1); differs {
				return fmt.Sprintf("[%d]%s", i, path), true
			}
		}
	case reflect.Map:
		if a.Len() != b.Len() {
			return "", true
		}
		for entries := a.MapRange(); entries.Next(); {
			other := b.MapIndex(entries.Key())
			if !other.IsValid() {
				return "", true
			}
			if path, differs := difference(entries.Value(), other, depth+1); differs {
				return fmt.Sprintf("[%v]%s", entries.Key(), path), true
			}
		}
	case reflect.Func:
		return "", a.IsNil() != b.IsNil()
	default:
		return "", !a.Equal(b)
	}
	return "", false
}

// differenceInAny compares the content of an interface with the float64, map or slice that stands
// for it. Its own type must get everything back from its JSON, and b must have that JSON.
func differenceInAny(a, b reflect.Value, depth int) (path string, differs bool) {
	if !a.CanInterface() {
		return "", true
	}
	given, err := json.Marshal(a.Interface())
	own := reflect.New(a.Elem().Type())
	if err != nil || json.Unmarshal(given, own.Interface()) != nil {
		return "", true
	}
	if path, differs := difference(a.Elem(), own.Elem(), depth+1); differs {
		return path, true
	}
	read, err := json.Marshal(b.Interface())
	return "", err != nil || !sameJSON(given, read)
}

// isRawJSON is true for json.RawMessage and types like it.
func isRawJSON(kind reflect.Type) bool {
	return kind.Kind() == reflect.Slice && kind.Elem().Kind() == reflect.Uint8 &&
		structs.Implements[json.Marshaler](kind)
}

// sameJSON ignores white space, escapes, the order of members and the notation of numbers. An empty
// text is null, as json.RawMessage writes it.
func sameJSON(a, b []byte) bool {
	var values [2]any
	for i, text := range [][]byte{a, b} {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		if len(text) > 0 && (!json.Valid(text) || decoder.Decode(&values[i]) != nil) {
			return false
		}
	}
	return sameValue(values[0], values[1])
}

func sameValue(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameValue)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameValue)
	case json.Number:
		b, ok := b.(json.Number)
		if !ok || a == b {
			return ok
		}
		x, isX := new(big.Rat).SetString(a.String())
		y, isY := new(big.Rat).SetString(b.String())
		return isX && isY && x.Cmp(y) == 0
	}
	return a == b
}

// compareByMethod uses Equal(T) bool or Cmp(T) int, of the type or of a pointer to it.
func compareByMethod(a, b reflect.Value) (equal, known bool) {
	if !a.CanInterface() || reflect.PointerTo(a.Type()).NumMethod() == 0 {
		return false, false
	}
	receiver, pointer := reflect.New(a.Type()), reflect.New(a.Type())
	receiver.Elem().Set(a)
	pointer.Elem().Set(b)
	for name, same := range map[string]any{"Equal": true, "Cmp": 0} {
		method := receiver.MethodByName(name)
		for _, argument := range []reflect.Value{b, pointer} {
			in, out := []reflect.Type{argument.Type()}, []reflect.Type{reflect.TypeOf(same)}
			if method.IsValid() && method.Type() == reflect.FuncOf(in, out, false) {
				return method.Call([]reflect.Value{argument})[0].Interface() == same, true
			}
		}
	}
	return false, false
}

func hasExportedFields(kind reflect.Type) bool {
	for i := 0; kind.Kind() == reflect.Struct && i < kind.NumField(); i++ {
		if kind.Field(i).IsExported() {
			return true
		}
	}
	return false
}
