//go:build cgo && !dynamic && !wellhead_checkout

package cabi

// The static library of `make install`, found by pkg-config. In a checkout, `make lib` writes
// built.go, which links the checkout's library instead. Go still starts pkg-config then, so a
// machine without it needs the tag wellhead_checkout.

/*
#cgo pkg-config: wellhead-static
*/
import "C"
