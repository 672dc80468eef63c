package avrov2

import (
	"github.com/hamba/avro/v2"

	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/scan"
)

// check validates a payload against its schema.
func check(schema avro.Schema, message []byte) error {
	return skipValue(&scan.Message{Rest: message}, schema, 0)
}

// skipValue validates and skips one encoded value.
func skipValue(m *scan.Message, schema avro.Schema, depth int) error {
	if err := scan.Depth(depth); err != nil {
		return err
	}
	switch schema := schema.(type) {
	case *avro.RefSchema:
		return skipValue(m, schema.Schema(), depth+1)
	case *avro.RecordSchema:
		for _, field := range schema.Fields() {
			if err := skipValue(m, field.Type(), depth+1); err != nil {
				return err
			}
		}
		return nil
	case *avro.UnionSchema:
		branch, err := m.Branch(len(schema.Types()))
		if err != nil {
			return err
		}
		return skipValue(m, schema.Types()[branch], depth+1)
	case *avro.ArraySchema:
		return m.Items(func() error { return skipValue(m, schema.Items(), depth+1) })
	case *avro.MapSchema:
		return m.Entries(func() error { return skipValue(m, schema.Values(), depth+1) })
	case *avro.FixedSchema:
		return m.Skip(int64(schema.Size()))
	}
	switch schema.Type() {
	case avro.String, avro.Bytes:
		return m.Text()
	case avro.Int, avro.Long, avro.Enum:
		_, err := m.Long()
		return err
	case avro.Boolean:
		return m.Skip(1)
	case avro.Float:
		return m.Skip(4)
	case avro.Double:
		return m.Skip(8)
	}
	return nil // A null.
}
