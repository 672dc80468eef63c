package serde

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
)

// RuleBase is the interface shared by rule executors and actions.
type RuleBase interface {
	// Configure is called with the properties of each client and serializer that may need it.
	Configure(clientConfig *schemaregistry.Config, config map[string]string) error
	// Type returns the name by which rules refer to it.
	Type() string
	Close() error
}

// RuleExecutor runs the rules of one type.
type RuleExecutor interface {
	RuleBase
	// Transform returns the new message or, for a condition, whether it holds.
	Transform(ctx RuleContext, msg interface{}) (interface{}, error)
}

// FieldRuleExecutor runs rules on individual fields. To implement it, embed
// AbstractFieldRuleExecutor and set its FieldRuleExecutor to your value.
type FieldRuleExecutor interface {
	RuleExecutor
	NewTransform(ctx RuleContext) (FieldTransform, error)
}

// FieldTransform returns a field's new value or, for a condition, whether it holds.
type FieldTransform interface {
	Transform(ctx RuleContext, fieldCtx FieldContext, fieldValue interface{}) (interface{}, error)
}

// FieldTransformer visits the fields of a message. Each format has its own.
type FieldTransformer func(ctx RuleContext, fieldTransform FieldTransform,
	msg interface{}) (interface{}, error)

// AbstractFieldRuleExecutor is the base of field rule executors.
type AbstractFieldRuleExecutor struct {
	FieldRuleExecutor
}

// Transform applies the executor to each matching field. If several rules have the same type, mode
// and tags, only the schema's first one transforms.
func (a *AbstractFieldRuleExecutor) Transform(ctx RuleContext,
	msg interface{}) (interface{}, error) {
	others := ctx.Rules[:ctx.Index]
	if ctx.RuleMode == schemaregistry.Read || ctx.RuleMode == schemaregistry.Downgrade {
		others = ctx.Rules[ctx.Index+1:]
	}
	done := func(other schemaregistry.Rule) bool {
		rule := ctx.Rule
		return len(rule.Tags) > 0 && slices.Equal(rule.Tags, other.Tags) && rule.Kind == kindTransform &&
			other.Kind == rule.Kind && other.Mode == rule.Mode && other.Type == rule.Type
	}
	if slices.ContainsFunc(others, done) {
		return msg, nil
	}
	if ctx.FieldTransformer == nil {
		return nil, errors.New("the rule applies to fields, but no FieldTransformer is set")
	}
	transform, err := a.NewTransform(ctx)
	if err != nil {
		return nil, err
	}
	return ctx.FieldTransformer(ctx, transform, msg)
}

// The kinds of rules.
const (
	kindTransform = "TRANSFORM"
	kindCondition = "CONDITION"
)

// RuleContext describes the rule being run, and the message's topic and schemas.
type RuleContext struct {
	EnabledEnv       string
	Source           *schemaregistry.SchemaInfo
	Target           *schemaregistry.SchemaInfo
	Subject          string
	Topic            string
	IsKey            bool
	RuleMode         schemaregistry.RuleMode
	Rule             *schemaregistry.Rule
	Index            int
	Rules            []schemaregistry.Rule
	FieldTransformer FieldTransformer
	fieldStack       []FieldContext
}

// GetParameter returns a parameter of the rule, or else a property of the schema's metadata.
func (r *RuleContext) GetParameter(name string) *string {
	value, ok := r.Rule.Params[name]
	if !ok && r.Target != nil && r.Target.Metadata != nil {
		value, ok = r.Target.Metadata.Properties[name]
	}
	if !ok {
		return nil
	}
	return &value
}

// GetTags returns the tags that the schema's metadata assigns to a field.
func (r *RuleContext) GetTags(fullName string) map[string]bool {
	tags := map[string]bool{}
	if r.Target == nil || r.Target.Metadata == nil {
		return tags
	}
	for pattern, given := range r.Target.Metadata.Tags {
		if match(fullName, pattern) {
			for _, tag := range given {
				tags[tag] = true
			}
		}
	}
	return tags
}

// CurrentField returns the field being visited, or nil.
func (r *RuleContext) CurrentField() *FieldContext {
	if len(r.fieldStack) == 0 {
		return nil
	}
	return &r.fieldStack[len(r.fieldStack)-1]
}

// EnterField starts visiting a field. Pair it with LeaveField.
func (r *RuleContext) EnterField(containingMessage interface{}, fullName string, name string,
	fieldType FieldType, tags []string) (FieldContext, bool) {
	all := r.GetTags(fullName)
	for _, tag := range tags {
		all[tag] = true
	}
	r.fieldStack = append(r.fieldStack, FieldContext{
		ContainingMessage: containingMessage, FullName: fullName, Name: name, Type: fieldType,
		Tags: all,
	})
	return *r.CurrentField(), true
}

