package flow

import (
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// Properties holds the settings that serializers and deserializers share.
type Properties struct {
	Rules        map[string]string
	Strategy     serde.SubjectNameStrategyType
	StrategyConf map[string]string
}

// Writing returns a serializer's properties.
func Writing(c *serde.SerializerConfig) Properties {
	return Properties{c.RuleConfig, c.SubjectNameStrategyType, c.SubjectNameStrategyConfig}
}

// Reading returns a deserializer's properties.
func Reading(c *serde.DeserializerConfig) Properties {
	return Properties{c.RuleConfig, c.SubjectNameStrategyType, c.SubjectNameStrategyConfig}
}

// Prepare configures the rule registry and the subject name strategy.
func (p Properties) Prepare(
	s *serde.Serde, fields serde.FieldTransformer, recordName serde.RecordNameFunc,
) error {
	s.FieldTransformer = fields
	if err := s.SetRuleRegistry(serde.GlobalRuleRegistry(), p.Rules); err != nil {
		return err
	}
	return s.ConfigureSubjectNameStrategy(p.Strategy, p.StrategyConf, recordName)
}
