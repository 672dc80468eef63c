//go:build cgo && !dynamic && !wellhead_checkout

package cabi

// The static library, found by pkg-config: the one of `make lib` in a checkout, else the one of
// `make install`.

/*
#cgo pkg-config: wellhead-static
*/
import "C"
