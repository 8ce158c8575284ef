package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"rcd/client"
	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
	"rcd/wire"
)

// drill is a sequence of faults at exact steps of a few jobs, which random faults would hardly ever hit. It has
// its own cluster, because it may lose acknowledged changes. The seed selects among its variants.
type drill func(d *drillSite, h *history.History)

// drillSite is a cluster with three controllers and the host "box", which has two devices.
type drillSite struct {
	*faults.Target
	api  *client.Client
	stop string // the jobs exit when this file exists
}

// linesPerAttempt is the number of lines that each attempt of a drillScript prints.
const linesPerAttempt = 50

// drillScript prints the next $1 numbers in each attempt, and exits with $3 when the file $2 exists.
const drillScript = `seq -f 'drill %g' $(($1 * (RC_ATTEMPT - 1) + 1)) $(($1 * RC_ATTEMPT)); while [ ! -e "$2" ]; do sleep 0.1; done; exit $3`

// runDrills runs drills, and adds their observations to the history.
func runDrills(t *program, bin e2e.Binaries, h *history.History, drills ...drill) {
	for _, do := range drills {
		t.part(func(t *program) {
			c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 2})
			d := &drillSite{Target: &faults.Target{Cluster: c, T: t, Rand: rand.New(rand.NewPCG(h.Seed, 2))}, stop: filepath.Join(c.SharedDir(), "stop")}
			d.must(configure(c, map[string]int64{"preempt_after_ms": preemptAfter.Milliseconds()}))
			d.connect()
			do(d, h)
		})
	}
}

// missAttempt preempts a job while a controller is down. That controller then leads and returns the output: while the job
// is queued, and while it runs on another host.
func missAttempt(d *drillSite, h *history.History) {
	away := d.Follower()
	killed := d.Kill(away)
	id := d.submit(0, client.SubmitOptions{Selector: "vram>=1G", Count: 2, Preemptible: true})
	d.awaitOutput(id, 1)
	other := d.submit(0, client.SubmitOptions{DeviceID: "box:gpu0"})
	d.awaitAttempt(other, 1)
	killed.Heal()
	d.Eventually(away.ID+" as the leader", func() error {
		if d.Leader() == away {
			return nil
		}
		cmd, _, _ := d.RC(d.T.Context(), "raft", "transfer", away.ID)
		return errors.Join(errors.New("another one leads"), cmd.Run())
	})
	h.Attempts = append(h.Attempts, d.output(id, 1))
	d.AddHost("host2", 1) // the job gets both of its devices
	h.Attempts = append(h.Attempts, d.awaitOutput(id, 2))
	d.finish(id, other)
	h.Attempts = append(h.Attempts, d.output(id, 2))
}

// restoreAttempts saves a backup and preempts two jobs, of which one continues on its device and one on another host. Then
// it replaces the cluster by the backup.
func restoreAttempts(d *drillSite, h *history.History) {
	exit := d.Rand.IntN(3)
	stays := d.submit(exit, client.SubmitOptions{DeviceID: "box:gpu0", Preemptible: true})
	d.awaitAttempt(stays, 1)
	moves := d.submit(exit, client.SubmitOptions{Selector: "vram>=1G", Preemptible: true})
	d.awaitAttempt(moves, 1)
	d.AddHost("host2", 2)
	backup := filepath.Join(d.Dir, "backup")
	d.UntilRC("raft", "snapshot", "save", backup)

	ordinary := d.submit(0, client.SubmitOptions{DeviceID: "box:gpu1"})
	d.awaitAttempt(moves, 2)
	d.MustRC("run", "-d", "box:gpu0", "--", "true")
	d.awaitAttempt(stays, 2)
	if d.Rand.IntN(2) == 1 { // the former device of the job is free again
		d.MustRC("kill", ordinary)
		d.await(ordinary, client.Terminal)
	}

	for _, host := range d.Hosts {
		_ = host.Signal(syscall.SIGSTOP) // a host that has exited fails the wait below
		defer func() { _ = host.Signal(syscall.SIGCONT) }()
	}
	for _, n := range d.Nodes {
		n.End(syscall.SIGKILL)
		d.must(os.RemoveAll(n.DataDir))
	}
	for _, n := range d.Nodes {
		n.Start(d.T)
	}
	d.UntilRC("raft", "snapshot", "restore", backup, "--yes")
	d.connect()
	names := []string{"box", "host2"}
	for _, i := range d.Rand.Perm(len(names)) {
		_ = d.Hosts[i].Signal(syscall.SIGCONT)
		d.awaitHost(names[i])
	}
	for _, j := range d.finish(stays, moves) {
		h.Restored = append(h.Restored, history.Restored{Job: history.Job{ID: j.ID, State: j.State, Code: j.Code, Exit: j.ExitCode}, Exit: exit, Output: d.output(j.ID, 2)})
	}
}

