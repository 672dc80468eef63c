//go:build cgo

package kafka

import "github.com/wellhead-io/wellhead/go/internal/cabi"

// KeyVersion is the state of one key in an EventStore. The zero value is no version: a read after
// it returns all events, and Append rejects it.
type KeyVersion struct {
	_     [0]func() // Forbids ==, because equal versions may differ in their text.
	state cabi.KeyState
}

// ParseKeyVersion is the inverse of KeyVersion.String.
func ParseKeyVersion(text string) (KeyVersion, error) {
	if text == "" {
		return KeyVersion{}, nil
	}
	state, e := cabi.KeyVersionParse(text)
	return KeyVersion{state: state}, check(e)
}

// String returns URL-safe text, for a snapshot or an ETag.
func (v KeyVersion) String() string { return v.state.Version }

// Equal reports whether both versions end with the same event.
func (v KeyVersion) Equal(other KeyVersion) bool {
	return v.String() == other.String() || cabi.KeyVersionEqual(v.String(), other.String())
}

// LastEvent returns the position of the key's last event, if it has one. A projection that has
// processed that offset reflects this version.
func (v KeyVersion) LastEvent() (partition int32, offset Offset, ok bool) {
	return v.state.Partition, Offset(v.state.Offset), v.String() != "" && v.state.Offset >= 0
}

// MarshalText implements encoding.TextMarshaler.
func (v KeyVersion) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *KeyVersion) UnmarshalText(text []byte) (err error) {
	*v, err = ParseKeyVersion(string(text))
	return err
}

// Expected is the condition of an append: a KeyVersion, ExpectNew or ExpectAny.
type Expected interface{ condition() string }

type expectedState string

const (
	// ExpectNew requires that the key has no events.
	ExpectNew expectedState = cabi.ExpectNew
	// ExpectAny makes an append unconditional.
	ExpectAny expectedState = cabi.ExpectAny
)

func (s expectedState) condition() string { return string(s) }
func (v KeyVersion) condition() string    { return v.String() }
