// Package jsonata runs rules that are expressions of JSONata. Most take a message from one version
// of its schema to another. A program imports it for that:
//
//	import _ "github.com/wellhead-io/wellhead/go/schemaregistry/rules/jsonata"
//
// github.com/xiatechs/jsonata-go evaluates them: it has JSONata 1.5 and most later functions. A
// rule between versions sees the members of a message by the schema's names. Any other sees the
// message as the program has it, and so a struct's fields by their Go names.
package jsonata

import (
	"fmt"
	"sync"

	"github.com/xiatechs/jsonata-go"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// expressionsMax is how many expressions are remembered as they are compiled.
const expressionsMax = 1000

var (
	compiled, _ = cache.NewLRUCache(expressionsMax) // From a text to *jsonata.Expr.

	// evaluating lets one expression run at a time. The library keeps what a function is called on
	// in the function, and all expressions share its functions: with two at once, `name.$length()`
	// could measure a member of the other message.
	evaluating sync.Mutex
)

func init() { Register() }

// Register has serializers run such rules from now on. Importing the package does it.
func Register() { serde.RegisterRuleExecutor(NewExecutor()) }

// Executor runs the rules of the type JSONATA.
type Executor struct {
	Config map[string]string
}

// NewExecutor makes one.
func NewExecutor() serde.RuleExecutor { return &Executor{} }

// Configure keeps the properties.
func (e *Executor) Configure(_ *schemaregistry.Config, config map[string]string) error {
	e.Config = config
	return nil
}

// Type is JSONATA.
func (e *Executor) Type() string { return "JSONATA" }

// Close has nothing to do.
func (e *Executor) Close() error { return nil }

// Transform returns what the rule's expression makes of a message, or says of it.
func (e *Executor) Transform(ctx serde.RuleContext, msg interface{}) (interface{}, error) {
	result, err := evaluate(ctx.Rule.Expr, msg)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ctx.Rule.Expr, err)
	}
	return result, nil
}

func evaluate(text string, msg any) (result any, err error) {
	// The library has panics for values that it does not expect, as maps with numbers for keys.
	defer func() {
		if said := recover(); said != nil {
			err = fmt.Errorf("%v", said)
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
