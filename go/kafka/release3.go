//go:build cgo

package kafka

import "os"

// restoresRelease3 reports whether WELLHEAD_COMPAT asks for the behaviour of release 0.3. This
// package decides the cases RejectedSends and WorkerShutdown of core/base/src/compat.rs. The
// library decides the others, and creates no client if the value is invalid.
func restoresRelease3() bool {
	value := os.Getenv("WELLHEAD_COMPAT")
	return value == "0.3" || value == "0.3.0"
}
