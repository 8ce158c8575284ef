package main

import (
	"bytes"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"rcd/client"
	"rcd/jepsen/history"
	"rcd/model"
	"rcd/wire"
)

// array runs an array whose members count, on devices or in slots. A step in a slot adds their counters, and another
// one follows if that has succeeded.
func (l *load) array(u *user) bool {
	const to = 2
	who, size := u.submitter(), 2+u.rand.IntN(3)
	o := withSecret(l.counting(u, who, to))
	o.Command[len(o.Command)-3] += ".{n}" // each member has its own mark
	o.Results, o.Retries, o.RequestID = []string{"out"}, 1, client.NewRequestID()
	switch u.rand.IntN(3) {
	case 0:
		o.Preemptible = true
	case 1:
		o.Selector, o.NoGPU = "", true
	}
	if !o.NoGPU && u.rand.IntN(2) == 0 {
		o.VRAMBytes = smallVRAM
	}
	each := wire.Axis{Name: "n"}
	for n := range size {
		each.Values = append(each.Values, strconv.Itoa(n))
	}
	call, shape := l.now(), client.ArrayOptions{Each: []wire.Axis{each}, AtOnce: u.rand.IntN(3)}
	var array *wire.Array
	if err := l.persist(func() (err error) { array, err = u.api.SubmitArray(l.ctx, o, shape); return err }); err != nil {
		l.unlessEnded("submit of "+u.mark(), err)
		return false
	}
	first, _ := model.ParseJobID("j" + strings.TrimPrefix(array.ID, "a")) // history.Check reports a wrong one
	u.members = nil
	for n := range size {
		id := model.JobID(first + uint64(n))
		u.members = append(u.members, id)
		s := history.Submit{Client: u.number, Mark: fmt.Sprint(u.mark(), ".", n), Kind: "member", Call: call, Return: l.now(),
			IDs: []string{id}, Preemptible: o.Preemptible, Retries: o.Retries, Shares: o.VRAMBytes != 0}
		l.record(func(h *history.History) { h.Submits = append(h.Submits, s) })
	}

	jobs, parent := slices.Clone(u.members), array.ID
	for _, from := range [][]string{{array.ID}, nil} {
		u.round++
		step, exit := l.counting(u, who, 0), u.exit()
		step.Command = l.command(u, 0, exit)
		step.Selector, step.NoGPU, step.From, step.After = "", true, from, []string{parent}
		id, ok := l.submit(u, "step", step, exit)
		if !ok {
			break
		}
		jobs, parent = append(jobs, id), id
	}
	return !slices.ContainsFunc(jobs, func(id string) bool { return !l.watch(u, id, "", 0) })
}

// jobsOf replaces the ID of the last array of a client by those of its members.
func (u *user) jobsOf(ids []string) []string {
	if len(ids) == 1 && strings.HasPrefix(ids[0], "a-") {
		return u.members
	}
	return ids
}

// ranks runs a preemptible job on two hosts, each of which counts in its own file.
func (l *load) ranks(u *user) bool {
	o := l.counting(u, "bob", 5+u.rand.IntN(5))
	o.Hosts, o.Preemptible, o.Results = 2, true, []string{"out"}
	id, ok := l.submit(u, "ranks", o, 0)
	return ok && l.watch(u, id, "", 0)
}

// batchScript runs a task with srun, which can fail without a controller, and then its arguments.
const batchScript = `#!/bin/sh
#SBATCH --gres=gpu:1 --no-requeue
srun sh -c 'echo "secret $CHAOS_SECRET"' 2>/dev/null
exec "$@"
`

// slurm runs a job with rc sbatch. That has no request ID, so a submit without a response is not repeated.
func (l *load) slurm(u *user) bool {
	lines, exit := 1+u.rand.IntN(20), u.exit()
	args := append([]string{"sbatch", "--parsable", "-J", u.mark(), "job.sh"}, l.command(u, lines, exit)...)
	cmd, stderr := exec.CommandContext(l.ctx, l.rc, args...), new(bytes.Buffer)
	cmd.Dir, cmd.Env, cmd.Stderr = l.locks, l.env, stderr
	s := history.Submit{Client: u.number, Mark: u.mark(), Kind: "slurm", Call: l.now(), Exit: exit}
	out, err := cmd.Output()
	if err == nil {
		s.IDs, s.Return = []string{"j-" + strings.TrimSpace(string(out))}, l.now()
	} else if cmd.ProcessState.ExitCode() != history.Unreachable {
		l.unlessEnded("submit of "+s.Mark, fmt.Errorf("%w: %s", err, stderr))
	}
	l.record(func(h *history.History) { h.Submits = append(h.Submits, s) })
	return err == nil && l.watch(u, s.IDs[0], s.Mark, lines)
}
