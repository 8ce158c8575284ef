// Package sdnotify sends state notifications to the service manager, as described in sd_notify(3).
// It must never block the process, and it removes the address of the service manager from the
// environment, so that child processes cannot send notifications.
package sdnotify

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The environment variables of the service manager.
const (
	socketName      = "NOTIFY_SOCKET"
	watchdogName    = "WATCHDOG_USEC"
	watchdogPIDName = "WATCHDOG_PID"
)

// sendTimeout is the timeout of a notification, in case the service manager does not read.
const sendTimeout = time.Second

// A State is one line of a notification.
type State string

// The states without a value.
const (
	Ready    State = "READY=1"    // started or reloaded
	Stopping State = "STOPPING=1" // shutting down
	Alive    State = "WATCHDOG=1" // watchdog keep-alive
)

// Status returns a status message for users. Line breaks are replaced by spaces.
func Status(text string) State {
	return State("STATUS=" + strings.Join(strings.Fields(text), " "))
}

// Reloading returns the state while the configuration is reloaded. Send Ready afterwards.
func Reloading() State {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return "RELOADING=1"
	}
	return State(fmt.Sprintf("RELOADING=1\nMONOTONIC_USEC=%d", now.Nano()/int64(time.Microsecond)))
}

// Notifier sends notifications to the service manager. A nil Notifier does nothing. It is safe for
// concurrent use.
type Notifier struct {
	addr     net.UnixAddr
	watchdog time.Duration
}

// FromEnvironment returns the notifier for the service manager in the environment, and removes the
// variables from the environment. The notifier is nil without a service manager. The error means
// that the address is not supported.
func FromEnvironment() (*Notifier, error) {
	socket, watchdog, pid := os.Getenv(socketName), os.Getenv(watchdogName), os.Getenv(watchdogPIDName)
	for _, name := range []string{socketName, watchdogName, watchdogPIDName} {
		if err := os.Unsetenv(name); err != nil {
			return nil, fmt.Errorf("unset %s: %w", name, err)
		}
	}
	switch {
	case socket == "":
		return nil, nil
	case len(socket) < 2 || socket[0] != '/' && socket[0] != '@':
		return nil, fmt.Errorf("%s is %q, which is neither a path nor an abstract socket", socketName, socket)
	}
	n := &Notifier{addr: net.UnixAddr{Name: socket, Net: "unixgram"}} // package net converts a leading @ to an abstract socket
	if us, err := strconv.ParseInt(watchdog, 10, 64); err == nil && us > 0 && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		n.watchdog = time.Duration(us) * time.Microsecond
	}
	return n, nil
}

// Watchdog returns the maximum time between two Alive notifications, after which the service
// manager kills the process. 0 means no limit.
func (n *Notifier) Watchdog() time.Duration {
	if n == nil {
		return 0
	}
	return n.watchdog
}

// Send sends all states in one notification. It ignores errors, because the process does not depend
// on the service manager.
func (n *Notifier) Send(states ...State) {
	if n == nil {
		return
	}
	lines := make([]string, len(states))
	for i, s := range states {
		lines[i] = string(s)
	}
	if conn, err := net.DialUnix("unixgram", nil, &n.addr); err == nil {
		_ = conn.SetWriteDeadline(time.Now().Add(sendTimeout))
		_, _ = conn.Write([]byte(strings.Join(lines, "\n")))
		_ = conn.Close()
	}
}
