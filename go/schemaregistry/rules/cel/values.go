package cel

import (
	"encoding"
	"fmt"
	"math"
	"reflect"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"google.golang.org/protobuf/proto"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/flow"
)

// tagOf returns the struct tag that holds field names for a schema's format.
func tagOf(schema *schemaregistry.SchemaInfo) string {
	if schema != nil && schema.SchemaType == "JSON" {
		return "json"
	}
	return "avro"
}

// toCEL converts a Go value for CEL. Structs become maps.
func toCEL(value any, tag string) any {
	switch value := value.(type) {
	case nil, proto.Message, bool, string, []byte, int64, float64, time.Duration:
		return value
	case time.Time:
		if tag == "avro" {
			return value
		}
		return value.Format(time.RFC3339Nano) // A time is a string in JSON.
	case encoding.TextMarshaler:
		if text, err := value.MarshalText(); err == nil {
			return string(text)
		}
	}
	v := reflect.ValueOf(value)
	switch {
	case v.CanInt():
		return v.Int()
	case v.CanUint() && v.Uint() <= math.MaxInt64:
		return int64(v.Uint())
	case v.CanFloat():
		return v.Float()
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return nil
		}
		return toCEL(v.Elem().Interface(), tag)
	case reflect.Bool:
		return v.Bool()
	case reflect.String:
		return v.String()
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			bytes := make([]byte, v.Len())
			reflect.Copy(reflect.ValueOf(bytes), v)
			return bytes
		}
		list := make([]any, v.Len())
		for i := range list {
			list[i] = toCEL(v.Index(i).Interface(), tag)
		}
		return list
	case reflect.Map:
		dict := make(map[string]any, v.Len())
		for entries := v.MapRange(); entries.Next(); {
			dict[fmt.Sprint(entries.Key())] = toCEL(entries.Value().Interface(), tag)
		}
		return dict
	case reflect.Struct:
		dict := map[string]any{}
		for name, index := range flow.FieldsOf(v.Type(), tag) {
			if field, err := v.FieldByIndexErr(index); err == nil {
				dict[name] = toCEL(field.Interface(), tag)
			}
		}
		return dict
	}
	return value
}

// fromCEL converts a CEL result. Integers become int, which converts to any integer field.
func fromCEL(value ref.Val) (any, error) {
	switch value := value.(type) {
	case types.Int:
		return int(value), nil
	case types.Null:
		return nil, nil
	case traits.Mapper:
		dict := map[string]any{}
		for keys := value.Iterator(); keys.HasNext() == types.True; {
			key := keys.Next()
			inner, err := fromCEL(value.Get(key))
			if err != nil {
				return nil, err
			}
			dict[fmt.Sprint(key.Value())] = inner
		}
		return dict, nil
	case traits.Lister:
		list := []any{}
		for items := value.Iterator(); items.HasNext() == types.True; {
			inner, err := fromCEL(items.Next())
			if err != nil {
				return nil, err
			}
			list = append(list, inner)
		}
		return list, nil
	}
	if types.IsUnknownOrError(value) {
		return nil, fmt.Errorf("%v", value)
	}
	return value.Value(), nil
}
