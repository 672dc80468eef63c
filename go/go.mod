module github.com/wellhead-io/wellhead/go

go 1.24

// Only the schemaregistry packages use these; kafka and streams have no dependencies.
require (
	// Rules in CEL; Google's own.
	cel.dev/cel-go v0.33.4
	// Avro: the runtime of the generated types in serde/avro.
	github.com/actgardner/gogen-avro/v10 v10.2.1
	// Reads Protobuf files, which a registry gives as text.
	github.com/bufbuild/protocompile v0.14.1
	// The type of SchemaID.GUID.
	github.com/google/uuid v1.6.0
	// Avro: programs give avrov2 schemas of its type.
	github.com/hamba/avro/v2 v2.30.0
	// Avro schemas of structs in serde/avro, identical to those of confluent-kafka-go.
	github.com/heetch/avro v0.4.5
	// JSON Schemas of structs, identical to those of confluent-kafka-go.
	github.com/invopop/jsonschema v0.14.0
	// Writes Protobuf files, identical to those of confluent-kafka-go. Its v2 needs Go 1.26.
	github.com/jhump/protoreflect v1.17.0
	// Checks JSON; knows all drafts.
	github.com/santhosh-tekuri/jsonschema/v6 v6.0.3
	// Rules in JSONata, as in confluent-kafka-go.
	github.com/xiatechs/jsonata-go v1.8.8
	// OAuth client credentials.
	golang.org/x/oauth2 v0.30.0
	// The files google/type/*.proto, which schemas may import.
	google.golang.org/genproto v0.0.0-20240325203815-454cdb8f5daa
	// Protobuf.
	google.golang.org/protobuf v1.36.12
)

require (
	cel.dev/expr v0.25.1 // indirect
	github.com/antlr4-go/antlr/v4 v4.13.1 // indirect
	github.com/bahlo/generic-list-go v0.2.0 // indirect
	github.com/buger/jsonparser v1.1.2 // indirect
	github.com/go-viper/mapstructure/v2 v2.4.0 // indirect
	github.com/goccy/go-json v0.10.2 // indirect
	github.com/golang/protobuf v1.5.4 // indirect
	github.com/json-iterator/go v1.1.12 // indirect
	github.com/modern-go/concurrent v0.0.0-20180306012644-bacd9c7ef1dd // indirect
	github.com/modern-go/reflect2 v1.0.2 // indirect
	github.com/ncruces/go-strftime v0.1.9 // indirect
	github.com/pb33f/ordered-map/v2 v2.3.1 // indirect
	github.com/shopspring/decimal v1.3.1 // indirect
	go.yaml.in/yaml/v3 v3.0.4 // indirect
	go.yaml.in/yaml/v4 v4.0.0-rc.2 // indirect
	golang.org/x/exp v0.0.0-20240823005443-9b4947da3948 // indirect
	golang.org/x/sync v0.16.0 // indirect
	golang.org/x/text v0.22.0 // indirect
	google.golang.org/genproto/googleapis/api v0.0.0-20240826202546-f6391c0de4c7 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20240826202546-f6391c0de4c7 // indirect
)
