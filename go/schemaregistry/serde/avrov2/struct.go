package avrov2

import (
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/hamba/avro/v2"
)

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
	textType     = reflect.TypeFor[encoding.TextMarshaler]()
)

// StructToSchema derives a schema from a Go type. A struct becomes a record of its exported fields,
// named by their avro tags, and a pointer becomes nullable. The tags argument is ignored.
func StructToSchema(t reflect.Type, tags ...reflect.StructTag) (avro.Schema, error) {
	d := &deriver{records: map[reflect.Type]*avro.RecordSchema{}, names: map[string]bool{}}
	return d.schema(t)
}

// deriver tracks defined records, so that later uses refer to them by name.
type deriver struct {
	records map[reflect.Type]*avro.RecordSchema
	names   map[string]bool
}

func primitive(kind avro.Type) avro.Schema { return avro.NewPrimitiveSchema(kind, nil) }

func logical(kind avro.Type, means avro.LogicalType) avro.Schema {
	return avro.NewPrimitiveSchema(kind, avro.NewPrimitiveLogicalSchema(means))
}

func (d *deriver) schema(t reflect.Type) (avro.Schema, error) {
	switch {
	case t == durationType:
		return logical(avro.Long, avro.TimeMicros), nil
	case t.Kind() == reflect.Struct && t.ConvertibleTo(timeType):
		return logical(avro.Long, avro.TimestampMillis), nil
	case t.Kind() == reflect.Struct && t.Implements(textType):
		subtype := map[string]any{"subtype": strings.ToLower(t.Name())}
		return avro.NewPrimitiveSchema(avro.String, nil, avro.WithProps(subtype)), nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return d.record(t)
	case reflect.Pointer:
		inner, err := d.schema(t.Elem())
		if err != nil {
			return nil, err
		}
		return avro.NewUnionSchema([]avro.Schema{primitive(avro.Null), inner})
	case reflect.Map:
		values, err := d.schema(t.Elem())
		if err != nil {
			return nil, err
		}
		return avro.NewMapSchema(values), nil
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 {
			return primitive(avro.Bytes), nil
		}
		items, err := d.schema(t.Elem())
		if err != nil {
			return nil, err
		}
		return avro.NewArraySchema(items), nil
	case reflect.Bool:
		return primitive(avro.Boolean), nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Uint8, reflect.Uint16:
		return primitive(avro.Int), nil
	case reflect.Int64, reflect.Uint32:
		return primitive(avro.Long), nil
	case reflect.Float32:
		return primitive(avro.Float), nil
	case reflect.Float64:
		return primitive(avro.Double), nil
	case reflect.String:
		return primitive(avro.String), nil
	}
	return nil, fmt.Errorf("no Avro type for %s: add a method Schema() avro.Schema, "+
		"or set UseLatestVersion", t)
}

func (d *deriver) record(t reflect.Type) (avro.Schema, error) {
	if known := d.records[t]; known != nil {
		return avro.NewRefSchema(known), nil
	}
	var members []reflect.StructField
	for _, f := range reflect.VisibleFields(t) {
		of := f.Type
		if of.Kind() == reflect.Pointer {
			of = of.Elem()
		}
		// The fields of an embedded struct are flattened.
		if f.IsExported() && !(f.Anonymous && of.Kind() == reflect.Struct) && nameOf(f) != "-" {
			members = append(members, f)
		}
	}
	// Create the record before its fields, because it may be recursive.
	fields := make([]*avro.Field, len(members))
	result, err := avro.NewRecordSchema(d.uniqueName(t.Name()), "", fields)
	if err != nil {
		return nil, fmt.Errorf("%s: %w. Add a method Schema() avro.Schema to supply the schema", t, err)
	}
	d.records[t] = result
	for i, f := range members {
		kind, err := d.schema(f.Type)
		if err == nil {
			fields[i], err = avro.NewField(nameOf(f), kind, defaultOf(kind)...)
		}
		if err != nil {
			return nil, fmt.Errorf("%s.%s: %w", t, f.Name, err)
		}
	}
	return result, nil
}

func nameOf(f reflect.StructField) string {
	if name, _, _ := strings.Cut(f.Tag.Get("avro"), ","); name != "" {
		return name
	}
	return f.Name
}

// uniqueName returns a record name that the schema does not use yet.
func (d *deriver) uniqueName(wanted string) string {
	if wanted == "" {
		wanted = "anonymous"
	}
	name := wanted
	for n := 2; d.names[name]; n++ {
		name = fmt.Sprintf("%s_%d", wanted, n)
	}
	d.names[name] = true
	return name
}

// defaultOf returns the default for a field that the writer lacks.
func defaultOf(schema avro.Schema) []avro.SchemaOption {
	value := map[avro.Type]any{
		avro.String: "", avro.Bytes: "", avro.Boolean: false, avro.Int: 0, avro.Long: int64(0),
		avro.Float: float32(0), avro.Double: 0.0, avro.Map: map[string]any{}, avro.Array: []any{},
	}[schema.Type()]
	if value == nil {
		return nil
	}
	return []avro.SchemaOption{avro.WithDefault(value)}
}
