package protobuf

import (
	"fmt"
	"math"
	"reflect"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/confluent"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// FieldTransform applies a rule to each matching field and returns the new message. Field tags come
// from the registered schema.
func (s *Serde) FieldTransform(client schemaregistry.Client, ctx serde.RuleContext,
	fieldTransform serde.FieldTransform, msg interface{}) (interface{}, error) {
	message, err := messageOf(msg)
	if err != nil {
		return nil, err
	}
	file, err := s.parse(client, *ctx.Target)
	if err != nil {
		return nil, err
	}
	changed := proto.Clone(message)
	w := &walker{ctx: &ctx, rule: fieldTransform}
	own := message.ProtoReflect().Descriptor()
	known, err := messageAt(file, indexesOf(own))
	if err != nil || known.FullName() != own.FullName() {
		known = own
	}
	return changed, w.message(known, changed.ProtoReflect())
}

type walker struct {
	ctx  *serde.RuleContext
	rule serde.FieldTransform
}

// message transforms m in place. known is its descriptor in the registered schema.
func (w *walker) message(
	known protoreflect.MessageDescriptor, m protoreflect.Message,
) (err error) {
	of := m.Interface()
	if m.IsValid() {
		of = proto.Clone(of) // Rules see the original message.
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if field.HasPresence() && !m.Has(field) {
			continue
		}
		as := known.Fields().ByNumber(field.Number())
		if as == nil {
			as = field
		}
		w.ctx.EnterField(of, string(as.FullName()), string(as.Name()), typeOf(field), tagsOf(as))
		err := w.field(field, as, m)
		w.ctx.LeaveField()
		if err != nil {
			return fmt.Errorf("%s: %w", field.FullName(), err)
		}
	}
	return nil
}

func (w *walker) field(field, as protoreflect.FieldDescriptor, m protoreflect.Message) error {
	switch {
	case field.IsMap():
		if !m.Has(field) {
			return nil
		}
		entries, kind, err := m.Mutable(field).Map(), field.MapValue(), error(nil)
		entries.Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
			value, err = w.value(kind, as.Message(), value)
			entries.Set(key, value)
			return err == nil
		})
		return err
	case field.IsList():
		if !m.Has(field) {
			return nil
		}
		list := m.Mutable(field).List()
		for i := range list.Len() {
			value, err := w.value(field, as.Message(), list.Get(i))
			if err != nil {
				return err
			}
			list.Set(i, value)
		}
		return nil
	}
	value, err := w.value(field, as.Message(), m.Get(field))
	if err == nil && field.Message() == nil {
		m.Set(field, value)
	}
	return err
}

// value transforms one value of a field. Messages are modified in place.
func (w *walker) value(
	field protoreflect.FieldDescriptor, as protoreflect.MessageDescriptor, v protoreflect.Value,
) (protoreflect.Value, error) {
	if field.Message() != nil {
		if as == nil || as.IsMapEntry() {
			as = field.Message()
		}
		return v, w.message(as, v.Message())
	}
	at, rule := w.ctx.CurrentField(), w.ctx.Rule
	at.Type = typeOf(field)
	wanted := len(rule.Tags) == 0
	for _, tag := range rule.Tags {
		wanted = wanted || at.Tags[tag]
	}
	if !wanted {
		return v, nil
	}
	result, err := w.rule.Transform(*w.ctx, *at, v.Interface())
	if err != nil {
		return v, err
	}
	if rule.Kind == "TRANSFORM" {
		return valueOf(field, result)
	}
	if right, ok := result.(bool); ok && !right {
		return v, serde.RuleConditionErr{Rule: rule}
	}
	return v, nil
}

// valueOf converts a rule's result to a field value.
func valueOf(field protoreflect.FieldDescriptor, result any) (protoreflect.Value, error) {
	v := reflect.ValueOf(result)
	whole, isWhole := int64(0), false
	if v.IsValid() && v.CanInt() {
		whole, isWhole = v.Int(), true
	} else if v.IsValid() && v.CanUint() && v.Uint() <= math.MaxInt64 {
		whole, isWhole = int64(v.Uint()), true
	}
	switch field.Kind() {
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		if isWhole && int64(int32(whole)) == whole {
			return protoreflect.ValueOfInt32(int32(whole)), nil
		}
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		if isWhole {
			return protoreflect.ValueOfInt64(whole), nil
		}
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		if isWhole && int64(uint32(whole)) == whole {
			return protoreflect.ValueOfUint32(uint32(whole)), nil
		}
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		if v.IsValid() && v.CanUint() {
			return protoreflect.ValueOfUint64(v.Uint()), nil
		}
		if isWhole && whole >= 0 {
			return protoreflect.ValueOfUint64(uint64(whole)), nil
		}
	case protoreflect.EnumKind:
		if isWhole && int64(int32(whole)) == whole {
			return protoreflect.ValueOfEnum(protoreflect.EnumNumber(whole)), nil
		}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		number := float64(whole)
		if v.IsValid() && v.CanFloat() {
			number, isWhole = v.Float(), true
		}
		if isWhole && field.Kind() == protoreflect.FloatKind {
			return protoreflect.ValueOfFloat32(float32(number)), nil
		}
		if isWhole {
			return protoreflect.ValueOfFloat64(number), nil
		}
	case protoreflect.BoolKind:
		if value, ok := result.(bool); ok {
			return protoreflect.ValueOfBool(value), nil
		}
	case protoreflect.StringKind:
		if value, ok := result.(string); ok {
			return protoreflect.ValueOfString(value), nil
		}
	case protoreflect.BytesKind:
		if value, ok := result.([]byte); ok {
			return protoreflect.ValueOfBytes(value), nil
		}
	}
	return protoreflect.Value{}, fmt.Errorf("a rule returned %v (%T), which cannot be converted to %s",
		result, result, field.Kind())
}

func typeOf(field protoreflect.FieldDescriptor) serde.FieldType {
	if field.IsMap() {
		return serde.TypeMap
	}
	switch field.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return serde.TypeRecord
	case protoreflect.EnumKind:
		return serde.TypeEnum
	case protoreflect.StringKind:
		return serde.TypeString
	case protoreflect.BytesKind:
		return serde.TypeBytes
	case protoreflect.FloatKind:
		return serde.TypeFloat
	case protoreflect.DoubleKind:
		return serde.TypeDouble
	case protoreflect.BoolKind:
		return serde.TypeBoolean
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Uint64Kind,
		protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return serde.TypeLong
	}
	return serde.TypeInt
}

// tagsOf reads the confluent.field_meta option. Parsed schemas hold it as a dynamic message, so it
// is marshaled and parsed again.
func tagsOf(field protoreflect.FieldDescriptor) []string {
	text, err := proto.Marshal(field.Options())
	if err != nil || len(text) == 0 {
		return nil
	}
	options := &descriptorpb.FieldOptions{}
	if proto.Unmarshal(text, options) != nil {
		return nil
	}
	meta, _ := proto.GetExtension(options, confluent.E_FieldMeta).(*confluent.Meta)
	return meta.GetTags()
}
