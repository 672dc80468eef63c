package serde

// Helpers that the tests of programs use.

import (
	"fmt"
	"reflect"
)

// FailFunc ends a test at the first of the errors that is not nil; the text says what was tried.
type FailFunc func(string, ...error)

// MaybeFail is where a test keeps its FailFunc, and nil until one does. Tests that run in parallel
// keep theirs in variables of their own.
var MaybeFail FailFunc

// test is a *testing.T or a *testing.B. By their names every program would link package testing.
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
