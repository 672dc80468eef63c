// Package confluent defines the Protobuf metadata options of "confluent/meta.proto".
package confluent

//go:generate go run ./generate
