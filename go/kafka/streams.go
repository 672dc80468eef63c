//go:build cgo

package kafka

// Error wrapping and config conversion, exported for package streams.

// Because returns a copy of e that wraps cause, for errors.Is and errors.As. The message is
// unchanged.
func (e Error) Because(cause error) Error {
	if cause != nil {
		e.cause = &cause
	}
	return e
}

// Unwrap returns the underlying error, such as one returned by a streams function, or nil.
func (e Error) Unwrap() error {
	if e.cause == nil {
		return nil
	}
	return *e.cause
}

// Properties returns all properties except go.* as strings, as the native library receives them.
func (m ConfigMap) Properties() (map[string]string, error) {
	s, err := readConfig(&m)
	if err != nil {
		return nil, err
	}
	return s.props, nil
}
