package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/controller"
	"rcd/raftnode"
)

// listenFlags are the flags of rcd serve with an address to listen on.
var listenFlags = []string{"listen", "http", "plain-http"}

// startable returns an error for the settings with which a controller would fail to open its data
// directory or its ports on this host. A reload calls it too, so it ignores ports that are in use.
func (c *serveCmd) startable() error {
	invalid := func(flag, format string, args ...any) error {
		return c.located(&controller.FlagError{Flags: []string{flag}, Err: fmt.Errorf("--"+flag+" "+format, args...)})
	}
	if _, err := existingDir(c.Data); err != nil {
		return invalid("data", "cannot be created: %w; use another directory", err)
	}
	if stored, _ := raftnode.Stored(c.Data); stored != "" && stored != c.ID {
		return invalid("id", "is %q, but %s belongs to node %s; use that ID or another directory", c.ID, c.Data, stored)
	}
	var used []*net.TCPAddr
	for i, address := range []string{c.Listen, c.HTTP, c.PlainHTTP} {
		if address == "" {
			continue
		}
		at, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			return invalid(listenFlags[i], "%q is not usable (%w); use HOST:PORT or :PORT, such as :7400", address, err)
		}
		if !isOwn(at) {
			return invalid(listenFlags[i], "%q is not an address of this host; use one that is, or :%d for all", address, at.Port)
		}
		if slices.ContainsFunc(used, func(other *net.TCPAddr) bool { return overlap(at, other) }) {
			return invalid(listenFlags[i], "%q uses the same port as another address of this controller; use another port", address)
		}
		used = append(used, at)
	}
	return nil
}

func isWildcard(at *net.TCPAddr) bool { return at.IP == nil || at.IP.IsUnspecified() }

func overlap(a, b *net.TCPAddr) bool {
	samePort := a.Port != 0 && a.Port == b.Port
	return samePort && (isWildcard(a) || isWildcard(b) || a.IP.Equal(b.IP))
}

// isOwn reports whether a socket can have the IP address. The list of interfaces would not include
// addresses that a route or ip_nonlocal_bind allows.
func isOwn(at *net.TCPAddr) bool {
	if isWildcard(at) {
		return true
	}
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: at.IP, Zone: at.Zone})
	if err == nil {
		_ = socket.Close()
	}
	return !errors.Is(err, unix.EADDRNOTAVAIL)
}

// existingDir returns dir, or the directory in which its creation would begin. It fails if that is a file.
func existingDir(dir string) (string, error) {
	for {
		info, err := os.Stat(dir)
		missing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR)
		switch {
		case err == nil && !info.IsDir():
			return "", fmt.Errorf("%s is not a directory", dir)
		case !missing || dir == filepath.Dir(dir):
			return dir, nil
		}
		dir = filepath.Dir(dir)
	}
}
