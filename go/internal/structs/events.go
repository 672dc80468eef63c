package structs

import (
	"bytes"
	"reflect"
	"slices"
)

// ToColumns gives the struct fields in text, the JSON of a value of type t, their columns' names.
func ToColumns(text raw, t reflect.Type) raw {
	return moveMembers(text, t, func(f Field) (from, to string) { return f.Name, f.Column })
}

// FromColumns is the inverse of ToColumns. A member that has its field's own name stays as it is.
func FromColumns(text raw, t reflect.Type) raw {
	return moveMembers(text, t, func(f Field) (from, to string) { return f.Column, f.Name })
}

// moveMembers changes nothing but names, unlike Rename and Unmarshal. It skips a type with its own
// encoding or decoding, and a field whose column is ambiguous.
func moveMembers(text raw, t reflect.Type, names func(Field) (from, to string)) raw {
	if t = Deref(t); !isComposite(t) || encodesItself(t) || decodesItself(t) {
		return text
	}
	isChanged := false
	move := func(value raw, t reflect.Type) raw {
		moved := moveMembers(value, t, names)
		isChanged = isChanged || !bytes.Equal(moved, value)
		return moved
	}
	var out raw
	if t.Kind() != reflect.Struct {
		out = mapElements(text, t, func(item raw) raw { return move(item, t.Elem()) })
	} else {
		out = rewrite(text, func(members object) object {
			for _, f := range Fields(t) {
				from, to := names(f)
				if members[from] != nil && members[to] == nil && !f.isAmbiguousIn(t) {
					members[to], isChanged = members[from], true
					delete(members, from)
				}
				if members[to] != nil {
					members[to] = move(members[to], f.Type)
				}
			}
			return members
		})
	}
	if !isChanged {
		return text
	}
	return out
}

// isAmbiguousIn reports whether another field has the same column, as UserID and UserId do.
func (f Field) isAmbiguousIn(t reflect.Type) bool {
	return slices.ContainsFunc(Fields(t), func(other Field) bool {
		return other.Name != f.Name && other.Column == f.Column
	})
}
