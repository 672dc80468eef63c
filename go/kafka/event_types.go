//go:build cgo

package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/internal/structs"
)

// TypedEvent is an event with a type and an id, which it stores as a CloudEvent.
type TypedEvent struct {
	// Value is a struct or a pointer to one, which is stored as JSON. A field without a name in its
	// json tag is written in snake case: TotalCents as total_cents. A []byte is stored as it is.
	Value any
	// Type is only for a []byte. A struct's type is the result of its method EventType() string,
	// or else its name.
	Type string
	// ID makes a conditional append repeatable. The default is a random UUID.
	ID      string
	Headers []Header
	// Timestamp defaults to the current time.
	Timestamp time.Time
}

// AppendTyped is Append for typed events. It fails with ErrValueSerialization if a struct would be
// read back with other contents, as when an unexported field has a value.
//
// If a conditional append with ids is repeated, it returns its first result. It fails with
// ErrDuplicateResource if one of its ids was stored by a different append.
func (s *EventStore) AppendTyped(ctx context.Context, key string, expected Expected,
	events ...TypedEvent) (KeyVersion, error) {
	rows := make([]cabi.NewEvent, len(events))
	for i, event := range events {
		value, isRaw := event.Value.([]byte)
		contentType := ""
		if !isRaw {
			if event.Type != "" {
				return KeyVersion{}, errorf(ErrInvalidArg,
					"Type is only for a []byte; give %T the method EventType", event.Value)
			}
			var err error
			if value, event.Type, err = encodeEvent(event.Value); err != nil {
				return KeyVersion{}, errorf(ErrValueSerialization,
					"cannot store a %T: %v", event.Value, err)
			}
			contentType = "application/json"
		}
		if strings.ContainsRune(event.Type+event.ID, 0) {
			return KeyVersion{}, errorf(ErrInvalidArg, "an event's type or id has a NUL")
		}
		rows[i] = NewEvent{value, event.Headers, event.Timestamp}.row()
		rows[i].Type, rows[i].ID, rows[i].ContentType = event.Type, event.ID, contentType
	}
	return s.append(ctx, key, expected, rows)
}

// EventTypes decodes events into structs. E is an interface that they implement, or any.
type EventTypes[E any] struct{ byName map[string]reflect.Type }

// NewEventTypes takes a value of each struct. For a pointer, Decode returns pointers.
func NewEventTypes[E any](samples ...E) (*EventTypes[E], error) {
	types := &EventTypes[E]{byName: map[string]reflect.Type{}}
	for _, sample := range samples {
		kind := reflect.TypeOf(sample)
		name, err := eventTypeOf(kind)
		if err != nil {
			return nil, errorf(ErrInvalidArg, "%v cannot be an event: %v", kind, err)
		}
		if other, exists := types.byName[name]; exists && other != kind {
			return nil, errorf(ErrInvalidArg, "%v and %v both have the event type %q; give one "+
				"the method EventType", other, kind, name)
		}
		types.byName[name] = kind
	}
	return types, nil
}

// Decode returns the struct that the event's type names. It fails with ErrValueDeserialization
// for a record without a type, an unknown type, or a value that does not fit.
func (t *EventTypes[E]) Decode(m Message) (event E, err error) {
	name, reason := EventType(m), ""
	if kind, known := t.byName[name]; name == "" {
		reason = "it has no type (the header ce_type)"
	} else if !known {
		reason = fmt.Sprintf("its type %q is not among the event types", name)
	} else if value, err := decodeEvent(kind, m.Value); err != nil {
		reason = err.Error()
	} else {
		return value.Interface().(E), nil
	}
	return event, errorf(ErrValueDeserialization, "cannot decode the event at offset %d of "+
		"partition %d: %s. To read past it, call Decode on each event",
		m.TopicPartition.Offset, m.TopicPartition.Partition, reason)
}

// DecodeAll decodes the events of a History.
func (t *EventTypes[E]) DecodeAll(messages []Message) (events []E, err error) {
	events = make([]E, len(messages))
	for i, m := range messages {
		if events[i], err = t.Decode(m); err != nil {
			return nil, err
		}
	}
	return events, nil
}

// EventType returns an event's header ce_type, or "".
func EventType(m Message) string { return lastHeader(m, "ce_type") }

// EventID returns an event's header ce_id, or "".
func EventID(m Message) string { return lastHeader(m, "ce_id") }

func lastHeader(m Message, name string) string {
	for _, header := range slices.Backward(m.Headers) {
		if header.Key == name {
			return string(header.Value)
		}
	}
	return ""
}

// eventTypeOf asks a zero value, so that the name does not depend on an event's contents.
func eventTypeOf(kind reflect.Type) (string, error) {
	if kind != nil && kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	if kind == nil || kind.Kind() != reflect.Struct {
		return "", fmt.Errorf("it is not a struct")
	}
	name := kind.Name()
	if named, ok := reflect.New(kind).Interface().(interface{ EventType() string }); ok {
		name = named.EventType()
	}
	if name == "" {
		return "", fmt.Errorf("it has no name")
	}
	return name, nil
}

func encodeEvent(event any) (value []byte, name string, err error) {
	given := reflect.ValueOf(event)
	if name, err = eventTypeOf(reflect.TypeOf(event)); err != nil {
		return nil, "", err
	}
	if given.Kind() == reflect.Pointer && given.IsNil() {
		return nil, "", fmt.Errorf("it is nil")
	}
	if value, err = json.Marshal(event); err != nil {
		return nil, "", err
	}
	value = structs.ToColumns(value, given.Type())
	read, err := decodeEvent(given.Type(), value)
	if err != nil {
		return nil, "", fmt.Errorf("it could not be read back: %w", err)
	}
	if path, differs := difference(given, read, 0); differs {
		return nil, "", fmt.Errorf("%s%s would be read back with another value; export it "+
			"without the tag \"-\", and give it a type whose JSON has all of it", name, path)
	}
	return value, name, nil
}

func decodeEvent(kind reflect.Type, value []byte) (reflect.Value, error) {
	target := reflect.New(kind)
	if err := json.Unmarshal(structs.FromColumns(value, kind), target.Interface()); err != nil {
		return reflect.Value{}, err
	}
	if kind.Kind() == reflect.Pointer && target.Elem().IsNil() {
		return reflect.Value{}, fmt.Errorf("its value is null")
	}
	return target.Elem(), nil
}
