// Package cel runs rules written in the Common Expression Language. Import it to enable them:
//
//	import _ "github.com/wellhead-io/wellhead/go/schemaregistry/rules/cel"
//
// A CEL rule sees the whole message as `message`, with the schema's field names. A CEL_FIELD rule
// sees each field as `value`. `guard ; expression` runs the expression only if the guard is true.
package cel

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"google.golang.org/protobuf/proto"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// programsMax is the capacity of the cache of compiled expressions.
const programsMax = 1000

// configuring guards writes of Executor.Config: every new serializer configures the shared
// executors.
var configuring sync.Mutex

func init() { Register() }

// Register adds the executors to the global rule registry. Importing the package calls it.
func Register() {
	serde.RegisterRuleExecutor(NewExecutor())
	serde.RegisterRuleExecutor(NewFieldExecutor())
}

// Executor runs the rules of the type CEL.
type Executor struct {
	Config   map[string]string
	programs *cache.LRUCache // From source to cel.Program.
}

// source is an expression and the Protobuf message type that it is compiled for.
type source struct{ text, message string }

// NewExecutor creates an executor for CEL rules.
func NewExecutor() serde.RuleExecutor { return newExecutor() }

func newExecutor() *Executor {
	programs, _ := cache.NewLRUCache(programsMax) // The capacity is positive.
	return &Executor{programs: programs}
}

// Configure stores the properties.
func (c *Executor) Configure(_ *schemaregistry.Config, config map[string]string) error {
	configuring.Lock()
	defer configuring.Unlock()
	c.Config = config
	return nil
}

// Type returns CEL.
func (c *Executor) Type() string { return "CEL" }

// Close does nothing.
func (c *Executor) Close() error { return nil }

// Transform evaluates the rule's expression on a message.
func (c *Executor) Transform(ctx serde.RuleContext, msg interface{}) (interface{}, error) {
	return c.execute(&ctx, msg, map[string]any{"message": msg})
}

// execute evaluates a rule. If its guard is false, a transform returns otherwise.
func (c *Executor) execute(
	ctx *serde.RuleContext, otherwise any, names map[string]any,
) (any, error) {
	message, _ := names["message"].(proto.Message)
	for name, value := range names {
		// Convert lazily, only the variables that the expression uses.
		names[name] = func() any { return toCEL(value, tagOf(ctx.Target)) }
	}
	names["now"] = time.Now()
	guard, expression, two := strings.Cut(ctx.Rule.Expr, ";")
	if !two {
		guard, expression = "", guard
	}
	if strings.TrimSpace(guard) != "" {
		runs, err := c.evaluate(guard, message, names)
		if err != nil {
			return nil, err
		}
		if runs != true {
			if ctx.Rule.Kind == "TRANSFORM" {
				return otherwise, nil
			}
			return true, nil
		}
	}
	return c.evaluate(expression, message, names)
}

func (c *Executor) evaluate(text string, message proto.Message, names map[string]any) (any, error) {
	text = strings.TrimSpace(text)
	key := source{text: text}
	if message != nil {
		key.message = string(message.ProtoReflect().Descriptor().FullName())
	}
	program, ok := c.programs.Get(key)
	if !ok {
		result, err := compile(text, message, names)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", text, err)
		}
		program = result
		c.programs.Put(key, result)
	}
	out, _, err := program.(cel.Program).Eval(names)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", text, err)
	}
	return fromCEL(out)
}

func compile(text string, message proto.Message, names map[string]any) (cel.Program, error) {
	env, err := DefaultEnv()
	if err != nil {
		return nil, err
	}
	var options []cel.EnvOption
	for name := range names {
		options = append(options, cel.Variable(name, cel.DynType))
	}
	if message != nil {
		options = append(options, cel.Types(message))
	}
	if env, err = env.Extend(options...); err != nil {
		return nil, err
	}
	checked, issues := env.Compile(text)
	if issues.Err() != nil {
		return nil, issues.Err()
	}
	return env.Program(checked)
}

// FieldExecutor runs the rules of the type CEL_FIELD.
type FieldExecutor struct {
	serde.AbstractFieldRuleExecutor
	executor *Executor
}

// NewFieldExecutor creates an executor for CEL_FIELD rules.
func NewFieldExecutor() serde.RuleExecutor {
	f := &FieldExecutor{executor: newExecutor()}
	f.FieldRuleExecutor = f
	return f
}

// Configure stores the properties.
func (f *FieldExecutor) Configure(conf *schemaregistry.Config, config map[string]string) error {
	return f.executor.Configure(conf, config)
}

// Type returns CEL_FIELD.
func (f *FieldExecutor) Type() string { return "CEL_FIELD" }

// Close does nothing.
func (f *FieldExecutor) Close() error { return nil }

// NewTransform returns the transform to apply to each field.
func (f *FieldExecutor) NewTransform(serde.RuleContext) (serde.FieldTransform, error) {
	return &FieldExecutorTransform{f.executor}, nil
}

// FieldExecutorTransform runs a rule on one field. The expression sees `value`, `name`, `fullName`,
// `typeName`, `tags`, and the enclosing record as `message`.
type FieldExecutorTransform struct {
	executor *Executor
}

// Transform returns the field's new value, or the result of a condition.
func (f *FieldExecutorTransform) Transform(ctx serde.RuleContext, at serde.FieldContext,
	value interface{}) (interface{}, error) {
	if value == nil || !at.IsPrimitive() {
		if ctx.Rule.Kind == "TRANSFORM" {
			return value, nil
		}
		return true, nil
	}
	tags := make([]any, 0, len(at.Tags))
	for tag, has := range at.Tags {
		if has {
			tags = append(tags, tag)
		}
	}
	return f.executor.execute(&ctx, value, map[string]any{
		"value": value, "fullName": at.FullName, "name": at.Name, "typeName": at.TypeName(),
		"tags": tags, "message": at.ContainingMessage,
	})
}
