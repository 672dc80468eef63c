package flow

import (
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// Schema is a format's schema, as field rules traverse it.
type Schema interface {
	// Parts returns the schemas that apply to value instead: union branches or reference targets.
	Parts(value reflect.Value) ([]Part, error)
	// Type returns the value's field type, or false if rules do not apply to it.
	Type(value reflect.Value) (serde.FieldType, bool)
	// Fields returns a record's fields.
	Fields() []Field
	// Items returns the element schema of a list or map, or nil.
	Items() Schema
}

// Part is the schema of a value or, if Key is set, of that entry of a single-entry map.
type Part struct {
	Schema Schema
	Key    string
}

// Field is a record field. FullName includes the record's name.
type Field struct {
	Name, FullName string
	Tags           []string
	Schema         Schema
}

// Transform applies a rule to each matching field and returns a modified copy of the message. tag
// is the struct tag that holds schema field names.
func Transform(
	ctx serde.RuleContext, rule serde.FieldTransform, tag string, schema Schema, msg any,
) (any, error) {
	w := &walker{ctx: &ctx, rule: rule, tag: tag, isCondition: ctx.Rule.Kind != "TRANSFORM"}
	out, err := w.value(schema, reflect.ValueOf(msg))
	if err != nil || w.isCondition {
		return msg, err
	}
	return out.Interface(), nil
}

type walker struct {
	ctx         *serde.RuleContext
	rule        serde.FieldTransform
	tag         string
	isCondition bool
}

// value returns the new value, which has the type of the old one.
func (w *walker) value(s Schema, v reflect.Value) (reflect.Value, error) {
	if s == nil || !v.IsValid() {
		return v, nil
	}
	if v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		if v.IsNil() {
			return v, nil
		}
		inner, err := w.value(s, v.Elem())
		if err != nil || v.Kind() == reflect.Interface {
			return inner, err
		}
		result := reflect.New(v.Type().Elem())
		return result, set(result.Elem(), inner)
	}
	parts, err := s.Parts(v)
	if err != nil {
		return v, err
	}
	for _, part := range parts {
		change := func(old reflect.Value) (reflect.Value, error) { return w.value(part.Schema, old) }
		if part.Key == "" {
			v, err = change(v)
		} else {
			v, err = w.entry(v, part.Key, change)
		}
		if err != nil {
			return v, err
		}
	}
	if members := s.Fields(); members != nil {
		switch v.Kind() {
		case reflect.Struct:
			return w.record(members, v)
		case reflect.Map:
			return w.dict(members, v)
		}
	}
	if items := s.Items(); items != nil {
		switch v.Kind() {
		case reflect.Slice, reflect.Array, reflect.Map:
			return w.each(items, v)
		}
	}
	if kind, ok := s.Type(v); ok && len(parts) == 0 {
		return w.leaf(kind, v)
	}
	return v, nil
}

// leaf applies the rule to a scalar value, if the enclosing field matches.
func (w *walker) leaf(kind serde.FieldType, v reflect.Value) (reflect.Value, error) {
	at := w.ctx.CurrentField()
	if at == nil || !tagsMatch(w.ctx.Rule.Tags, at.Tags) {
		return v, nil
	}
	at.Type = kind
	result, err := w.rule.Transform(*w.ctx, *at, v.Interface())
	if err != nil {
		return v, fmt.Errorf("%s: %w", at.FullName, err)
	}
	if w.isCondition {
		if right, ok := result.(bool); ok && !right {
			return v, serde.RuleConditionErr{Rule: w.ctx.Rule}
		}
		return v, nil
	}
	made := reflect.New(v.Type()).Elem()
	if err := set(made, reflect.ValueOf(result)); err != nil {
		return v, fmt.Errorf("%s: %w", at.FullName, err)
	}
	return made, nil
}

// tagsMatch reports whether a rule's tags select a field. A rule without tags selects all.
func tagsMatch(wanted []string, has map[string]bool) bool {
	for _, tag := range wanted {
		if has[tag] {
			return true
		}
	}
	return len(wanted) == 0
}

func (w *walker) field(of any, m Field, v reflect.Value) (reflect.Value, error) {
	w.ctx.EnterField(of, m.FullName, m.Name, serde.TypeNull, m.Tags)
	defer w.ctx.LeaveField()
	return w.value(m.Schema, v)
}

// record visits the fields of a struct.
func (w *walker) record(members []Field, v reflect.Value) (reflect.Value, error) {
	result := reflect.New(v.Type()).Elem()
	result.Set(v)
	fields := FieldsOf(v.Type(), w.tag)
	for _, m := range members {
		index, ok := fields[m.Name]
		if !ok {
			continue
		}
		old, err := v.FieldByIndexErr(index)
		if err != nil {
			continue // It is in an embedded struct that is nil.
		}
		changed, err := w.field(v.Interface(), m, old)
		if err != nil {
			return v, err
		}
		if w.isCondition {
			continue
		}
		if err := set(writableField(result, index), changed); err != nil {
			return v, fmt.Errorf("%s: %w", m.FullName, err)
		}
	}
	return result, nil
}

