package serde

// Test helpers, exported for compatibility with confluent-kafka-go.

import (
	"fmt"
	"reflect"
)

// FailFunc fails a test at the first non-nil error. The string describes the operation.
type FailFunc func(string, ...error)

// MaybeFail holds a test's FailFunc, and is initially nil. Parallel tests need their own variables.
var MaybeFail FailFunc

// test is a *testing.T or *testing.B. The interface avoids linking package testing into programs.
type test interface {
	Helper()
	Fatalf(format string, args ...any)
}

// InitFailFunc returns the FailFunc of a *testing.T.
func InitFailFunc(t test) FailFunc {
	return func(tried string, errs ...error) {
		t.Helper()
		for _, err := range errs {
			if err != nil {
				t.Fatalf("%s failed: %v", tried, err)
			}
		}
	}
}

// InitFailFuncBenchmark returns the FailFunc of a *testing.B.
func InitFailFuncBenchmark(b test) FailFunc { return InitFailFunc(b) }

// Expect returns an error unless two values are deeply equal.
func Expect(actual, expected interface{}) error {
	if reflect.DeepEqual(actual, expected) {
		return nil
	}
	return fmt.Errorf("expected: %v, actual: %v", expected, actual)
}
