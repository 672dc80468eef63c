//go:build cgo

package kafka

import "context"

// WaitForVersion waits until a projection has committed the results of an event store's version.
// name is a stored stream, table, view or query, which may read the store through others. It fails
// with ErrState if a query on the way is paused or has failed, and with ErrForeignVersion if none
// reads the version's topic. version is the text of a KeyVersion.
func (a *AdminClient) WaitForVersion(ctx context.Context, name, version string) error {
	request := object{"name": name, "version": version}
	_, err := adminCall[struct{}](ctx, a, adminOptions{}, "wait_for_version", request)
	return err
}
