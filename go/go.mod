module github.com/wellhead-io/wellhead/go

go 1.27

// Only the schemaregistry packages use these; kafka and streams have no dependencies.
require (
	// Rules in CEL; Google's own.
	cel.dev/cel-go v0.33.5
	// Avro: the runtime of the generated types in serde/avro.
	github.com/actgardner/gogen-avro/v10 v10.2.1
	// Reads Protobuf files, which a registry gives as text.
	github.com/bufbuild/protocompile v0.14.1
	// The type of SchemaID.GUID in confluent-kafka-go, so the standard uuid cannot replace it.
	github.com/google/uuid v1.6.0
	// Avro: programs give avrov2 schemas of its type.
	github.com/hamba/avro/v2 v2.31.0
	// Avro schemas of structs in serde/avro, identical to those of confluent-kafka-go.
	github.com/heetch/avro v0.4.79
	// JSON Schemas of structs, identical to those of confluent-kafka-go.
	github.com/invopop/jsonschema v0.14.0
	// Writes Protobuf files, identical to those of confluent-kafka-go. Its v2 writes some files
	// differently, which would give them new schema ids: see TestSchemaTextIsStable.
	github.com/jhump/protoreflect v1.19.0
	// Checks JSON; knows all drafts.
	github.com/santhosh-tekuri/jsonschema/v6 v6.0.3
	// Rules in JSONata, as in confluent-kafka-go.
	github.com/xiatechs/jsonata-go v1.8.8
	// OAuth client credentials.
	golang.org/x/oauth2 v0.38.0
	// The files google/type/*.proto, which schemas may import. Later versions change their
	// options, so a message such as google.type.Money would get a new schema id.
	google.golang.org/genproto v0.0.0-20240325203815-454cdb8f5daa
	// Protobuf.
	google.golang.org/protobuf v1.36.12
)

require (
	cel.dev/expr v0.27.0 // indirect
	github.com/antlr4-go/antlr/v4 v4.13.1 // indirect
	github.com/bahlo/generic-list-go v0.2.0 // indirect
	github.com/buger/jsonparser v1.8.0 // indirect
	github.com/go-viper/mapstructure/v2 v2.6.0 // indirect
	github.com/goccy/go-json v0.12.0 // indirect
	github.com/golang/protobuf v1.5.4 // indirect
	github.com/jhump/protoreflect/v2 v2.0.0-beta.1 // indirect
	github.com/json-iterator/go v1.1.12 // indirect
	github.com/modern-go/concurrent v0.0.0-20180306012644-bacd9c7ef1dd // indirect
	github.com/modern-go/reflect2 v1.0.2 // indirect
	github.com/ncruces/go-strftime v1.3.0 // indirect
	github.com/pb33f/go-yaml v0.2.0 // indirect
	github.com/pb33f/ordered-map/v2 v2.3.2 // indirect
	github.com/petermattis/goid v0.0.0-20261202000921-637b57f4e54c // indirect
	github.com/shopspring/decimal v1.6.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/exp v0.0.0-20261211212107-2c960c75c82f // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	google.golang.org/genproto/googleapis/api v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // indirect
)
