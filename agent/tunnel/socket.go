package tunnel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"rcd/agent/proc"
)

// Errors of FindSocket and Socket.Dial.
var (
	// ErrNoListener means that no process listens on the port, or that the socket was closed.
	ErrNoListener = errors.New("nothing listens on the port")
	// ErrForeignListener means that only processes outside of the job listen on the port.
	ErrForeignListener = errors.New("the port belongs to a process outside of the job")
)

// Socket is a TCP socket on which a process of a job listens.
type Socket struct {
	listener listener
	file     string // in /proc: a descriptor of the process for the socket
}

// FindSocket returns the socket on which one of some processes listens on a port. It calls processes only if
// any process listens there. It takes milliseconds, so the caller should keep the result while it is Open.
func FindSocket(port uint16, processes func() (map[int]bool, error)) (*Socket, error) {
	all, err := listeners()
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(l listener) bool { return l.address.Port() != port })
	if len(all) == 0 {
		return nil, ErrNoListener
	}
	pids, err := processes()
	if err != nil {
		return nil, fmt.Errorf("find the processes of the job: %w", err)
	}
	files := socketFiles(pids)
	var found *Socket
	for _, l := range all {
		file, own := files[l.inode]
		if !own {
			continue
		}
		// Of several, prefer one that the network can reach, so that its user is warned.
		exposed := !l.address.Addr().Unmap().IsLoopback()
		if found == nil || (exposed && found.Address().Addr().IsLoopback()) {
			found = &Socket{l, file}
		}
	}
	if found == nil {
		return nil, ErrForeignListener
	}
	return found, nil
}

// Ports returns the ports on which some processes listen, sorted.
func Ports(pids map[int]bool) ([]uint16, error) {
	own, _, err := (&forwarder{processes: func() (map[int]bool, error) { return pids, nil }}).listeners(0)
	return portsOf(own), err
}

// socketFiles returns a descriptor in /proc for each socket that processes have open, by inode. It omits
// processes that this one must not inspect.
func socketFiles(pids map[int]bool) map[string]string {
	files := map[string]string{}
	for pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
		entries, _ := proc.Inspect(dir, os.ReadDir) // it may have ended
		for _, e := range entries {
			file := filepath.Join(dir, e.Name())
			if inode, ok := socketAt(file); ok {
				files[inode] = file
			}
		}
	}
	return files
}

// Address returns the address to which the socket is bound.
func (s *Socket) Address() netip.AddrPort {
	return netip.AddrPortFrom(s.listener.address.Addr().Unmap(), s.listener.address.Port())
}

// ID distinguishes the socket from earlier and later ones on its port.
func (s *Socket) ID() string { return s.listener.inode }

// Open reports whether the process still has the socket. It takes one system call.
func (s *Socket) Open() bool {
	inode, _ := socketAt(s.file)
	return inode == s.listener.inode
}

// Dial connects to the socket. Another process can get the port only after the socket is closed, so a socket
// that is still open afterwards has accepted the connection.
func (s *Socket) Dial(ctx context.Context) (net.Conn, error) {
	if !s.Open() {
		return nil, ErrNoListener
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.listener.target())
	if err == nil && !s.Open() {
		return nil, errors.Join(ErrNoListener, conn.Close())
	}
	return conn, err
}
