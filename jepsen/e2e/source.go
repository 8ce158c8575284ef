package e2e

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// procs are the processes of a cluster.
type procs struct {
	mu   sync.Mutex
	list []*Proc
}

func (all *procs) add(p *Proc) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = append(all.list, p)
}

// sources returns the ID of the process that has opened each of the accepted connections, or "".
func (all *procs) sources(conns []net.Conn) []string {
	all.mu.Lock()
	list := slices.Clone(all.list)
	all.mu.Unlock()
	owners := map[string]string{} // by the name of the file
	for _, p := range list {
		for _, name := range openFiles(p.pid()) {
			owners[name] = p.ID
		}
	}
	ids := make([]string, len(conns))
	for i, c := range conns {
		ids[i] = owners[peerSocket(c)]
	}
	return ids
}

// CheckSources returns an error if the proxies cannot find the process that has opened a connection. A
// cut of a process then leaves its outgoing connections intact. The first controller must be running.
func (c *Cluster) CheckSources() error {
	if len(openFiles(c.Nodes[0].pid())) == 0 {
		return errors.New("cannot find the connections of rcd; run as root, or build it with -tags defect")
	}
	return nil
}

// checkPeerSocket returns an error if the kernel does not find sockets. A cut between two processes
// would then have no effect.
func checkPeerSocket() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return err
	}
	defer c.Close()
	if peerSocket(c) == "" {
		return errors.New("faults of the network need the kernel module tcp_diag; run modprobe tcp_diag")
	}
	return nil
}

// peerSocket returns the name that the other end of a local IPv4 connection has in /proc/PID/fd, or ""
// if it is closed. See sock_diag(7). /proc/net/tcp also has it, but lists all connections of the last
// minute: reading it for each new one delayed handshakes until they timed out.
func peerSocket(c net.Conn) string {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	request := struct { // inet_diag_req_v2
		Header                 unix.NlMsghdr
		Family, Protocol, _, _ uint8
		States                 uint32
		Ports                  [2][2]byte
		IPs                    [2][16]byte
		Interface              uint32
		Cookie                 uint64
	}{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, States: math.MaxUint32, Cookie: math.MaxUint64}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	for i, end := range []*net.TCPAddr{c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr)} {
		binary.BigEndian.PutUint16(request.Ports[i][:], uint16(end.Port))
		copy(request.IPs[i][:], end.IP.To4())
	}
	message, _ := binary.Append(nil, binary.NativeEndian, request) // has a fixed size
	if _, err := unix.Write(fd, message); err != nil {
		return ""
	}
	var response struct { // inet_diag_msg
		Header unix.NlMsghdr
		_      [68]byte
		Inode  uint32
	}
	message = make([]byte, binary.Size(response))
	if _, err = unix.Read(fd, message); err == nil {
		_, err = binary.Decode(message, binary.NativeEndian, &response)
	}
	if err != nil || response.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return ""
	}
	return fmt.Sprintf("socket:[%d]", response.Inode)
}

// openFiles returns the names of the open files of a process, or none after its end.
func openFiles(pid int) (names []string) {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if target, err := os.Readlink(filepath.Join(dir, f.Name())); err == nil {
			names = append(names, target)
		}
	}
	return names
}

// Shims returns the supervisors of the jobs of an agent. They survive it.
func (p *Proc) Shims() []*os.Process {
	return findProcesses(func(pid int) bool {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		return bytes.HasSuffix(command, []byte("\x00shim\x00")) && p.dataOpenIn(pid)
	})
}

// dataOpenIn reports whether a process has opened a file in the data directory of an agent.
func (p *Proc) dataOpenIn(pid int) bool {
	if !slices.ContainsFunc(openFiles(pid), func(name string) bool { return strings.HasPrefix(name, p.HostDataDir+"/") }) {
		return false
	}
	// Other hosts have the same path.
	own, errOwn := os.Stat(p.DataDir)
	its, errIts := os.Stat(fmt.Sprintf("/proc/%d/root%s", pid, p.HostDataDir))
	return errOwn == nil && errIts == nil && os.SameFile(own, its)
}

// findProcesses returns the processes that match.
func findProcesses(match func(pid int) bool) (found []*os.Process) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		process, err := os.FindProcess(pid) // before the checks, so that it cannot become another process afterwards
		if err != nil {
			continue
		}
		if match(pid) {
			found = append(found, process)
		} else {
			process.Release()
		}
	}
	return found
}
