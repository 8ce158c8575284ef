//go:build !unix

package unpack

import (
	"context"
	"os"

	"rcd/internal/files/bundle"
)

// setDirAccess does nothing: directories have no mode on Windows.
func (w *writer) setDirAccess(*os.File, bundle.Entry) error { return nil }

// createFile creates a file. O_EXCL does not follow a link.
func (w *writer) createFile(parent *os.Root, name string) (*os.File, error) {
	return parent.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

func (w *writer) writeSmallFile(ctx context.Context, parent *os.Root, name string, e bundle.Entry, data *contents) error {
	return w.writeFile(ctx, parent, name, e, data)
}

func (w *writer) setFileTime(parent *os.Root, name string, modified int64) error {
	return setTime(parent, name, modified)
}

// SetLinkTime does nothing: package os cannot set the time of a link.
func SetLinkTime(*os.Root, string, int64) error { return nil }
