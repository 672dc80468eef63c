//go:build cgo

package kafka

import (
	"fmt"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// ErrorCode identifies an error. It implements error, so errors.Is(err, kafka.ErrQueueFull) works.
type ErrorCode int

// String returns a description of the code.
func (c ErrorCode) String() string {
	if text, known := errorTexts[c]; known {
		return text
	}
	return fmt.Sprintf("Unknown error code %d", int(c))
}

// Error returns the same text as String.
func (c ErrorCode) Error() string { return c.String() }

// Error is the error type of this package, and the event for errors that are not tied to a message.
// It is always passed by value.
type Error struct {
	code             ErrorCode
	str              string
	fatal            bool
	retriable        bool
	txnRequiresAbort bool
	sqlState         string
	// cause is a pointer, so that Error stays comparable whatever it wraps.
	cause *error
}

// NewError creates an error. If str is empty, the code's description is used.
func NewError(code ErrorCode, str string, fatal bool) Error {
	return Error{code: code, str: str, fatal: fatal, retriable: errorRetriable[code] && !fatal}
}

func errorOf(code ErrorCode) Error { return NewError(code, "", false) }

func errorf(code ErrorCode, format string, args ...any) Error {
	return NewError(code, fmt.Sprintf(format, args...), false)
}

// errClosed is returned by every call on a closed client. It can be compared with ==.
var errClosed error = NewError(ErrState, "the client is closed", false)

func errorFromC(e *cabi.Error) Error {
	return errorFromRow(int32(e.Code), e.Flags, e.Message)
}

func init() {
	cabi.StatementError = func(e *cabi.Error) error {
		err := NewError(ErrorCode(e.Code), e.Message, false)
		err.sqlState = e.SQLState
		return err
	}
}

func errorFromRow(code int32, flags uint32, message string) Error {
	return Error{
		code:             ErrorCode(code),
		str:              message,
		fatal:            flags&cabi.FlagFatal != 0,
		retriable:        flags&cabi.FlagRetriable != 0,
		txnRequiresAbort: flags&cabi.FlagTxnRequiresAbort != 0,
	}
}

// check converts a C library error, which may be nil. An event reports a fatal error under its own
// code; calls that fail because of it return ErrFatal, wrapping that code.
func check(e *cabi.Error) error {
	if e == nil {
		return nil
	}
	err := errorFromC(e)
	if err.fatal && err.code != ErrFatal {
		var cause error = err
		return Error{code: ErrFatal, str: fmt.Sprintf("%s: %s", err.code, err.str), fatal: true, cause: &cause}
	}
	return err
}

// Code returns the error's code.
func (e Error) Code() ErrorCode { return e.code }

// SQLState returns the SQLSTATE of an error of package sqldriver, such as "23505". It is empty for
// other errors.
func (e Error) SQLState() string { return e.sqlState }

// Error returns the error message.
func (e Error) Error() string { return e.String() }

// String returns the error message.
func (e Error) String() string {
	text := e.str
	if text == "" {
		text = e.code.String()
	}
	if e.fatal {
		return "Fatal error: " + text
	}
	return text
}

// IsFatal reports whether the client is unusable and must be closed.
func (e Error) IsFatal() bool { return e.fatal }

// IsRetriable reports whether the same call may succeed later.
func (e Error) IsRetriable() bool { return e.retriable }

// IsTimeout reports whether a call or a message timed out.
func (e Error) IsTimeout() bool {
	return e.code == ErrTimedOut || e.code == ErrTimedOutQueue || e.code == ErrMsgTimedOut
}

// TxnRequiresAbort reports whether the current transaction must be aborted.
func (e Error) TxnRequiresAbort() bool { return e.txnRequiresAbort }

// Is makes errors.Is compare by code: with an ErrorCode, or with another Error.
func (e Error) Is(target error) bool {
	switch t := target.(type) {
	case ErrorCode:
		return e.code == t
	case Error:
		return e.code == t.code
	}
	return false
}
