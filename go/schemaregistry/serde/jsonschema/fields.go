package jsonschema

import (
	"encoding/json"
	"reflect"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/flow"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// ruleSchema implements flow.Schema.
type ruleSchema struct {
	*jsonschema.Schema
	path string
}

func (m ruleSchema) Parts(v reflect.Value) (parts []flow.Part, err error) {
	add := func(schema *jsonschema.Schema) {
		parts = append(parts, flow.Part{Schema: ruleSchema{schema, m.path}})
	}
	if m.Ref != nil {
		add(m.Ref)
	}
	for _, schema := range m.AllOf {
		add(schema)
	}
	if len(m.OneOf)+len(m.AnyOf) == 0 {
		return parts, nil
	}
	text, err := json.Marshal(v.Interface())
	if err != nil {
		return nil, err
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(string(text)))
	if err != nil {
		return nil, err
	}
	for _, schema := range m.OneOf {
		if schema.Validate(value) == nil {
			add(schema)
			break
		}
	}
	for _, schema := range m.AnyOf {
		if schema.Validate(value) == nil {
			add(schema)
		}
	}
	return parts, nil
}

var primitiveTypes = map[string]serde.FieldType{
	"string": serde.TypeString, "integer": serde.TypeInt, "number": serde.TypeDouble,
	"boolean": serde.TypeBoolean,
}

// Type follows the schema, so rules also apply to Go types that marshal to a string or number.
func (m ruleSchema) Type(v reflect.Value) (serde.FieldType, bool) {
	if m.Enum != nil || m.Const != nil {
		return serde.TypeEnum, true
	}
	if m.Types == nil {
		return serde.TypeNull, false
	}
	found := serde.TypeNull
	for _, name := range m.Types.ToStrings() {
		kind, ok := primitiveTypes[name]
		if !ok {
			continue
		}
		isNumber := v.CanInt() || v.CanUint() || v.CanFloat()
		switch {
		case kind == serde.TypeString && v.Kind() == reflect.String,
			kind == serde.TypeBoolean && v.Kind() == reflect.Bool,
			(kind == serde.TypeInt || kind == serde.TypeDouble) && isNumber:
			return kind, true
		}
		if found == serde.TypeNull {
			found = kind
		}
	}
	return found, found != serde.TypeNull
}

func (m ruleSchema) Fields() []flow.Field {
	var all []flow.Field
	for name, schema := range m.Properties {
		member := flow.Field{Name: name, FullName: m.path + "." + name}
		member.Schema = ruleSchema{schema, member.FullName}
		for _, extension := range schema.Extensions {
			if given, ok := extension.(tags); ok {
				member.Tags = given
			}
		}
		all = append(all, member)
	}
	return all
}

func (m ruleSchema) Items() flow.Schema {
	for _, schema := range []any{m.Items2020, m.Schema.Items, m.AdditionalProperties} {
		if items, ok := schema.(*jsonschema.Schema); ok && items != nil {
			return ruleSchema{items, m.path}
		}
	}
	return nil
}
