package localsock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// Listen opens the socket at path for root and the own user. It replaces an existing one, so the
// caller must have locked the directory. Close does not remove the socket; Dial handles that.
func Listen(path string) (net.Listener, error) {
	short, done, err := place(path)
	if err != nil {
		return nil, err
	}
	defer done()
	if err := os.Remove(short); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("remove an old socket: %w", err)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen on %q: %w", path, err)
	}
	l.SetUnlinkOnClose(false) // the short path is invalid after the descriptor is closed
	if err := os.Chmod(short, 0o600); err != nil {
		l.Close()
		return nil, fmt.Errorf("restrict access to %q: %w", path, err)
	}
	return l, nil
}

// ErrNoServer means that no process serves the socket.
var ErrNoServer = errors.New("no process serves the socket")

// Dial connects to the socket at path.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	short, done, err := place(path)
	if err == nil {
		defer done()
		var conn net.Conn
		if conn, err = new(net.Dialer).DialContext(ctx, "unix", short); err == nil {
			return conn, nil
		}
	}
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("%w %s", ErrNoServer, path)
	}
	return nil, fmt.Errorf("connect to %q: %w", path, err)
}

// CheckPeer returns the user ID of the client of a connection that was accepted from Listen. The
// error is not nil unless it is root or the own user.
func CheckPeer(conn net.Conn) (uid uint32, err error) {
	uid, err = peerUser(conn.(*net.UnixConn))
	if err != nil {
		return 0, fmt.Errorf("get the user of the client: %w", err)
	}
	if uid != 0 && int(uid) != os.Geteuid() {
		return 0, fmt.Errorf("user %d is not allowed to use this socket", uid)
	}
	return uid, nil
}

// ControllerFile is the name of the socket in the data directory of a controller. Through it, root
// and the controller's own user are administrators without a token.
const ControllerFile = "api.sock"

// KeyFile is the name of the file next to that socket with which they reach controllers over the network. See package
// adminkey.
const KeyFile = "admin-key.json"

// ControllerDirs returns the default data directory of a controller that the current user starts,
// and then that of root, if it differs.
func ControllerDirs() []string {
	const ofRoot = "/var/lib/rcd"
	if os.Geteuid() == 0 {
		return []string{ofRoot}
	}
	own := os.Getenv("XDG_DATA_HOME")
	if !filepath.IsAbs(own) {
		home, _ := os.UserHomeDir() // without it, the directory is below the working directory
		own = filepath.Join(home, ".local", "share")
	}
	return []string{filepath.Join(own, "rcd"), ofRoot}
}
