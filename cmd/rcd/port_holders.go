package main

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/internal/text/textfmt"
)

// portHolder is a process that listens on a TCP port.
type portHolder struct {
	uid  uint32
	pid  int      // 0 if this user cannot inspect the process
	args []string // its command line, at least one word if there is a pid
}

func (h portHolder) String() string {
	if h.pid == 0 {
		return fmt.Sprintf("a process of user %d", h.uid)
	}
	return fmt.Sprintf("process %d (%s)", h.pid, textfmt.Line(filepath.Base(h.args[0])))
}

func (h portHolder) isController() bool {
	return slices.Contains(h.args, serveRun) && strings.HasPrefix(filepath.Base(h.args[0]), "rcd")
}

// portHolders returns the processes that prevent listening on an address. It reads the tables of the
// kernel (see proc_net(5)), because a trial would take the port from a controller that is starting.
func portHolders(at *net.TCPAddr) (holders []portHolder) {
	const local, state, uid, inode, listening = 1, 3, 7, 9, "0A"
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table) // the second one exists only with IPv6
		for line := range strings.Lines(string(text)) {
			row := strings.Fields(line)
			if len(row) <= inode || row[state] != listening || !overlap(at, kernelAddress(row[local])) {
				continue
			}
			owner, _ := strconv.ParseUint(row[uid], 10, 32)
			h := portHolder{uid: uint32(owner)}
			h.pid, h.args = processOf("socket:[" + row[inode] + "]")
			holders = append(holders, h)
		}
	}
	return holders
}

// kernelAddress parses an address such as 0100007F:1CE8, whose IP consists of words in the byte order of
// the host. An invalid one has port 0.
func kernelAddress(text string) *net.TCPAddr {
	host, port, _ := strings.Cut(text, ":")
	ip, _ := hex.DecodeString(host)
	for word := ip; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	number, _ := strconv.ParseUint(port, 16, 16)
	return &net.TCPAddr{IP: ip, Port: int(number)}
}

// processOf returns a process that has a file open, or 0.
func processOf(file string) (pid int, args []string) {
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, link := range links {
		if target, _ := os.Readlink(link); target == file {
			dir := filepath.Dir(filepath.Dir(link))
			pid, _ = strconv.Atoi(filepath.Base(dir))
			command, _ := os.ReadFile(dir + "/cmdline") // empty if the process has ended
			return pid, strings.Split(string(command), "\x00")
		}
	}
	return 0, nil
}

// isPrivileged reports whether this process lacks the permission to listen on a port. Its socket never
// listens, so with SO_REUSEADDR it does not take the port.
func isPrivileged(port int) bool {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(socket) }()
	if err := unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return false
	}
	return errors.Is(unix.Bind(socket, &unix.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}), unix.EACCES)
}
