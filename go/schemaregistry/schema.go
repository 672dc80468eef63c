package schemaregistry

import (
	"encoding/json"
	"slices"
	"strings"
)

// SchemaInfo is a schema with its references, metadata and rules. An empty SchemaType means AVRO.
type SchemaInfo struct {
	Schema     string      `json:"schema,omitempty"`
	SchemaType string      `json:"schemaType,omitempty"`
	References []Reference `json:"references,omitempty"`
	Metadata   *Metadata   `json:"metadata,omitempty"`
	RuleSet    *RuleSet    `json:"ruleSet,omitempty"`
}

// SchemaMetadata is a registered schema with its ID, subject and version.
type SchemaMetadata struct {
	SchemaInfo
	ID      int    `json:"id,omitempty"`
	GUID    string `json:"guid,omitempty"`
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
}

// Reference names a version of a subject that a schema imports, as Name.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// SubjectAndVersion identifies one registration of a schema.
type SubjectAndVersion struct {
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
}

// Metadata annotates a schema. The keys of Tags are field paths, with the wildcards * and **.
type Metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// Rule is a data contract rule. Kind is CONDITION or TRANSFORM, and Type selects the executor.
type Rule struct {
	Name string `json:"name,omitempty"`
	Doc  string `json:"doc,omitempty"`
	Kind string `json:"kind,omitempty"`
	Mode string `json:"mode,omitempty"`
	Type string `json:"type,omitempty"`
	// Tags select the fields that the rule applies to.
	Tags   []string          `json:"tags,omitempty"`
	Params map[string]string `json:"params,omitempty"`
	Expr   string            `json:"expr,omitempty"`
	// OnSuccess and OnFailure name an action, or two comma-separated actions for a bidirectional
	// rule.
	OnSuccess string `json:"onSuccess,omitempty"`
	OnFailure string `json:"onFailure,omitempty"`
	Disabled  bool   `json:"disabled,omitempty"`
}

// RuleSet holds a schema's migration, domain and encoding rules.
type RuleSet struct {
	MigrationRules []Rule `json:"migrationRules,omitempty"`
	DomainRules    []Rule `json:"domainRules,omitempty"`
	EncodingRules  []Rule `json:"encodingRules,omitempty"`
	EnableAt       string `json:"enableAt,omitempty"`
}

// RulePhase selects a list of a RuleSet.
type RulePhase = int

// Rule phases.
const (
	MigrationPhase = 1
	DomainPhase    = 2
	EncodingPhase  = 3
)

// RuleMode determines when a rule runs.
type RuleMode = int

// Rule modes. UpDown and WriteRead are bidirectional.
const (
	Upgrade   = 1
	Downgrade = 2
	UpDown    = 3
	Write     = 4
	Read      = 5
	WriteRead = 6
)

var modes = map[string]RuleMode{
	"UPGRADE": Upgrade, "DOWNGRADE": Downgrade, "UPDOWN": UpDown,
	"WRITE": Write, "READ": Read, "WRITEREAD": WriteRead,
}

// ParseMode parses the mode of a Rule.
func ParseMode(mode string) (RuleMode, bool) {
	known, ok := modes[strings.ToUpper(mode)]
	return known, ok
}

// HasRules reports whether any rule of the phase runs in the mode.
func (r *RuleSet) HasRules(phase RulePhase, mode RuleMode) bool {
	both := map[RuleMode]RuleMode{
		Upgrade: UpDown, Downgrade: UpDown, Write: WriteRead, Read: WriteRead,
	}
	lists := map[RulePhase][]Rule{
		MigrationPhase: r.MigrationRules, DomainPhase: r.DomainRules, EncodingPhase: r.EncodingRules,
	}
	return slices.ContainsFunc(lists[phase], func(rule Rule) bool {
		of, ok := ParseMode(rule.Mode)
		return ok && (of == mode || of == both[mode])
	})
}

// schemaKey is a comparable key for a schema in a subject. Building it does not allocate unless the
// schema has references, metadata or rules.
type schemaKey struct {
	subject, kind, schema, more string
}

func keyOf(subject string, s *SchemaInfo) schemaKey {
	key := schemaKey{subject: subject, kind: s.SchemaType, schema: s.Schema}
	if key.kind == "" {
		key.kind = "AVRO"
	}
	if len(s.References) != 0 || s.Metadata != nil || s.RuleSet != nil {
		more := SchemaInfo{References: s.References, Metadata: s.Metadata, RuleSet: s.RuleSet}
		text, err := json.Marshal(more)
		if err != nil {
			panic(err) // These types always marshal.
		}
		key.more = string(text)
	}
	return key
}

// has reports whether a schema's metadata has these properties.
func (m *Metadata) has(wanted map[string]string) bool {
	if m == nil {
		return len(wanted) == 0
	}
	for name, value := range wanted {
		if known, ok := m.Properties[name]; !ok || known != value {
			return false
		}
	}
	return true
}
