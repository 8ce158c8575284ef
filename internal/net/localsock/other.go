//go:build !linux

package localsock

import (
	"errors"
	"net"
)

// Only rc runs on other systems than Linux, and there is no controller on the same machine.

func place(path string) (short string, done func(), err error) { return path, func() {}, nil }

func peerUser(*net.UnixConn) (uint32, error) { return 0, errors.ErrUnsupported }
