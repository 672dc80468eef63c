package avrov2

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"

	"github.com/hamba/avro/v2"

	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/flow"
)

// overflowChecker finds Go ints that exceed Avro's 32-bit int, which avro.Marshal silently
// truncates. A type without such fields costs one map lookup per message.
type overflowChecker struct {
	checks sync.Map // From checkKey to valueCheck.
}

type checkKey struct {
	schema avro.Schema
	of     reflect.Type
}

// valueCheck validates a value. It is nil if the type cannot overflow.
type valueCheck func(reflect.Value) error

func (n *overflowChecker) check(schema avro.Schema, msg any) error {
	if msg == nil {
		return nil
	}
	if t := (checkCompiler{overflowChecker: n}).checkFor(schema, reflect.TypeOf(msg)); t != nil {
		return t(reflect.ValueOf(msg))
	}
	return nil
}

// checkCompiler builds the checks of one type. Only finished checks enter the shared cache: a
// second goroutine that found a placeholder there would recurse until the first one replaced it.
type checkCompiler struct {
	*overflowChecker
	enclosing []checkKey
}

func (n checkCompiler) checkFor(schema avro.Schema, of reflect.Type) valueCheck {
	at := checkKey{deref(schema), of}
	if known, ok := n.checks.Load(at); ok {
		return known.(valueCheck)
	}
	if slices.Contains(n.enclosing, at) {
		// A recursive type: look up its check when a value arrives.
		checker := n.overflowChecker
		return func(v reflect.Value) error { return checker.check(at.schema, v.Interface()) }
	}
	n.enclosing = append(n.enclosing, at)
	result := n.compile(at.schema, of)
	n.checks.Store(at, result)
	return result
}

func (n checkCompiler) compile(schema avro.Schema, of reflect.Type) valueCheck {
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
			return checkInt32
		}
	case reflect.Interface, reflect.Pointer:
		if of.Kind() == reflect.Pointer && n.checkFor(schema, of.Elem()) == nil {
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

func checkInt32(v reflect.Value) error {
	if v.Int() > math.MaxInt32 || v.Int() < math.MinInt32 {
		return fmt.Errorf("%d overflows Avro's int, whose maximum is %d: use int64 for a long",
			v.Int(), math.MaxInt32)
	}
	return nil
}

func (n checkCompiler) record(record *avro.RecordSchema, of reflect.Type) valueCheck {
	type member struct {
		name  string
		index []int
		test  valueCheck
	}
	var members []member
	fields := flow.FieldsOf(of, "avro")
	for _, f := range record.Fields() {
		if index, ok := fields[f.Name()]; ok {
			if t := n.checkFor(f.Type(), of.FieldByIndex(index).Type); t != nil {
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

func (n checkCompiler) list(list *avro.ArraySchema, of reflect.Type) valueCheck {
	item := n.checkFor(list.Items(), of.Elem())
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
func (n checkCompiler) dict(schema avro.Schema, of reflect.Type) valueCheck {
	types := map[string]avro.Schema{}
	if record, ok := schema.(*avro.RecordSchema); ok {
		for _, f := range record.Fields() {
			types[f.Name()] = f.Type()
		}
	}
	values, _ := schema.(*avro.MapSchema)
	if len(types) == 0 && (values == nil || n.checkFor(values.Values(), of.Elem()) == nil) {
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
