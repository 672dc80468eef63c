package serde

import (
	"fmt"
	"slices"
	"strings"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
)

// SetRuleRegistry sets the rule registry and configures its executors.
func (s *Serde) SetRuleRegistry(registry *RuleRegistry, ruleConfig map[string]string) error {
	s.RuleRegistry = registry
	for _, executor := range registry.GetExecutors() {
		if err := executor.Configure(s.Client.Config(), ruleConfig); err != nil {
			return err
		}
	}
	return nil
}

func (s *Serde) registry() *RuleRegistry {
	if s.RuleRegistry == nil {
		return GlobalRuleRegistry()
	}
	return s.RuleRegistry
}

// ExecuteRules runs the domain rules.
func (s *Serde) ExecuteRules(subject string, topic string, ruleMode schemaregistry.RuleMode,
	source *schemaregistry.SchemaInfo, target *schemaregistry.SchemaInfo,
	msg interface{}) (interface{}, error) {
	return s.ExecuteRulesWithPhase(subject, topic, schemaregistry.DomainPhase, ruleMode, source,
		target, msg)
}

// ExecuteRulesWithPhase runs the rules of a phase and returns the resulting message. A rule without
// an executor is an error; it is never skipped.
func (s *Serde) ExecuteRulesWithPhase(subject string, topic string,
	rulePhase schemaregistry.RulePhase, ruleMode schemaregistry.RuleMode,
	source *schemaregistry.SchemaInfo, target *schemaregistry.SchemaInfo,
	msg interface{}) (interface{}, error) {
	if msg == nil || target == nil {
		return msg, nil
	}
	from := target
	if ruleMode == schemaregistry.Downgrade {
		from = source
	}
	if from == nil || from.RuleSet == nil {
		return msg, nil
	}
	env := from.RuleSet.EnableAt
	if env != "" && env != "ALL" && env != "CLIENT" {
		return msg, nil
	}
	rules := from.RuleSet.DomainRules
	if ruleMode == schemaregistry.Upgrade || ruleMode == schemaregistry.Downgrade {
		rules = from.RuleSet.MigrationRules
	} else if rulePhase == schemaregistry.EncodingPhase {
		rules = from.RuleSet.EncodingRules
	}
	if isBackwards(ruleMode) {
		rules = slices.Clone(rules)
		slices.Reverse(rules)
	}
	for i := range rules {
		var err error
		msg, err = s.executeRule(RuleContext{
			EnabledEnv: env, Source: source, Target: target, Subject: subject, Topic: topic,
			IsKey: s.SerdeType == KeySerde, RuleMode: ruleMode, Rule: &rules[i], Index: i,
			Rules: rules, FieldTransformer: s.FieldTransformer,
		}, msg)
		if err != nil {
			return nil, err
		}
	}
	return msg, nil
}

// isBackwards reports whether a mode runs the rules in reverse order.
func isBackwards(mode schemaregistry.RuleMode) bool {
	return mode == schemaregistry.Read || mode == schemaregistry.Downgrade
}

func (s *Serde) executeRule(ctx RuleContext, msg interface{}) (interface{}, error) {
	rule, registry := ctx.Rule, s.registry()
	override := registry.GetOverride(rule.Type)
	if override == nil {
		override = &RuleOverride{}
	}
	disabled := rule.Disabled
	if override.Disabled != nil {
		disabled = *override.Disabled
	}
	mode, known := schemaregistry.ParseMode(rule.Mode)
	if disabled || known && !runsIn(mode, ctx.RuleMode) {
		return msg, nil
	}
	executor := registry.GetExecutor(rule.Type)
	if executor == nil || !known {
		return nil, unsupportedRuleError(&ctx)
	}
	result, err := executor.Transform(ctx, msg)
	isRight, isCheck := result.(bool)
	switch {
	case err != nil:
	case result == nil:
		err = fmt.Errorf("it returned no message")
	case rule.Kind == kindTransform:
		msg = result
	case isCheck && !isRight:
		err = RuleConditionErr{Rule: rule}
	}
	if err == nil {
		action := actionName(override.OnSuccess, rule.OnSuccess, ctx.RuleMode, "NONE")
		return msg, s.runAction(ctx, action, msg, nil)
	}
	action := actionName(override.OnFailure, rule.OnFailure, ctx.RuleMode, "ERROR")
	return msg, s.runAction(ctx, action, msg, err)
}