// LeaveField returns to the enclosing field.
func (r *RuleContext) LeaveField() { r.fieldStack = r.fieldStack[:len(r.fieldStack)-1] }

// FieldContext describes the field being visited. FullName includes the record's name.
type FieldContext struct {
	ContainingMessage interface{}
	FullName          string
	Name              string
	Type              FieldType
	Tags              map[string]bool
}

// FieldType is the format-independent type of a field.
type FieldType = int

// Field types.
const (
	TypeRecord   = 1
	TypeEnum     = 2
	TypeArray    = 3
	TypeMap      = 4
	TypeCombined = 5
	TypeFixed    = 6
	TypeString   = 7
	TypeBytes    = 8
	TypeInt      = 9
	TypeLong     = 10
	TypeFloat    = 11
	TypeDouble   = 12
	TypeBoolean  = 13
	TypeNull     = 14
)

var typeNames = []string{
	"", "RECORD", "ENUM", "ARRAY", "MAP", "COMBINED", "FIXED", "STRING", "BYTES", "INT", "LONG",
	"FLOAT", "DOUBLE", "BOOLEAN", "NULL",
}

// IsPrimitive reports whether the field has a primitive type.
func (f *FieldContext) IsPrimitive() bool { return f.Type >= TypeString && f.Type <= TypeNull }

// TypeName returns the type's name in rules, such as "STRING".
func (f *FieldContext) TypeName() string {
	if f.Type < 0 || f.Type >= len(typeNames) {
		return ""
	}
	return typeNames[f.Type]
}

// RuleAction runs after a rule. err is the rule's failure, or nil.
type RuleAction interface {
	RuleBase
	Run(ctx RuleContext, msg interface{}, err error) error
}

// ErrorAction rejects the message.
type ErrorAction struct{}

// Configure does nothing.
func (a ErrorAction) Configure(*schemaregistry.Config, map[string]string) error { return nil }

// Type returns ERROR.
func (a ErrorAction) Type() string { return "ERROR" }

// Close does nothing.
func (a ErrorAction) Close() error { return nil }

// Run returns an error that names the rule.
func (a ErrorAction) Run(ctx RuleContext, _ interface{}, err error) error {
	if err == nil {
		return fmt.Errorf("rule %s failed", ctx.Rule.Name)
	}
	return fmt.Errorf("rule %s failed: %w", ctx.Rule.Name, err)
}

// NoneAction ignores the rule's result.
type NoneAction struct{}

// Configure does nothing.
func (a NoneAction) Configure(*schemaregistry.Config, map[string]string) error { return nil }

// Type returns NONE.
func (a NoneAction) Type() string { return "NONE" }

// Close does nothing.
func (a NoneAction) Close() error { return nil }

// Run does nothing.
func (a NoneAction) Run(RuleContext, interface{}, error) error { return nil }

// RuleConditionErr reports that a message violates a condition.
type RuleConditionErr struct {
	Rule *schemaregistry.Rule
	Err  error
}

// Error returns the rule's doc, or else its expression or name.
func (re RuleConditionErr) Error() string {
	switch {
	case re.Rule.Doc != "":
		return re.Rule.Doc
	case re.Rule.Expr != "":
		return "Expr failed: '" + re.Rule.Expr + "'"
	}
	return "Condition failed: '" + re.Rule.Name + "'"
}

// Unwrap returns Err.
func (re RuleConditionErr) Unwrap() error { return re.Err }

// patterns caches compiled field path patterns.
var patterns, _ = cache.NewLRUCache(DefaultCacheCapacity)

// match reports whether a dotted name matches. * matches within one segment, and ** across
// segments.
func match(name, matcher string) bool {
	known, ok := patterns.Get(matcher)
	if !ok {
		known = compile(matcher)
		patterns.Put(matcher, known)
	}
	return known.(*regexp.Regexp).MatchString(name)
}

func compile(matcher string) *regexp.Regexp {
	var text strings.Builder
	rest := strings.ReplaceAll(matcher, "**.*", "**")
	for rest != "" {
		after, two := strings.CutPrefix(rest, "**")
		one := []rune(rest)[0]
		switch {
		case two:
			text.WriteString(".*")
			rest = after
			continue
		case one == '*':
			text.WriteString("[^.]*")
		case one == '?':
			text.WriteString("[^.]")
		case one == '\\' && len(rest) > 1:
			rest = rest[1:]
			one = []rune(rest)[0]
			fallthrough
		default:
			text.WriteString(regexp.QuoteMeta(string(one)))
		}
		rest = rest[len(string(one)):]
	}
	return regexp.MustCompile("(?s)^(?:" + text.String() + ")$")
}
