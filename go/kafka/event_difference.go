//go:build cgo

package kafka

import (
	"fmt"
	"reflect"
)

// differenceDepthMax ends the comparison of cyclic values. encoding/json has the same limit.
const differenceDepthMax = 10_000

// difference finds where two values of one type differ. Unlike reflect.DeepEqual, it takes an empty
// slice or map for nil, and asks types such as time.Time and big.Int whether they are equal.
func difference(a, b reflect.Value, depth int) (path string, differs bool) {
	if a.Type() != b.Type() || depth > differenceDepthMax {
		return "", true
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
