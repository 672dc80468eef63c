package schemaregistry

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Compatibility is a subject's compatibility level.
type Compatibility int

// Compatibility levels. The constants are untyped, as in confluent-kafka-go.
const (
	_ = iota
	// None disables compatibility checks.
	None
	// Backward requires that the new schema can read data written with the latest version.
	Backward
	// Forward requires that the latest version can read data written with the new schema.
	Forward
	// Full requires both Backward and Forward.
	Full
	// The transitive levels check all versions, not only the latest.
	BackwardTransitive
	ForwardTransitive
	FullTransitive
)

var levels = []string{
	"", "NONE", "BACKWARD", "FORWARD", "FULL",
	"BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE",
}

// String returns the level's name, such as "BACKWARD".
func (c Compatibility) String() string {
	if c < 0 || int(c) >= len(levels) {
		return fmt.Sprintf("Compatibility(%d)", int(c))
	}
	return levels[c]
}

// ParseString parses a level's name.
func (c *Compatibility) ParseString(val string) error {
	at := slices.Index(levels, val)
	if at < 0 {
		return fmt.Errorf("unknown compatibility level %q: expected one of %v", val, levels[1:])
	}
	*c = Compatibility(at)
	return nil
}

// MarshalJSON encodes the level as its name.
func (c Compatibility) MarshalJSON() ([]byte, error) {
	if c <= 0 || int(c) >= len(levels) {
		return nil, fmt.Errorf("invalid compatibility level %d", int(c))
	}
	return json.Marshal(levels[c])
}

// UnmarshalJSON decodes a level from its name.
func (c *Compatibility) UnmarshalJSON(b []byte) error {
	var text string
	if err := json.Unmarshal(b, &text); err != nil {
		return err
	}
	return c.ParseString(text)
}

// ServerConfig is a subject's or the registry's configuration. Updates use CompatibilityUpdate, and
// reads return CompatibilityLevel.
type ServerConfig struct {
	Alias               string        `json:"alias,omitempty"`
	Normalize           bool          `json:"normalize,omitempty"`
	CompatibilityUpdate Compatibility `json:"compatibility,omitempty"`
	CompatibilityLevel  Compatibility `json:"compatibilityLevel,omitempty"`
	CompatibilityGroup  string        `json:"compatibilityGroup,omitempty"`
	DefaultMetadata     *Metadata     `json:"defaultMetadata,omitempty"`
	OverrideMetadata    *Metadata     `json:"overrideMetadata,omitempty"`
	DefaultRuleSet      *RuleSet      `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet     *RuleSet      `json:"overrideRuleSet,omitempty"`
}
