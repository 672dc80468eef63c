// Package schemaregistry is a client of a schema registry: the names, fields and bytes are those of
// confluent-kafka-go, so that a program changes its import line.
//
//	client, err := schemaregistry.NewClient(schemaregistry.NewConfig("http://127.0.0.1:8081"))
//
// The packages under serde write and read messages with it: avrov2, avro, jsonschema and protobuf.
// Each needs libraries of its own, which only a program that imports the package has. mock:// is a
// registry in memory, for tests.
//
// WithContext gives a client whose calls end when a context does.
//
// A refusal of the registry is a *rest.Error. docs/guides/schemas.md has the differences.
package schemaregistry
