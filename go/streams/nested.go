//go:build cgo

package streams

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// Struct returns the type of structs with the given fields.
func Struct(members ColumnSet) Type {
	fields := members.fields()
	texts := make([]string, len(fields))
	for i, f := range fields {
		texts[i] = cabi.MemberType(f.Name, string(f.Type))
	}
	return Type("struct<" + strings.Join(texts, ", ") + ">")
}

// Map returns the type of maps. Keys are String, Int or Bool.
func Map(key, value Type) Type { return "map<" + key + ", " + value + ">" }

// AddNested adds a column that the function declared as a Struct, Map or List. The values are
// converted as encoding/json does, and nil is null. Until then the batch holds their JSON texts.
func (b *Batch) AddNested(name string, values []any) *Batch {
	texts := make([]string, len(values))
	for i, v := range values {
		text, err := json.Marshal(v)
		if err != nil && b.err == nil {
			b.err = fmt.Errorf("the column %q, row %d: %w", name, i, err)
		}
		texts[i] = string(text)
	}
	return b.AddStrings(name, texts, nil)
}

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
