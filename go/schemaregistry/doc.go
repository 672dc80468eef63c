// Package schemaregistry is a schema registry client with the API and wire format of
// confluent-kafka-go.
//
//	client, err := schemaregistry.NewClient(schemaregistry.NewConfig("http://127.0.0.1:8081"))
//
// The serializers are in the packages under serde: avrov2, avro, jsonschema and protobuf. A program
// depends only on the libraries of those that it imports. The URL mock:// selects an in-memory
// registry for tests, and WithContext adds cancellation.
//
// Error responses have the type *rest.Error. docs/guides/schemas.md lists the differences from
// confluent-kafka-go.
package schemaregistry
