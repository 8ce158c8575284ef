package systemd

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"time"
)

// timeout limits a request. systemd responds within milliseconds, except during a daemon-reload.
const timeout = 10 * time.Second

// ShuttingDown reports whether a reboot, poweroff or halt of the machine has begun; false if that is
// not known. It may run a child process, but does not need its exit status.
func ShuttingDown() bool {
	// This is the usual case at the end of each job, where systemctl would take half as long as the shim.
	if booted() && hasNoJobs(systemBus) {
		return false
	}
	// For the last step, in which all processes get SIGTERM, systemd replaces itself with
	// systemd-shutdown. The kernel cuts the name.
	if name, _ := os.ReadFile("/proc/1/comm"); strings.HasPrefix(string(name), "systemd-shutdow") {
		return true
	}
	// is-system-running is of no use: older versions print "starting" while any unit of the boot hangs.
	return hasStartJob(query("systemctl", "list-jobs", "--no-legend", "shutdown.target", "final.target"))
}

// hasStartJob reports whether the output of list-jobs has a line such as "7 final.target start waiting".
func hasStartJob(jobs string) bool {
	for line := range strings.Lines(jobs) {
		if fields := strings.Fields(line); len(fields) >= 4 && fields[len(fields)-2] == "start" {
			return true
		}
	}
	return false
}

// RemovesIPC reports whether logind deletes the shared memory and semaphores of a user after the last
// logout; false if that is not known. The running logind is asked, because the default differs
// between distributions, and changed files have no effect until it reads them.
func RemovesIPC() bool {
	const name = "org.freedesktop.login1"
	return strings.TrimSpace(query("busctl", "get-property", name, "/org/freedesktop/login1", name+".Manager", "RemoveIPC")) == "b true"
}

// LastSystemUser is the highest user ID that logind exempts from RemoveIPC.
const LastSystemUser = 999

// Lingers reports whether logind treats a user as always logged in.
func Lingers(user string) bool {
	info, err := os.Stat("/var/lib/systemd/linger/" + user)
	return err == nil && !info.IsDir()
}

// booted reports whether systemd manages the machine; see sd_booted(3).
func booted() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

// query returns the stdout of a program of systemd, or "". The caller may have no PATH.
func query(program string, args ...string) string {
	if !booted() {
		return ""
	}
	for _, dir := range []string{"/usr/bin/", "/bin/", "/run/current-system/sw/bin/"} { // the last is that of NixOS
		if _, err := os.Stat(dir + program); err != nil {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, dir+program, args...)
		cmd.Env = []string{"LC_ALL=C"}
		out, _ := cmd.Output()
		return string(out)
	}
	return ""
}
