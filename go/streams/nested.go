//go:build cgo

package streams

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/internal/structs"
)

// Struct returns the type of structs with the given fields.
func Struct(members ColumnSet) Type {
	fields := members.fields()
	texts := make([]string, len(fields))
	for i, f := range fields {
		texts[i] = cabi.MemberType(f.Name, f.Type.String())
	}
	return withDefaults("struct<"+strings.Join(texts, ", ")+">", defaultsOf(fields))
}

// Map returns the type of maps. Keys are String, Int or Bool.
func Map(key, value Type) Type {
	return withDefaults("map<"+key.String()+", "+value.String()+">", value.nestedDefaults())
}

// AddNested adds a column that the function declared as a Struct, Map or List. The values are
// converted as encoding/json does, and nil is null. Until then the batch holds their JSON texts.
// A field such as LastAt also fills a member that is declared as last_at.
func (b *Batch) AddNested(name string, values []any) *Batch {
	texts := make([]string, len(values))
	types := make([]reflect.Type, len(values))
	for i, v := range values {
		types[i] = reflect.TypeOf(v)
		text, err := json.Marshal(v)
		if err != nil && b.err == nil {
			b.err = fmt.Errorf("the column %q, row %d: %w", name, i, err)
		}
		texts[i] = string(text)
	}
	b.nested = append(b.nested, nestedColumn{name, texts, types})
	return b.AddStrings(name, texts, nil)
}

// nestedColumn has the JSON text and the Go type of each value of an AddNested call.
type nestedColumn struct {
	name  string
	texts []string
	types []reflect.Type
}

// useDeclaredNames renames the struct fields that the declaration spells in snake case.
func (b *Batch) useDeclaredNames(declared []Field) {
	for _, c := range b.nested {
		column, found := find(declared, c.name)
		if !found {
			column, _ = find(declared, "") // the result of a SQL function
		}
		members := map[string]bool{}
		for _, match := range memberName.FindAllStringSubmatch(column.Type.String(), -1) {
			members[match[1]] = true
		}
		name := func(f structs.Field) string {
			if members[f.Column] && !members[f.Name] {
				return f.Column
			}
			return f.Name
		}
		for i := 0; len(members) > 0 && i < len(c.texts); i++ {
			c.texts[i] = string(structs.Rename([]byte(c.texts[i]), c.types[i], name))
		}
	}
	b.nested = nil
}

var memberName = regexp.MustCompile(`([\pL\pN_]+)"?\s*:`)

// objectAt returns one row of a struct or map column.
func objectAt(c *cabi.Column, row int) map[string]any {
	out := map[string]any{}
	for _, member := range c.Members {
		out[member.Name] = value(member, row)
	}
	if c.Items != nil {
		keys, values := c.Items.Members[0], c.Items.Members[1]
		for i := int(c.Offsets[row]); i < int(c.Offsets[row+1]); i++ {
			out[fmt.Sprint(value(keys, i))] = value(values, i)
		}
	}
	return out
}
