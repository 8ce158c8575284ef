//go:build !unix

package unpack

import (
	"os"

	"rcd/internal/bundle"
)

// setDirAccess does nothing: directories have no mode on Windows.
func (w *writer) setDirAccess(*os.File, bundle.Entry) error { return nil }

// SetLinkTime does nothing: package os cannot set the time of a link.
func SetLinkTime(*os.Root, string, int64) error { return nil }
