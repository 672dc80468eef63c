package avrov2

import (
	"fmt"
	"reflect"

	"github.com/hamba/avro/v2"

	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/flow"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// deref follows a named reference.
func deref(schema avro.Schema) avro.Schema {
	if ref, ok := schema.(*avro.RefSchema); ok {
		return ref.Schema()
	}
	return schema
}

// ruleSchema implements flow.Schema.
type ruleSchema struct{ avro.Schema }

var types = map[avro.Type]serde.FieldType{
	avro.Record: serde.TypeRecord, avro.Enum: serde.TypeEnum, avro.Array: serde.TypeArray,
	avro.Map: serde.TypeMap, avro.Union: serde.TypeCombined, avro.Fixed: serde.TypeFixed,
	avro.String: serde.TypeString, avro.Bytes: serde.TypeBytes, avro.Int: serde.TypeInt,
	avro.Long: serde.TypeLong, avro.Float: serde.TypeFloat, avro.Double: serde.TypeDouble,
	avro.Boolean: serde.TypeBoolean, avro.Null: serde.TypeNull,
}

func (m ruleSchema) Type(reflect.Value) (serde.FieldType, bool) {
	kind := types[deref(m.Schema).Type()]
	return kind, kind != serde.TypeNull
}

func (m ruleSchema) Parts(v reflect.Value) ([]flow.Part, error) {
	union, ok := deref(m.Schema).(*avro.UnionSchema)
	if !ok {
		return nil, nil
	}
	branch, key := branchOf(union, v)
	if branch == nil {
		return nil, fmt.Errorf("a %s matches no branch of the union %s", v.Type(), union)
	}
	return []flow.Part{{Schema: ruleSchema{branch}, Key: key}}, nil
}

func (m ruleSchema) Items() flow.Schema {
	switch schema := deref(m.Schema).(type) {
	case *avro.ArraySchema:
		return ruleSchema{schema.Items()}
	case *avro.MapSchema:
		return ruleSchema{schema.Values()}
	}
	return nil
}

func (m ruleSchema) Fields() []flow.Field {
	record, ok := deref(m.Schema).(*avro.RecordSchema)
	if !ok {
		return nil
	}
	all := make([]flow.Field, 0, len(record.Fields()))
	for _, f := range record.Fields() {
		var tags []string
		if given, ok := f.Prop("confluent:tags").([]any); ok {
			for _, tag := range given {
				tags = append(tags, fmt.Sprint(tag))
			}
		}
		all = append(all, flow.Field{
			Name: f.Name(), FullName: record.FullName() + "." + f.Name(), Tags: tags,
			Schema: ruleSchema{f.Type()},
		})
	}
	return all
}

// branchOf returns the union branch of a value. key is set if the value names it, as in {"string":
// "a"}.
func branchOf(union *avro.UnionSchema, v reflect.Value) (branch avro.Schema, key string) {
	if v.Kind() == reflect.Map && v.Len() == 1 && v.Type().Key().Kind() == reflect.String {
		key := v.MapKeys()[0].String()
		for _, branch := range union.Types() {
			if branchName(branch) == key {
				return deref(branch), key
			}
		}
	}
	var found avro.Schema
	for _, branch := range union.Types() {
		branch = deref(branch)
		if !matchesType(branch, v) {
			continue
		}
		record, ok := branch.(*avro.RecordSchema)
		if !ok || record.Name() == v.Type().Name() {
			return branch, ""
		}
		if found == nil || hasAllFields(record, v) && !hasAllFields(found.(*avro.RecordSchema), v) {
			found = branch
		}
	}
	return found, ""
}

// branchName returns avro.Unmarshal's name for a branch: its type and any logical type.
func branchName(schema avro.Schema) string {
	schema = deref(schema)
	if named, ok := schema.(avro.NamedSchema); ok {
		return named.FullName()
	}
	name := string(schema.Type())
	if l, ok := schema.(avro.LogicalTypeSchema); ok && l.Logical() != nil {
		name += "." + string(l.Logical().Type())
	}
	return name
}

// hasAllFields reports whether a value has every field of a record.
func hasAllFields(record *avro.RecordSchema, v reflect.Value) bool {
	for _, f := range record.Fields() {
		if v.Kind() == reflect.Map {
			if !v.MapIndex(reflect.ValueOf(f.Name()).Convert(v.Type().Key())).IsValid() {
				return false
			}
		} else if _, ok := flow.FieldsOf(v.Type(), "avro")[f.Name()]; !ok {
			return false
		}
	}
	return true
}

// requireCommonField rejects a struct with none of the record's fields, which the codec would
// silently leave empty. Usually it has json tags instead of avro tags.
func requireCommonField(schema avro.Schema, into any) error {
	record, ok := deref(schema).(*avro.RecordSchema)
	of := reflect.TypeOf(into)
	for of != nil && of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	if !ok || len(record.Fields()) == 0 || of == nil || of.Kind() != reflect.Struct {
		return nil
	}
	fields := flow.FieldsOf(of, "avro")
	if len(fields) == 0 {
		return nil
	}
	for _, f := range record.Fields() {
		if _, ok := fields[f.Name()]; ok {
			return nil
		}
		for _, alias := range f.Aliases() {
			if _, ok := fields[alias]; ok {
				return nil
			}
		}
	}
	return fmt.Errorf("%s has none of the fields of %s: its fields need tags such as `avro:%q`",
		of, record.FullName(), record.Fields()[0].Name())
}

// matchesType reports whether a value's Go type suits a schema.
func matchesType(schema avro.Schema, v reflect.Value) bool {
	kind := v.Kind()
	if l, ok := schema.(avro.LogicalTypeSchema); ok && l.Logical() != nil && kind == reflect.Struct {
		return v.Type().ConvertibleTo(timeType) != (l.Logical().Type() == avro.Decimal)
	}
	list := kind == reflect.Slice || kind == reflect.Array
	bytes := list && v.Type().Elem().Kind() == reflect.Uint8
	switch schema.Type() {
	case avro.Record:
		return kind == reflect.Struct || kind == reflect.Map && v.Type().Key().Kind() == reflect.String
	case avro.Map:
		return kind == reflect.Map
	case avro.Array:
		return list && !bytes
	case avro.Bytes, avro.Fixed:
		return bytes
	case avro.String:
		return kind == reflect.String || v.Type().Implements(textType)
	case avro.Enum:
		return kind == reflect.String
	case avro.Int, avro.Long:
		return v.CanInt() || v.CanUint()
	case avro.Float, avro.Double:
		return v.CanFloat()
	case avro.Boolean:
		return kind == reflect.Bool
	}
	return false
}
