package serde_test

import (
	"fmt"
	"testing"

	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// failures is a fake testing.T.
type failures []string

func (*failures) Helper() {}

func (f *failures) Fatalf(format string, args ...any) {
	*f = append(*f, fmt.Sprintf(format, args...))
}

func TestTheHelpersOfTestsFailWhereTheyShould(t *testing.T) {
	var reported failures
	fail := serde.InitFailFunc(&reported)
	fail("the same", nil, serde.Expect([]int{1}, []int{1}))
	fail("another", nil, serde.Expect([]int{1}, []int{2}))
	if len(reported) != 1 || reported[0] != "another failed: expected: [2], actual: [1]" {
		t.Fatal(reported)
	}
}
