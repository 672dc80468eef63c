//go:build cgo

package kafka

// levelDebug is the syslog debug level.
const levelDebug = 7

// logStart logs the library version if `debug` is set. Programs read it to identify the library.
func logStart(s *settings, logs chan LogEvent, name string) {
	if s.props["debug"] == "" {
		return
	}
	_, version := LibraryVersion()
	text := "in place of librdkafka v" + version + ": " + name + " initialized"
	logTo(logs, name, "INIT", text, levelDebug)
}
