//go:build !cgo

// Package sqldriver needs cgo: it runs the C library of this repository.
package sqldriver

var _ = Package_sqldriver_needs_cgo__set_CGO_ENABLED_1_and_have_a_C_compiler_in_PATH
