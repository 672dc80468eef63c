package avrov2

import (
	"math"
	"reflect"

	"github.com/hamba/avro/v2"
)

// adapt converts the numbers in a rule's result to the schema's types, because expression languages
// have only one or two numeric types. It leaves mismatches for avro.Marshal to report.
func adapt(schema avro.Schema, value any) any {
	schema = deref(schema)
	if union, ok := schema.(*avro.UnionSchema); ok {
		return adaptBranch(union, value)
	}
	switch value := value.(type) {
	case map[string]any:
		result := make(map[string]any, len(value))
		for name, inner := range value {
			result[name] = inner
			if of := typeIn(schema, name); of != nil {
				result[name] = adapt(of, inner)
			}
		}
		return result
	case []any:
		list, ok := schema.(*avro.ArraySchema)
		if !ok {
			return value
		}
		result := make([]any, len(value))
		for i, inner := range value {
			result[i] = adapt(list.Items(), inner)
		}
		return result
	case int:
		switch schema.Type() {
		case avro.Double:
			return float64(value)
		case avro.Float:
			return float32(value)
		}
	case float64:
		whole := value == math.Trunc(value) && math.Abs(value) <= 1<<53
		switch {
		case schema.Type() == avro.Float:
			return float32(value)
		case whole && (schema.Type() == avro.Int || schema.Type() == avro.Long):
			return int(value)
		}
	}
	return value
}

// adaptBranch uses the value's own branch, or else the first that it can be converted to.
func adaptBranch(union *avro.UnionSchema, value any) any {
	if value == nil {
		return nil
	}
	branch, key := branchOf(union, reflect.ValueOf(value))
	if named, ok := value.(map[string]any); ok && branch != nil && key != "" {
		return map[string]any{key: adapt(branch, named[key])}
	}
	if branch != nil {
		return adapt(branch, value)
	}
	for _, branch := range union.Types() {
		result := adapt(branch, value)
		if v := reflect.ValueOf(result); matchesType(deref(branch), v) {
			return result
		}
	}
	return value
}

// typeIn returns the schema of a record field or map value, or nil.
func typeIn(schema avro.Schema, name string) avro.Schema {
	switch schema := schema.(type) {
	case *avro.MapSchema:
		return schema.Values()
	case *avro.RecordSchema:
		for _, field := range schema.Fields() {
			if field.Name() == name {
				return field.Type()
			}
		}
	}
	return nil
}
