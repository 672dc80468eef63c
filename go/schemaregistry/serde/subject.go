package serde

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
	"github.com/wellhead-io/wellhead/go/schemaregistry/rest"
)

// SubjectNameStrategyType selects how subjects are named.
type SubjectNameStrategyType int

const (
	// NoStrategyType is the default: AssociatedNameStrategyType.
	NoStrategyType SubjectNameStrategyType = iota
	// TopicNameStrategyType is the topic with -key or -value.
	TopicNameStrategyType
	// RecordNameStrategyType is the name of the record.
	RecordNameStrategyType
	// TopicRecordNameStrategyType is the topic, a hyphen, and the name of the record.
	TopicRecordNameStrategyType
	// AssociatedNameStrategyType is the topic's associated subject, or else TopicNameStrategyType.
	AssociatedNameStrategyType
)

const (
	// KafkaClusterIDConfig names the topic's cluster, if the registry serves several.
	KafkaClusterIDConfig = "subject.name.strategy.kafka.cluster.id"
	// NamespaceWildcard matches any cluster. It is the default.
	NamespaceWildcard = "-"
	// FallbackTypeConfig is the strategy for topics without an association.
	FallbackTypeConfig = "subject.name.strategy.fallback.type"
	// DefaultCacheCapacity is the number of subjects that AssociatedNameStrategy caches.
	DefaultCacheCapacity = 1000
)

// SubjectNameStrategyFunc returns a subject, or "" if it depends on a schema that is not known yet.
type SubjectNameStrategyFunc func(topic string, serdeType Type,
	schema schemaregistry.SchemaInfo) (string, error)

// RecordNameFunc returns the name of the record that a schema describes.
type RecordNameFunc func(schema schemaregistry.SchemaInfo) (string, error)

var strategyNames = []string{"NONE", "TOPIC", "RECORD", "TOPIC_RECORD", "ASSOCIATED"}

// ParseSubjectNameStrategyType parses a strategy name. An empty string means TOPIC.
func ParseSubjectNameStrategyType(s string) (SubjectNameStrategyType, error) {
	if s == "" {
		return TopicNameStrategyType, nil
	}
	at := slices.Index(strategyNames, strings.ToUpper(s))
	if at < 0 {
		return NoStrategyType, fmt.Errorf("unrecognized subject name strategy type: %q is not one of %s",
			s, strings.Join(strategyNames, ", "))
	}
	return SubjectNameStrategyType(at), nil
}

// StrategyFunc returns the strategy for a type. For associations, use AssociatedNameStrategy.
func StrategyFunc(strategyType SubjectNameStrategyType,
	getRecordName RecordNameFunc) (SubjectNameStrategyFunc, error) {
	byRecord := map[SubjectNameStrategyType]func(RecordNameFunc) SubjectNameStrategyFunc{
		RecordNameStrategyType:      RecordNameStrategy,
		TopicRecordNameStrategyType: TopicRecordNameStrategy,
	}
	if strategyType == NoStrategyType {
		return nil, nil
	}
	strategy := byRecord[strategyType]
	if strategy == nil {
		return TopicNameStrategy, nil
	}
	if getRecordName == nil {
		return nil, fmt.Errorf("the strategy %s requires a RecordNameFunc",
			strategyNames[strategyType])
	}
	return strategy(getRecordName), nil
}

// ConfigureSubjectNameStrategy sets the subject name strategy.
func (s *Serde) ConfigureSubjectNameStrategy(strategyType SubjectNameStrategyType,
	config map[string]string, getRecordName RecordNameFunc) (err error) {
	if strategyType == NoStrategyType || strategyType == AssociatedNameStrategyType {
		s.SubjectNameStrategy, err = AssociatedNameStrategy(s.Client, config, getRecordName)
	} else {
		s.SubjectNameStrategy, err = StrategyFunc(strategyType, getRecordName)
	}
	return err
}

// TopicNameStrategy returns the topic with -key or -value.
func TopicNameStrategy(topic string, serdeType Type, _ schemaregistry.SchemaInfo) (string, error) {
	if serdeType == KeySerde {
		return topic + "-key", nil
	}
	return topic + "-value", nil
}

// RecordNameStrategy returns the name of the record.
func RecordNameStrategy(getRecordName RecordNameFunc) SubjectNameStrategyFunc {
	return func(_ string, _ Type, schema schemaregistry.SchemaInfo) (string, error) {
		if schema.Schema == "" {
			return "", nil
		}
		return getRecordName(schema)
	}
}

// TopicRecordNameStrategy returns the topic, a hyphen, and the name of the record.
func TopicRecordNameStrategy(getRecordName RecordNameFunc) SubjectNameStrategyFunc {
	return func(topic string, _ Type, schema schemaregistry.SchemaInfo) (string, error) {
		if schema.Schema == "" {
			return "", nil
		}
		name, err := getRecordName(schema)
		return topic + "-" + name, err
	}
}

// AssociatedNameStrategy uses the subject associated with a topic, or else the FallbackTypeConfig
// strategy. It caches the lookup for each topic.
func AssociatedNameStrategy(client schemaregistry.Client, config map[string]string,
	getRecordName RecordNameFunc) (SubjectNameStrategyFunc, error) {
	cluster := config[KafkaClusterIDConfig]
	if cluster == "" {
		cluster = NamespaceWildcard
	}
	kind, err := ParseSubjectNameStrategyType(config[FallbackTypeConfig])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", FallbackTypeConfig, err)
	}
	otherwise, err := StrategyFunc(kind, getRecordName)
	if err != nil {
		return nil, err
	}
	type cacheKey struct {
		topic string
		kind  Type
	}
	known, err := cache.NewLRUCache(DefaultCacheCapacity)
	if err != nil {
		return nil, err
	}
	return func(topic string, kind Type, schema schemaregistry.SchemaInfo) (string, error) {
		if topic == "" {
			return "", nil
		}
		at := cacheKey{topic, kind}
		bound, ok := known.Get(at)
		if !ok {
			found, err := associatedSubject(client, topic, cluster, kind)
			if err != nil {
				return "", err
			}
			bound = found
			known.Put(at, bound)
		}
		if bound != "" {
			return bound.(string), nil
		}
		if otherwise == nil {
			return "", fmt.Errorf("no associated subject found for topic %s", topic)
		}
		return otherwise(topic, kind, schema)
	}, nil
}

// associatedSubject returns the subject associated with a topic, or "".
func associatedSubject(client schemaregistry.Client, topic, cluster string, kind Type) (string, error) {
	of := "value"
	if kind == KeySerde {
		of = "key"
	}
	types := []string{of}
	found, err := client.GetAssociationsByResourceName(topic, cluster, "topic", types, "", 0, -1)
	restErr, ok := errors.AsType[*rest.Error](err)
	if ok && (restErr.HasStatus(404) || restErr.HasStatus(405)) {
		return "", nil // Most registries do not support associations.
	}
	if err != nil {
		return "", fmt.Errorf("the subject of topic %s: %w", topic, err)
	}
	switch len(found) {
	case 0:
		return "", nil
	case 1:
		return found[0].Subject, nil
	}
	return "", fmt.Errorf("multiple associated subjects found for topic %s: %s and %s. Set %s "+
		"to select the cluster", topic, found[0].Subject, found[1].Subject, KafkaClusterIDConfig)
}
