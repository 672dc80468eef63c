package structs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

type (
	raw    = json.RawMessage
	object = map[string]raw
)

// Rename gives the struct fields in text, the JSON of a value of type t, other names.
func Rename(text raw, t reflect.Type, name func(Field) string) raw {
	if t == nil || encodesItself(Deref(t)) {
		return text
	}
	if t = Deref(t); t.Kind() != reflect.Struct {
		return mapElements(text, t, func(item raw) raw { return Rename(item, t.Elem(), name) })
	}
	return rewrite(text, func(members object) object {
		out := object{}
		for _, f := range Fields(t) {
			if value, ok := members[f.Name]; ok {
				out[name(f)] = Rename(value, f.Type, name)
			}
		}
		return out
	})
}

// Unmarshal decodes text into v. It fails if a field gets no value, and is neither optional nor
// able to represent null.
func Unmarshal(text []byte, v any) error {
	var d decoder
	if v != nil {
		text = d.adapt(text, reflect.TypeOf(v))
	}
	if err := json.Unmarshal(text, v); err != nil || len(d.unset) == 0 {
		return err
	}
	return fmt.Errorf("%s: name the column in a json tag, use a pointer for null, or add omitzero "+
		"to the tag of an optional field", strings.Join(d.unset, ", "))
}

type decoder struct{ unset []string }

// adapt rewrites text into the form that encoding/json expects for t.
func (d *decoder) adapt(text raw, t reflect.Type) raw {
	switch t = Deref(t); {
	case t == reflect.TypeFor[time.Time]():
		if ms, err := strconv.ParseInt(string(text), 10, 64); err == nil {
			return strconv.AppendQuote(nil, time.UnixMilli(ms).UTC().Format(time.RFC3339Nano))
		}
		return text
	case !isComposite(t) || decodesItself(t):
		return text
	}
	// A query returns the JSON members of a struct column as strings.
	var embedded string
	if (bytes.HasPrefix(text, []byte(`"{`)) || bytes.HasPrefix(text, []byte(`"[`))) &&
		json.Unmarshal(text, &embedded) == nil && json.Valid([]byte(embedded)) {
		text = raw(embedded)
	}
	if t.Kind() == reflect.Struct {
		return rewrite(text, func(members object) object { return d.adaptStruct(members, t) })
	}
	return mapElements(text, t, func(item raw) raw { return d.adapt(item, t.Elem()) })
}

func (d *decoder) adaptStruct(members object, t reflect.Type) object {
	out := object{}
	for _, f := range Fields(t) {
		value := f.find(members)
		if value == nil {
			d.report(t, f, "has no column "+f.Column)
			continue
		}
		if string(value) == "null" && !isNullable(f.Type) {
			d.report(t, f, "cannot hold null")
		}
		out[f.Name] = d.adapt(value, f.Type)
	}
	return out
}

func (d *decoder) report(t reflect.Type, f Field, problem string) {
	text := strings.TrimPrefix(t.Name()+"."+f.Name, ".") + " " + problem
	if !f.Optional && !slices.Contains(d.unset, text) {
		d.unset = append(d.unset, text)
	}
}

// find prefers the member that encoding/json would choose, and then ignores underscores.
func (f Field) find(members object) raw {
	if value, ok := members[f.Name]; ok {
		return value
	}
	bare := func(name string) string { return strings.ReplaceAll(name, "_", "") }
	for _, matches := range []func(string) bool{
		func(name string) bool { return strings.EqualFold(name, f.Name) },
		func(name string) bool { return name == f.Column },
		func(name string) bool { return strings.EqualFold(bare(name), bare(f.Name)) },
	} {
		best := ""
		for name := range members {
			if name > best && matches(name) {
				best = name
			}
		}
		if best != "" {
			return members[best]
		}
	}
	return nil
}

func isNullable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return true
	}
	return t != reflect.TypeFor[time.Time]() && Implements[json.Unmarshaler](t)
}

// isComposite reports whether t is a struct or a container.
func isComposite(t reflect.Type) bool {
	kinds := []reflect.Kind{reflect.Struct, reflect.Slice, reflect.Array, reflect.Map}
	return slices.Contains(kinds, Deref(t).Kind())
}

// mapElements converts each element of a slice, array or map.
func mapElements(text raw, t reflect.Type, convert func(raw) raw) raw {
	if !isComposite(t) || !isComposite(t.Elem()) {
		return text
	}
	if t.Kind() == reflect.Map {
		return rewrite(text, func(members object) object {
			for name, value := range members {
				members[name] = convert(value)
			}
			return members
		})
	}
	return rewrite(text, func(items []raw) []raw {
		for i, item := range items {
			items[i] = convert(item)
		}
		return items
	})
}

// rewrite edits an object or an array. It leaves other text for encoding/json to accept or reject.
func rewrite[T object | []raw](text raw, edit func(T) T) raw {
	var parsed T
	if json.Unmarshal(text, &parsed) != nil || parsed == nil {
		return text
	}
	out, _ := json.Marshal(edit(parsed)) // All its parts are valid JSON.
	return out
}
