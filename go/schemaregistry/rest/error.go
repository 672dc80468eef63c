// Package rest defines the schema registry's error response.
package rest

import "fmt"

// Error is an error response from a registry.
type Error struct {
	// Code is the registry's error code, such as 40401, or else the HTTP status.
	Code    int    `json:"error_code"`
	Message string `json:"message"`
	// Status is the HTTP status.
	Status int `json:"-"`
}

func (err *Error) Error() string {
	return fmt.Sprintf("schema registry request failed error code: %d: %s", err.Code, err.Message)
}

// HasStatus reports whether the error has the given HTTP status. If Status is unset, it uses Code.
func (err *Error) HasStatus(status int) bool {
	if err.Status != 0 {
		return err.Status == status
	}
	return err.Code == status || err.Code/100 == status
}
