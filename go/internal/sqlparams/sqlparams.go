// Package sqlparams converts query parameters to the JSON of the C ABI.
package sqlparams

import (
	"cmp"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"
	"uuid"
)

type typed = map[string]any

// encoder cuts times and durations to milliseconds, unless isDriver is set.
type encoder struct{ isDriver bool }

// Encode takes positional values, or one map[string]any of named values.
func Encode(params []any) (any, error) { return encoder{}.encodeAll(params) }

// EncodeForDriver is like Encode, but keeps microseconds and the offset of a time. A nil slice is
// NULL.
func EncodeForDriver(params []any) (any, error) { return encoder{true}.encodeAll(params) }

func (e encoder) encodeAll(params []any) (any, error) {
	if len(params) == 1 {
		if named, ok := params[0].(map[string]any); ok {
			return e.encodeNamed(named)
		}
	}
	return e.encode(params)
}

func (e encoder) encodeNamed(named map[string]any) (_ any, err error) {
	values := map[string]any{}
	for name, value := range named {
		if values[name], err = e.encode(value); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func (e encoder) encode(value any) (_ any, err error) {
	switch v := value.(type) {
	case nil:
		return nil, nil
	case time.Time:
		if e.isDriver {
			return typed{"timestamp": v.Format("2006-01-02 15:04:05.000000-07:00:00")}, nil
		}
		return typed{"timestamp": strconv.FormatInt(v.UnixMilli(), 10)}, nil
	case time.Duration:
		if e.isDriver {
			return typed{"interval": fmt.Sprintf("%d microseconds", v.Microseconds())}, nil
		}
		return typed{"interval": fmt.Sprintf("%d ms", v.Milliseconds())}, nil
	case uuid.UUID:
		return v.String(), nil
	case json.Number:
		return typed{"decimal": string(v)}, nil
	case json.RawMessage:
		return typed{"json": string(v)}, nil
	case []byte:
		if v == nil {
			return nil, nil
		}
		return typed{"bytes": v}, nil
	case driver.Valuer:
		if pointer := reflect.ValueOf(v); pointer.Kind() == reflect.Pointer && pointer.IsNil() {
			return nil, nil
		}
		converted, err := v.Value()
		if err != nil || !driver.IsValue(converted) {
			return nil, cmp.Or(err, fmt.Errorf("the value of a %T cannot be a %T", v, converted))
		}
		return e.encode(converted)
	}
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.Bool:
		return v.Bool(), nil
	case v.CanInt():
		return v.Int(), nil
	case v.CanUint():
		return v.Uint(), nil
	case v.CanFloat():
		return typed{"float": strconv.FormatFloat(v.Float(), 'g', -1, v.Type().Bits())}, nil
	case v.Kind() == reflect.String && !utf8.ValidString(v.String()):
		return nil, fmt.Errorf("the parameter %q is not UTF-8: pass it as []byte", value)
	case v.Kind() == reflect.String:
		return v.String(), nil
	case v.Kind() == reflect.Pointer && v.IsNil():
		return nil, nil
	case v.Kind() == reflect.Pointer:
		return e.encode(v.Elem().Interface())
	case v.Kind() == reflect.Slice && v.IsNil() && e.isDriver:
		return nil, nil
	case v.Kind() == reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			if list[i], err = e.encode(v.Index(i).Interface()); err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	return nil, fmt.Errorf("a parameter cannot be a %T", value)
}
