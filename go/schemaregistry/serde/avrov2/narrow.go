package avrov2

import (
	"fmt"
	"math"
	"reflect"
	"sync"

	"github.com/hamba/avro/v2"

	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/flow"
)

// overflowChecker finds Go ints that exceed Avro's 32-bit int, which avro.Marshal silently
// truncates. A type without such fields costs one map lookup per message.
type narrow struct {
	known sync.Map // From checkKey to valueCheck.
}

type place struct {
	schema avro.Schema
	of     reflect.Type
}

// valueCheck validates a value. It is nil if the type cannot overflow.
type test func(reflect.Value) error

func (n *narrow) check(schema avro.Schema, msg any) error {
	if msg == nil {
		return nil
	}
	if t := n.test(schema, reflect.TypeOf(msg)); t != nil {
		return t(reflect.ValueOf(msg))
	}
	return nil
}

func (n *narrow) test(schema avro.Schema, of reflect.Type) test {
	at := place{actual(schema), of}
	if known, ok := n.known.Load(at); ok {
		return known.(test)
	}
	// A type may hold itself: until it is known it is looked up when a value comes.
	n.known.Store(at, test(func(v reflect.Value) error { return n.check(at.schema, v.Interface()) }))
	made := n.make(at.schema, of)
	n.known.Store(at, made)
	return made
}

func (n *narrow) make(schema avro.Schema, of reflect.Type) test {
	points := of.Kind() == reflect.Pointer || of.Kind() == reflect.Interface
	if union, ok := schema.(*avro.UnionSchema); ok && !points {
		return func(v reflect.Value) error {
			if branch, _ := branchOf(union, v); branch != nil {
				return n.check(branch, v.Interface())
			}
			return nil // avro.Marshal reports the missing branch.
		}
	}
	switch of.Kind() {
	case reflect.Int:
		if schema.Type() == avro.Int {
			return isNarrow
		}
	case reflect.Interface, reflect.Pointer:
		if of.Kind() == reflect.Pointer && n.test(schema, of.Elem()) == nil {
			return nil
		}
		return func(v reflect.Value) error {
			if v.IsNil() {
				return nil
			}
			return n.check(schema, v.Elem().Interface())
		}
	case reflect.Struct:
		if record, ok := schema.(*avro.RecordSchema); ok {
			return n.record(record, of)
		}
	case reflect.Slice, reflect.Array:
		if list, ok := schema.(*avro.ArraySchema); ok {
			return n.list(list, of)
		}
	case reflect.Map:
		return n.dict(schema, of)
	}
	return nil
}

func isNarrow(v reflect.Value) error {
	if v.Int() > math.MaxInt32 || v.Int() < math.MinInt32 {
		return fmt.Errorf("%d overflows Avro's int, whose maximum is %d: use int64 for a long",
			v.Int(), math.MaxInt32)
	}
	return nil
}

func (n *narrow) record(record *avro.RecordSchema, of reflect.Type) test {
	type member struct {
		name  string
		index []int
		test  test
	}
	var members []member
	fields := flow.FieldsOf(of, "avro")
	for _, f := range record.Fields() {
		if index, ok := fields[f.Name()]; ok {
			if t := n.test(f.Type(), of.FieldByIndex(index).Type); t != nil {
				members = append(members, member{f.Name(), index, t})
			}
		}
	}
	if members == nil {
		return nil
	}
	return func(v reflect.Value) error {
		for _, m := range members {
			inner, err := v.FieldByIndexErr(m.index)
			if err != nil {
				continue // It is in an embedded struct that is nil.
			}
			if err := m.test(inner); err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
		}
		return nil
	}
}

func (n *narrow) list(list *avro.ArraySchema, of reflect.Type) test {
	item := n.test(list.Items(), of.Elem())
	if item == nil {
		return nil
	}
	return func(v reflect.Value) error {
		for i := range v.Len() {
			if err := item(v.Index(i)); err != nil {
				return fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return nil
	}
}

// dict checks maps, and records that are represented as maps.
func (n *narrow) dict(schema avro.Schema, of reflect.Type) test {
	types := map[string]avro.Schema{}
	if record, ok := schema.(*avro.RecordSchema); ok {
		for _, f := range record.Fields() {
			types[f.Name()] = f.Type()
		}
	}
	values, _ := schema.(*avro.MapSchema)
	if len(types) == 0 && (values == nil || n.test(values.Values(), of.Elem()) == nil) {
		return nil
	}
	return func(v reflect.Value) error {
		for entries := v.MapRange(); entries.Next(); {
			kind := types[entries.Key().String()]
			if values != nil {
				kind = values.Values()
			}
			if kind == nil || entries.Value().Kind() == reflect.Interface && entries.Value().IsNil() {
				continue
			}
			if err := n.check(kind, entries.Value().Interface()); err != nil {
				return fmt.Errorf("%v: %w", entries.Key(), err)
			}
		}
		return nil
	}
}
