// Package jsonata runs JSONata rules, typically for migrations between schema versions. Import it
// to enable them:
//
//	import _ "github.com/wellhead-io/wellhead/go/schemaregistry/rules/jsonata"
//
// It uses github.com/xiatechs/jsonata-go, which supports JSONata 1.5 and most later functions.
// Migration rules see the schema's field names. Other rules see the Go value, with Go field names.
package jsonata

import (
	"fmt"
	"sync"

	"github.com/xiatechs/jsonata-go"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// expressionsMax is the capacity of the cache of compiled expressions.
const expressionsMax = 1000

var (
	compiled, _ = cache.NewLRUCache(expressionsMax) // From a text to *jsonata.Expr.

	// evaluating serializes evaluation. The library stores a function's context argument in a
	// global function object, so a concurrent `name.$length()` could read another message's field.
	evaluating sync.Mutex
)

// configuring guards writes of Executor.Config: every new serializer configures the shared
// executors.
var configuring sync.Mutex

func init() { Register() }

// Register adds the executor to the global rule registry. Importing the package calls it.
func Register() { serde.RegisterRuleExecutor(NewExecutor()) }

// Executor runs the rules of the type JSONATA.
type Executor struct {
	Config map[string]string
}

// NewExecutor creates an executor for JSONATA rules.
func NewExecutor() serde.RuleExecutor { return &Executor{} }

// Configure stores the properties.
func (e *Executor) Configure(_ *schemaregistry.Config, config map[string]string) error {
	configuring.Lock()
	defer configuring.Unlock()
	e.Config = config
	return nil
}

// Type returns JSONATA.
func (e *Executor) Type() string { return "JSONATA" }

// Close does nothing.
func (e *Executor) Close() error { return nil }

// Transform evaluates the rule's expression on a message.
func (e *Executor) Transform(ctx serde.RuleContext, msg interface{}) (interface{}, error) {
	result, err := evaluate(ctx.Rule.Expr, msg)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ctx.Rule.Expr, err)
	}
	return result, nil
}

func evaluate(text string, msg any) (result any, err error) {
	// The library panics on unexpected values, such as maps with integer keys.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	expression, known := compiled.Get(text)
	if !known {
		if expression, err = jsonata.Compile(text); err != nil {
			return nil, err
		}
		compiled.Put(text, expression)
	}
	evaluating.Lock()
	defer evaluating.Unlock()
	return expression.(*jsonata.Expr).Eval(msg)
}
