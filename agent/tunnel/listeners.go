package tunnel

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"rcd/agent/proc"
)

// listener is a TCP socket on which a process listens.
type listener struct {
	address netip.AddrPort
	inode   string
}

// target returns the address to connect to. A socket on all addresses is also on that of this machine.
func (l listener) target() string {
	ip := l.address.Addr()
	switch {
	case ip == netip.IPv4Unspecified():
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case ip == netip.IPv6Unspecified():
		ip = netip.IPv6Loopback()
	}
	return netip.AddrPortFrom(ip, l.address.Port()).String()
}

// listeners returns all sockets in the network namespace of this process on which a process listens.
func listeners() (all []listener, err error) {
	for _, name := range []string{"tcp", "tcp6"} {
		text, err := os.ReadFile("/proc/self/net/" + name)
		if errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("list the open ports: %w", err)
		}
		all = append(all, parseListeners(string(text))...)
	}
	return all, nil
}

// parseListeners parses /proc/net/tcp or tcp6.
func parseListeners(table string) (all []listener) {
	const (
		localAddress, state, inode = 1, 3, 9 // columns
		listening                  = "0A"    // TCP_LISTEN of the kernel
	)
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) <= inode || fields[state] != listening {
			continue
		}
		if address, ok := parseAddress(fields[localAddress]); ok {
			all = append(all, listener{address, fields[inode]})
		}
	}
	return all
}

// parseAddress parses an address of the kernel, such as 0100007F:1F90. The address consists of words of
// four bytes in the byte order of the machine; the port is a number.
func parseAddress(text string) (netip.AddrPort, bool) {
	address, port, _ := strings.Cut(text, ":")
	raw, err := hex.DecodeString(address)
	number, portErr := strconv.ParseUint(port, 16, 16)
	if err != nil || portErr != nil || len(raw)%4 != 0 {
		return netip.AddrPort{}, false
	}
	for word := raw; len(word) > 0; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	ip, ok := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(ip, uint16(number)), ok
}

// socketsOf returns the inodes of the sockets that processes have open. It omits processes that this one
// must not inspect.
func socketsOf(pids map[int]bool) map[string]bool {
	inodes := map[string]bool{}
	for inode := range socketFiles(pids) {
		inodes[inode] = true
	}
	return inodes
}

// socketAt returns the inode of the socket to which a descriptor in /proc refers.
func socketAt(file string) (inode string, ok bool) {
	target, _ := proc.Inspect(file, os.Readlink)
	inode, ok = strings.CutPrefix(target, "socket:[")
	return strings.TrimSuffix(inode, "]"), ok
}
