package e2e

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"syscall"

	"rcd/wire"
)

// PowerOff kills an agent with its shims and the processes of its jobs, so that none of them can record
// the end of another. In a build with the tag "defect", the agent has another boot ID from its next start
// on. Data that was not synced remains, unlike after a real loss of power.
func (c *Cluster) PowerOff(agent *Proc) {
	c.t.Helper()
	_ = agent.Signal(syscall.SIGSTOP) // fails if it has ended
	// The shim that was started in advance has no file of a job yet.
	children := findProcesses(func(pid int) bool { return parentOf(pid) == agent.pid() })
	killAll(children)
	killAll(agent.Shims())
	agent.End(syscall.SIGKILL)
	c.Eventually("end of the jobs of "+agent.ID, func() error {
		// Each process of a job inherits the locks of its simulated devices.
		left := findProcesses(func(pid int) bool { return pid != os.Getpid() && agent.dataOpenIn(pid) })
		killAll(left)
		if len(left) > 0 {
			return fmt.Errorf("%d processes were left", len(left))
		}
		return nil
	})
	agent.SetEnv("BOOT_ID", rand.Text())
}

func killAll(list []*os.Process) {
	for _, p := range list {
		_ = p.Kill() // fails if it has ended in the meantime
		_ = p.Release()
	}
}

// parentOf returns the ID of the parent of a process, or -1 after its end.
func parentOf(pid int) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := bytes.Cut(status, []byte("\nPPid:\t"))
	field, _, _ := bytes.Cut(rest, []byte("\n"))
	parent, err := strconv.Atoi(string(field))
	if err != nil || parent == 0 {
		return -1
	}
	return parent
}

// WaitHosts waits until the agents of all hosts are attached.
func (c *Cluster) WaitHosts() {
	c.t.Helper()
	c.Eventually("attached hosts", func() error {
		var s wire.RaftStatus
		if err := c.read(c.Leader(), "/v1/raft/status", &s); err != nil {
			return err
		}
		if s.Attached != len(c.Hosts) {
			return fmt.Errorf("%d of %d are attached", s.Attached, len(c.Hosts))
		}
		return nil
	})
}