// writableField returns a field of a copied struct, and copies any embedded pointers on its path.
func writableField(result reflect.Value, index []int) reflect.Value {
	for i, at := range index {
		if i > 0 && result.Kind() == reflect.Pointer {
			if !result.CanSet() {
				return result // The field is not settable either, which set reports.
			}
			copied := reflect.New(result.Type().Elem())
			copied.Elem().Set(result.Elem())
			result.Set(copied)
			result = result.Elem()
		}
		result = result.Field(at)
	}
	return result
}

// entry transforms one map value, if the key exists.
func (w *walker) entry(
	v reflect.Value, name string, change func(reflect.Value,
	) (reflect.Value, error),
) (reflect.Value, error) {
	key := reflect.ValueOf(name).Convert(v.Type().Key())
	old := v.MapIndex(key)
	if !old.IsValid() {
		return v, nil
	}
	changed, err := change(old)
	if err != nil || w.isCondition {
		return v, err
	}
	result := copyOf(v)
	result.SetMapIndex(key, changed)
	return result, nil
}

func copyOf(v reflect.Value) reflect.Value {
	result := reflect.MakeMapWithSize(v.Type(), v.Len())
	for entries := v.MapRange(); entries.Next(); {
		result.SetMapIndex(entries.Key(), entries.Value())
	}
	return result
}

// dict visits the fields of a record that is represented as a map.
func (w *walker) dict(members []Field, v reflect.Value) (reflect.Value, error) {
	if v.Type().Key().Kind() != reflect.String {
		return v, nil
	}
	of := v.Interface()
	for _, m := range members {
		var err error
		v, err = w.entry(v, m.Name, func(old reflect.Value) (reflect.Value, error) {
			return w.field(of, m, old)
		})
		if err != nil {
			return v, err
		}
	}
	return v, nil
}

// each visits the values of a list or map.
func (w *walker) each(items Schema, v reflect.Value) (result reflect.Value, err error) {
	if v.Kind() == reflect.Map {
		result = copyOf(v)
		for entries := v.MapRange(); entries.Next(); {
			changed, err := w.value(items, entries.Value())
			if err != nil {
				return v, err
			}
			result.SetMapIndex(entries.Key(), changed)
		}
		return result, nil
	}
	if v.Kind() == reflect.Slice && v.IsNil() {
		return v, nil
	}
	result = reflect.New(v.Type()).Elem()
	if v.Kind() == reflect.Slice {
		result.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
	}
	for i := range v.Len() {
		changed, err := w.value(items, v.Index(i))
		if err != nil {
			return v, err
		}
		if err := set(result.Index(i), changed); err != nil {
			return v, err
		}
	}
	return result, nil
}

// set stores a rule's result, narrowing numbers if they fit.
func set(to, from reflect.Value) error {
	if !to.CanSet() {
		return fmt.Errorf("a rule cannot modify a field of the unexported type %s", to.Type())
	}
	if from.Kind() == reflect.Interface {
		from = from.Elem()
	}
	if !from.IsValid() {
		if to.Kind() == reflect.Pointer || to.Kind() == reflect.Interface {
			to.SetZero()
			return nil
		}
		return fmt.Errorf("a rule returned nil for a value of type %s", to.Type())
	}
	if from.Type().AssignableTo(to.Type()) {
		to.Set(from)
		return nil
	}
	if convertible(to, from) {
		to.Set(from.Convert(to.Type()))
		return nil
	}
	text, ok := to.Addr().Interface().(encoding.TextUnmarshaler)
	if ok && from.Kind() == reflect.String {
		return text.UnmarshalText([]byte(from.String())) // For types such as uuid.UUID.
	}
	return fmt.Errorf("a rule returned %v (%s), which cannot be converted to %s",
		from, from.Type(), to.Type())
}

// convertible reports whether from can be converted to the type of to without overflow.
func convertible(to, from reflect.Value) bool {
	switch {
	case to.CanInt() && from.CanInt():
		return !to.OverflowInt(from.Int())
	case to.CanInt() && from.CanUint():
		return from.Uint() <= 1<<63-1 && !to.OverflowInt(int64(from.Uint()))
	case to.CanUint() && from.CanInt():
		return from.Int() >= 0 && !to.OverflowUint(uint64(from.Int()))
	case to.CanUint() && from.CanUint():
		return !to.OverflowUint(from.Uint())
	case to.CanFloat():
		return from.CanFloat() || from.CanInt() || from.CanUint()
	}
	return to.Kind() == from.Kind() && from.CanConvert(to.Type())
}

type structTag struct {
	of  reflect.Type
	tag string
}

var knownFields sync.Map // From structTag to map[string][]int.

// FieldsOf returns the field indexes of a struct, keyed by the names in the given tag.
func FieldsOf(t reflect.Type, tag string) map[string][]int {
	if known, ok := knownFields.Load(structTag{t, tag}); ok {
		return known.(map[string][]int)
	}
	fields := map[string][]int{}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get(tag), ",")
		if name == "" {
			name = f.Name
		}
		if _, ok := fields[name]; !ok && f.IsExported() && name != "-" {
			fields[name] = f.Index
		}
	}
	knownFields.Store(structTag{t, tag}, fields)
	return fields
}
