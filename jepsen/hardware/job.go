package main

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"rcd/wire"
)

// job is a job that a check has submitted.
type job struct {
	t     *trial
	id    string
	owner user
}

// submit runs rc run --detach with arguments that are separated by spaces, and then with more.
func (t *trial) submit(as user, args string, more ...string) job {
	all := append(strings.Fields("run --detach "+args), more...)
	return job{t, strings.TrimSpace(t.rc(as, all...)), as}
}

func (j job) describe() wire.Job {
	var description struct{ Job wire.Job }
	j.t.decode(&description, j.owner, "describe", j.id)
	return description.Job
}

// logs returns stdout and stderr.
func (j job) logs() string { return j.t.rc(j.owner, "logs", j.id) }

func (j job) value(name string) int { return j.t.value(j.logs(), name) }

// String describes how the job ended.
func (j job) String() string {
	return fmt.Sprintf("%s %s; its logs end with: %s", j.id, j.describe().Message, tail(j.logs()))
}

// ready waits until work has reached the step wait.
func (j job) ready() job {
	j.t.await(j.id+" to use the GPU", func() error {
		ended := j.describe().FinishedAt != nil
		switch {
		case ended:
			j.t.Fatalf("%v", j)
		case !strings.Contains(j.logs(), "ready=1"):
			return errors.New("it has not printed ready=1")
		}
		return nil
	})
	return j
}

// release lets work continue after the step wait.
func (j job) release() job {
	pid := j.value("pid")
	// After the job's end, the pid may be another process's.
	if j.describe().FinishedAt != nil || syscall.Kill(pid, syscall.SIGUSR1) != nil {
		j.end()
		j.t.Fatalf("%v", j)
	}
	return j
}

// end waits until the job has ended.
func (j job) end() (d wire.Job) {
	j.t.await("the end of "+j.id, func() error {
		if d = j.describe(); d.FinishedAt == nil {
			return fmt.Errorf("it is %s", d.State)
		}
		return nil
	})
	return d
}

// succeed waits until the job has ended, which must be a success.
func (j job) succeed() job {
	if j.end().State != "succeeded" {
		j.t.Fatalf("%v", j)
	}
	return j
}

// measured waits until the agent has seen the running job use some GPU memory.
func (j job) measured(mib int) job {
	j.t.await("the agent to measure "+j.id, func() error {
		if d := j.describe(); d.FinishedAt != nil {
			j.t.Fatalf("%v", j)
		} else if peakMiB(d) < mib {
			return fmt.Errorf("it reports %d MiB of %d", peakMiB(d), mib)
		}
		return nil
	})
	return j
}

func peakMiB(d wire.Job) int {
	if d.Used == nil {
		return 0
	}
	return int(d.Used.PeakGPUBytes >> 20)
}
