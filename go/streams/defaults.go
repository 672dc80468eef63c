//go:build cgo

package streams

import (
	"encoding/json"
	"strings"
)

// A Type that FieldsOf has derived may end with the defaults of omitted fields, after
// defaultsSeparator. They are part of the Type so that they survive Struct, List and Map.
const defaultsSeparator = "\x00"

// fieldDefault is the value of a field that a JSON record omits.
type fieldDefault struct {
	// Path names struct members. In a Type, an empty path stands for the column itself.
	Path []string `json:"path"`
	JSON string   `json:"json"`
}

// String returns the type's name, such as list<int>.
func (t Type) String() string {
	name, _, _ := strings.Cut(string(t), defaultsSeparator)
	return name
}

// MarshalText returns the type's name.
func (t Type) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

func (t Type) defaults() (defaults []fieldDefault) {
	if _, text, found := strings.Cut(string(t), defaultsSeparator); found {
		_ = json.Unmarshal([]byte(text), &defaults) // withDefaults wrote it.
	}
	return defaults
}

func withDefaults(name string, defaults []fieldDefault) Type {
	if len(defaults) == 0 {
		return Type(name)
	}
	text, _ := json.Marshal(defaults) // They consist of strings.
	return Type(name + defaultsSeparator + string(text))
}

// nestedDefaults omits the default of the column itself, which an element does not inherit.
func (t Type) nestedDefaults() (nested []fieldDefault) {
	for _, d := range t.defaults() {
		if len(d.Path) > 0 {
			nested = append(nested, d)
		}
	}
	return nested
}

// defaultsOf returns the defaults of fields, with paths that begin with the fields' names.
func defaultsOf(fields []Field) (all []fieldDefault) {
	for _, f := range fields {
		for _, d := range f.Type.defaults() {
			all = append(all, fieldDefault{append([]string{f.Name}, d.Path...), d.JSON})
		}
	}
	return all
}
