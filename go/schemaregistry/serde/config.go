package serde

// SerializerConfig holds the settings of all serializers. NewSerializerConfig sets the defaults.
type SerializerConfig struct {
	// AutoRegisterSchemas registers a message's schema; otherwise it must already exist. The next
	// three settings take precedence.
	AutoRegisterSchemas bool
	// UseSchemaID is the id of the schema to write with; -1 is none.
	UseSchemaID int
	// UseLatestVersion writes with the subject's newest schema.
	UseLatestVersion bool
	// UseLatestWithMetadata writes with the newest schema that has these metadata properties.
	UseLatestWithMetadata map[string]string
	// NormalizeSchemas makes the registry normalize schemas before it compares them.
	NormalizeSchemas bool
	// RuleConfig is passed to rule executors.
	RuleConfig map[string]string
	// SubjectNameStrategyType selects the subject; see ConfigureSubjectNameStrategy.
	SubjectNameStrategyType   SubjectNameStrategyType
	SubjectNameStrategyConfig map[string]string
}

// NewSerializerConfig returns the defaults, which register schemas automatically.
func NewSerializerConfig() *SerializerConfig {
	return &SerializerConfig{AutoRegisterSchemas: true, UseSchemaID: -1}
}

// DeserializerConfig holds the settings of all deserializers.
type DeserializerConfig struct {
	// UseLatestVersion uses the subject's newest schema as the reader schema.
	UseLatestVersion bool
	// UseLatestWithMetadata uses the newest schema that has these metadata properties.
	UseLatestWithMetadata map[string]string
	// RuleConfig is passed to rule executors.
	RuleConfig map[string]string
	// SubjectNameStrategyType selects the subject; see ConfigureSubjectNameStrategy.
	SubjectNameStrategyType   SubjectNameStrategyType
	SubjectNameStrategyConfig map[string]string
}

// NewDeserializerConfig returns the defaults, which read with the writer schema.
func NewDeserializerConfig() *DeserializerConfig { return &DeserializerConfig{} }
