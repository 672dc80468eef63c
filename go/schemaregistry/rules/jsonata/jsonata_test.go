package jsonata

import (
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// run goes by the registry, into which importing the package has put the executor.
func run(expression string, msg any) (any, error) {
	ctx := serde.RuleContext{Rule: &schemaregistry.Rule{Expr: expression}}
	return serde.GlobalRuleRegistry().GetExecutor("JSONATA").Transform(ctx, msg)
}

func TestExpressions(t *testing.T) {
	msg := map[string]any{"name": "pen", "size": 3}
	for expression, want := range map[string]any{
		"size > 2":             true,
		"$string({'a': name})": `{"a":"pen"}`,
		"$merge([$sift($, function($v, $k) {$k != 'size'}), {'height': $.'size'}])": map[string]any{
			"name": "pen", "height": 3,
		},
	} {
		if got, err := run(expression, msg); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %#v, %v", expression, got, err)
		}
	}
	for _, wrong := range []string{"size >", "nothing", "name + 1"} {
		if got, err := run(wrong, msg); err == nil || !strings.HasPrefix(err.Error(), wrong) {
			t.Errorf("%s: %v, %v", wrong, got, err)
		}
	}
	if got, err := run("name", map[int]string{1: "a"}); err == nil {
		t.Error(got)
	}
}

// The library stores call context in global function objects.
func TestGoroutinesKeepTheirMessages(t *testing.T) {
	var all sync.WaitGroup
	for size := range 4 {
		all.Go(func() {
			msg := map[string]any{"name": strings.Repeat("x", size+1)}
			for range 5000 {
				if got, err := run("name.$length()", msg); err != nil || got != size+1 {
					t.Errorf("%v, %v, and not %d", got, err, size+1)
					return
				}
			}
		})
	}
	all.Wait()
}