func (d *drillSite) must(err error) {
	if err != nil {
		d.T.Fatal(err)
	}
}

// connect creates the client. One client accepts only one cluster.
func (d *drillSite) connect() {
	api, err := (&load{c: d.Cluster}).client(d.Rand, e2e.AdminToken)
	d.must(err)
	d.T.Cleanup(api.Close)
	d.api = api
}

// awaitHost waits until a host has registered.
func (d *drillSite) awaitHost(name string) {
	d.Eventually("registration of "+name, func() error {
		state, err := d.api.State(d.T.Context())
		if err != nil {
			return err
		}
		for _, each := range state.Devices {
			if each.Device.Host == name && (each.Device.State == "ready" || each.Device.State == "busy") {
				return nil
			}
		}
		return errors.New("it has no device in use or ready")
	})
}

// submit submits a drillScript, and returns its ID.
func (d *drillSite) submit(exit int, o client.SubmitOptions) string {
	o.Submitter, o.Command = "ann", []string{"sh", "-c", drillScript, "sh", strconv.Itoa(linesPerAttempt), d.stop, strconv.Itoa(exit)}
	j, err := d.api.Submit(d.T.Context(), o)
	d.must(err)
	return j.ID
}

// await returns a job when it has reached a condition.
func (d *drillSite) await(id string, reached func(*wire.Job) bool) (j *wire.Job) {
	d.Eventually("next state of "+id, func() (err error) {
		if j, err = d.api.Job(d.T.Context(), id); err == nil && !reached(j) {
			return fmt.Errorf("it is %s after %d preemptions", j.State, j.Preemptions)
		}
		return err
	})
	return j
}

// awaitAttempt waits until an attempt of a job runs.
func (d *drillSite) awaitAttempt(id string, attempt int) {
	d.await(id, func(j *wire.Job) bool { return j.State == "running" && j.Preemptions == attempt-1 })
}

// output reads the output that a job has after some attempts.
func (d *drillSite) output(id string, attempts int) history.Output {
	out := &numbers{o: history.Output{Job: id, Want: attempts * linesPerAttempt, Complete: true}, mark: "drill"}
	if err := d.api.Logs(d.T.Context(), id, out, false); errors.Is(err, client.ErrOutputMissing) {
		out.o.Gaps++
	} else {
		d.must(err)
	}
	return out.o
}

// awaitOutput returns the first read of the output of a job that has the last line of an attempt.
func (d *drillSite) awaitOutput(id string, attempt int) (o history.Output) {
	d.awaitAttempt(id, attempt)
	d.Eventually("output of "+id, func() error {
		if o = d.output(id, attempt); len(o.Ranges) == 0 || o.Ranges[len(o.Ranges)-1][1] != o.Want {
			return fmt.Errorf("it has %v %s", o.Ranges, o.Other)
		}
		return nil
	})
	return o
}

// finish lets all jobs exit, and returns these after their end.
func (d *drillSite) finish(ids ...string) (jobs []*wire.Job) {
	d.must(os.WriteFile(d.stop, nil, 0o600))
	for _, id := range ids {
		jobs = append(jobs, d.await(id, client.Terminal))
	}
	return jobs
}
