package serde

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// RuleOverride overrides settings for all rules of a type. Nil fields keep the rule's own setting.
type RuleOverride struct {
	Type      string
	OnSuccess *string
	OnFailure *string
	Disabled  *bool
}

// RuleRegistry holds executors, actions and overrides by type.
type RuleRegistry struct {
	mu        sync.RWMutex
	executors map[string]RuleExecutor
	actions   map[string]RuleAction
	overrides map[string]*RuleOverride
}

// NewRuleRegistry creates an empty registry.
func NewRuleRegistry() RuleRegistry {
	return RuleRegistry{
		executors: map[string]RuleExecutor{},
		actions:   map[string]RuleAction{},
		overrides: map[string]*RuleOverride{},
	}
}

func put[V any](r *RuleRegistry, into *map[string]V, name string, value V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if *into == nil {
		*into = map[string]V{}
	}
	(*into)[name] = value
}

func get[V any](r *RuleRegistry, from *map[string]V, name string) V {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if value, ok := (*from)[name]; ok {
		return value
	}
	return (*from)[strings.ToUpper(name)]
}

func all[V any](r *RuleRegistry, from *map[string]V) []V {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Values(*from))
}

// RegisterExecutor adds or replaces the executor for a type.
func (r *RuleRegistry) RegisterExecutor(ruleExecutor RuleExecutor) {
	put(r, &r.executors, ruleExecutor.Type(), ruleExecutor)
}

// GetExecutor returns the executor for a type, or nil.
func (r *RuleRegistry) GetExecutor(name string) RuleExecutor { return get(r, &r.executors, name) }

// GetExecutors returns all executors.
func (r *RuleRegistry) GetExecutors() []RuleExecutor { return all(r, &r.executors) }

// RegisterAction adds or replaces the action of a type.
func (r *RuleRegistry) RegisterAction(ruleAction RuleAction) {
	put(r, &r.actions, ruleAction.Type(), ruleAction)
}

// GetAction returns an action, or nil.
func (r *RuleRegistry) GetAction(name string) RuleAction { return get(r, &r.actions, name) }

// GetActions returns all actions.
func (r *RuleRegistry) GetActions() []RuleAction { return all(r, &r.actions) }

// RegisterOverride adds or replaces the override for a type.
func (r *RuleRegistry) RegisterOverride(ruleOverride *RuleOverride) {
	put(r, &r.overrides, ruleOverride.Type, ruleOverride)
}

// GetOverride returns the override for a type, or nil.
func (r *RuleRegistry) GetOverride(name string) *RuleOverride { return get(r, &r.overrides, name) }

// GetOverrides returns all overrides.
func (r *RuleRegistry) GetOverrides() []*RuleOverride { return all(r, &r.overrides) }

// Clear closes all executors and actions, and empties the registry.
func (r *RuleRegistry) Clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, executor := range r.executors {
		_ = executor.Close()
	}
	for _, action := range r.actions {
		_ = action.Close()
	}
	clear(r.executors)
	clear(r.actions)
	clear(r.overrides)
}

var global = NewRuleRegistry()

// GlobalRuleRegistry returns the registry that serializers use by default.
func GlobalRuleRegistry() *RuleRegistry { return &global }

// RegisterRuleExecutor adds an executor for the whole program.
func RegisterRuleExecutor(ruleExecutor RuleExecutor) { global.RegisterExecutor(ruleExecutor) }

// RegisterRuleAction adds an action for the whole program.
func RegisterRuleAction(ruleAction RuleAction) { global.RegisterAction(ruleAction) }

// RegisterRuleOverride adds an override for the whole program.
func RegisterRuleOverride(ruleOverride *RuleOverride) { global.RegisterOverride(ruleOverride) }