func runsIn(mode, now schemaregistry.RuleMode) bool {
	switch mode {
	case schemaregistry.WriteRead:
		return now == schemaregistry.Write || now == schemaregistry.Read
	case schemaregistry.UpDown:
		return now == schemaregistry.Upgrade || now == schemaregistry.Downgrade
	}
	return mode == now
}

// actionName selects an action. A comma separates the actions for the two directions.
func actionName(override *string, given string, mode schemaregistry.RuleMode, otherwise string) string {
	if override != nil {
		given = *override
	}
	if there, back, two := strings.Cut(given, ","); two {
		given = there
		if isBackwards(mode) {
			given = back
		}
	}
	if given = strings.TrimSpace(given); given == "" {
		return otherwise
	}
	return given
}

func (s *Serde) runAction(ctx RuleContext, name string, msg interface{}, err error) error {
	switch name {
	case "NONE":
		return nil
	case "ERROR":
		return ErrorAction{}.Run(ctx, msg, err)
	}
	action := s.registry().GetAction(name)
	if action == nil {
		return fmt.Errorf("could not find rule action of type %s, required by the rule %s of %s: "+
			"register one with serde.RegisterRuleAction", name, ctx.Rule.Name, ctx.Subject)
	}
	return action.Run(ctx, msg, err)
}

func unsupportedRuleError(ctx *RuleContext) error {
	return fmt.Errorf("the schema of %s has the rule %q of the type %s and the mode %s, which this "+
		"client cannot run. Import the package that implements it "+
		"(schemaregistry/rules), register an executor with serde.RegisterRuleExecutor, or disable the "+
		"rule: in the schema, or here with serde.RegisterRuleOverride",
		ctx.Subject, ctx.Rule.Name, ctx.Rule.Type, ctx.Rule.Mode)
}

// Migration is a step between adjacent schema versions that has migration rules.
type Migration struct {
	RuleMode schemaregistry.RuleMode
	Source   *schemaregistry.SchemaMetadata
	Target   *schemaregistry.SchemaMetadata
}

// GetMigrations returns the migrations from the writer's version to the reader's.
func (s *Serde) GetMigrations(subject string, topic string, sourceInfo *schemaregistry.SchemaInfo,
	target *schemaregistry.SchemaMetadata, msg interface{}) ([]Migration, error) {
	version, err := s.Client.GetVersionIncludeDeleted(subject, *sourceInfo, false, true)
	if err != nil || version == target.Version {
		return nil, err
	}
	source := &schemaregistry.SchemaMetadata{SchemaInfo: *sourceInfo, Version: version}
	mode, first, last := schemaregistry.Upgrade, source, target
	if version > target.Version {
		mode, first, last = schemaregistry.Downgrade, target, source
	}
	var steps []Migration
	for before := first; before != last; {
		next := last
		if before.Version+1 < last.Version {
			found, err := s.Client.GetSchemaMetadataIncludeDeleted(subject, before.Version+1, true)
			if err != nil {
				return nil, err
			}
			next = &found
		}
		if rules := next.RuleSet; rules != nil && rules.HasRules(schemaregistry.MigrationPhase, mode) {
			step := Migration{RuleMode: mode, Source: before, Target: next}
			if mode == schemaregistry.Downgrade {
				step.Source, step.Target = next, before
			}
			steps = append(steps, step)
		}
		before = next
	}
	if mode == schemaregistry.Downgrade {
		slices.Reverse(steps)
	}
	return steps, nil
}

// ExecuteMigrations runs the rules of each step.
func (s *Serde) ExecuteMigrations(migrations []Migration, subject string, topic string,
	msg interface{}) (interface{}, error) {
	for _, m := range migrations {
		var err error
		msg, err = s.ExecuteRulesWithPhase(subject, topic, schemaregistry.MigrationPhase, m.RuleMode,
			&m.Source.SchemaInfo, &m.Target.SchemaInfo, msg)
		if err != nil {
			return nil, err
		}
	}
	return msg, nil
}
