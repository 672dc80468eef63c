//go:build cgo

package streams

// WrittenUnder adds Avro writer schemas.
//
// Deprecated: Use [Format.WithWriterSchemas].
func (f Format) WrittenUnder(schemas map[int]string) Format { return f.WithWriterSchemas(schemas) }
