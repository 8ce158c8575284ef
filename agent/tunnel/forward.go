package tunnel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/net/httpstream"
	"rcd/internal/net/localsock"
)

// leaseEnv has the same value in all processes of a hold or job, including the jobs inside.
const leaseEnv = "RC_LEASE_TOKEN"

// JobsEnv has the path of a file in which the agent lists the jobs of the lease, as a JSON array of
// proc.Target. It sets it only for the programs of this package.
const JobsEnv = "RC_LEASE_JOBS"

// leaseProcesses returns the PIDs of the processes in the lease of the caller. Without a list of its jobs,
// as with an agent of an earlier build, it must rely on their environment.
func leaseProcesses() (map[int]bool, error) {
	text, err := os.ReadFile(os.Getenv(JobsEnv))
	if errors.Is(err, fs.ErrNotExist) {
		return proc.Marked(leaseEnv + "=" + os.Getenv(leaseEnv))
	}
	var jobs []proc.Target
	if err == nil {
		err = json.Unmarshal(text, &jobs)
	}
	if err != nil {
		return nil, err
	}
	return proc.Members(jobs)
}

// Forward is the command "rcd forward": Serve on stdin and stdout, for the lease in the environment. It
// returns the exit code.
func Forward() int {
	if os.Getenv(leaseEnv) == "" {
		fmt.Fprintln(os.Stderr, "rcd forward runs only in a hold or job; use rc forward")
		return 2
	}
	_ = unix.SetNonblock(unix.Stdin, true) // makes Close end a waiting Read
	Serve(stdio{os.NewFile(uintptr(unix.Stdin), "stdin"), os.Stdout}, leaseProcesses)
	return 0
}

type stdio struct{ in, out *os.File }

func (s stdio) Read(p []byte) (int, error)  { return s.in.Read(p) }
func (s stdio) Write(p []byte) (int, error) { return s.out.Write(p) }

func (s stdio) Close() error {
	s.in.Close()
	return s.out.Close()
}

// Serve serves one client until conn ends. processes returns the PIDs of the processes with which the
// client can connect. The requests, in the protocol of package httpstream, are:
//
//	GET /ports         the ports on which these processes listen, as a JSON array
//	POST /port/PORT    connects to one of them
//	POST /socket/NAME  connects to an abstract Unix socket of the same user
//
// The response is 404 if nothing listens there, and 403 if only another process does.
func Serve(conn io.ReadWriteCloser, processes func() (map[int]bool, error)) {
	f := &forwarder{processes: processes, own: map[string]bool{}}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /ports", f.ports)
	routes.HandleFunc("POST /port/{port}", f.connect)
	routes.HandleFunc("POST /socket/{name}", connectSocket)
	httpstream.Serve(conn, routes)
}

type forwarder struct {
	processes func() (map[int]bool, error)

	mu sync.Mutex
	// own contains the sockets that processes of the job have open, by inode. The kernel does not reuse
	// the inode of a socket soon, so it is valid while a process listens on the socket.
	own map[string]bool
}

// listeners returns the sockets on which processes of the job listen. With a port, it returns only those
// on this port, and whether another process listens there.
func (f *forwarder) listeners(port uint16) (own []listener, others bool, err error) {
	all, err := listeners()
	if err != nil {
		return nil, false, err
	}
	all = slices.DeleteFunc(all, func(l listener) bool { return port != 0 && l.address.Port() != port })
	f.mu.Lock()
	defer f.mu.Unlock()
	isOwn := func(l listener) bool { return f.own[l.inode] }
	if port == 0 || len(all) > 0 && !slices.ContainsFunc(all, isOwn) {
		pids, err := f.processes()
		if err != nil {
			return nil, false, fmt.Errorf("find the processes of the job: %w", err)
		}
		f.own = socketsOf(pids)
	}
	for _, l := range all {
		if isOwn(l) {
			own = append(own, l)
		}
	}
	return own, len(own) < len(all), nil
}

func (f *forwarder) ports(w http.ResponseWriter, _ *http.Request) {
	own, _, err := f.listeners(0)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_ = json.NewEncoder(w).Encode(portsOf(own))
}

// portsOf returns the ports of sockets, sorted, without duplicates, and never nil.
func portsOf(list []listener) []uint16 {
	ports := []uint16{}
	for _, l := range list {
		ports = append(ports, l.address.Port())
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func (f *forwarder) connect(w http.ResponseWriter, r *http.Request) {
	port, err := strconv.ParseUint(r.PathValue("port"), 10, 16)
	if err != nil || port == 0 {
		http.Error(w, "invalid port", http.StatusBadRequest)
		return
	}
	own, others, err := f.listeners(uint16(port))
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case len(own) > 0:
		conn, err := new(net.Dialer).DialContext(r.Context(), "tcp", own[0].target())
		if err != nil { // it has just ended, or accepts no connections
			http.Error(w, err.Error(), http.StatusNotFound)
			return
		}
		httpstream.Join(w, r, conn.(*net.TCPConn))
	case others:
		http.Error(w, fmt.Sprintf("port %d belongs to a process outside of the hold or job", port)+f.instead(), http.StatusForbidden)
	default:
		http.Error(w, fmt.Sprintf("nothing listens on port %d", port)+f.instead(), http.StatusNotFound)
	}
}

// instead returns the end of a message about a wrong port: the ports that a client can use.
func (f *forwarder) instead() string {
	own, _, err := f.listeners(0)
	if err != nil || len(own) == 0 {
		return ""
	}
	return "; there are ports " + strings.Trim(strings.ReplaceAll(fmt.Sprint(portsOf(own)), " ", ", "), "[]")
}

func connectSocket(w http.ResponseWriter, r *http.Request) {
	conn, err := dialSocket(r.Context(), r.PathValue("name"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	httpstream.Join(w, r, conn)
}

// dialSocket connects to an abstract Unix socket. Any user can listen on any name, so the server must be
// of the same user or root.
func dialSocket(ctx context.Context, name string) (*net.UnixConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", "@"+name)
	if err != nil {
		return nil, err
	}
	if _, err := localsock.CheckPeer(conn); err != nil {
		conn.Close()
		return nil, err
	}
	return conn.(*net.UnixConn), nil
}
