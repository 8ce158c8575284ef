//go:build !linux

package filecopy

import (
	"errors"
	"os"
)

// Only hosts need these functions, and hosts run Linux.

func syncFileSystem(*os.File) error { return errors.ErrUnsupported }

func startWriteback(*os.File, int64) {}

func checkHostReserve(string, int64, int64) error { return nil }

func directoryAccess(string) (readable, writable bool) { return true, true }
