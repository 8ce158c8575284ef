package agent

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"time"

	"rcd/agent/facts"
	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/model"
	"rcd/wire"
)

// sharesEvery is how often the agent checks which shares can be enforced. rcd-jobs.service may start
// after the agent.
const sharesEvery = 5 * time.Second

// leaseShare returns the share of a job's lease. A copy has no device, and gets the share of one.
func (a *agent) leaseShare(j *job) proc.Share {
	outer := j.key
	if j.hold != 0 {
		outer.job = j.hold
	}
	// The numbers repeat between the agents of a machine.
	name := fmt.Sprintf("%s-%08x", outer.name(), crc32.ChecksumIEEE([]byte(a.config.DataDir)))
	return proc.Share{
		Lease: name, Devices: max(len(a.leased(j)), 1), HostDevices: len(a.deviceNames()) * max(j.limits.Parts, 1),
		Slots: j.limits.Slots, InSlot: j.inSlot(), Parts: j.limits.Parts,
	}
}

// shareOf returns the part of the host's CPUs and memory that the lease of a job has; nil: none is set.
func (a *agent) shareOf(j *job) *proc.Share {
	if j.kind == model.KindHold || len(proc.CheckShares(os.Getpid()).Resources) == 0 {
		return nil
	}
	share := a.leaseShare(j)
	return &share
}

// limitsOf returns the limits of a job that is about to start. A job inside another one stays within the
// limits of that, and the lease keeps its share if the number of slots has changed since.
func (a *agent) limitsOf(j *job, start *wire.StartJob) (shim.Limits, error) {
	limits := shim.Limits{Slots: len(a.slotNames()), Parts: a.partsOf(j), VRAM: uint64(max(start.VRAMBytes, 0))}
	if j.hold != 0 {
		outer, err := shim.Load(a.dirOf(key{j.hold, j.lease}))
		if err != nil {
			return limits, err
		}
		limits = outer.Limits
	}
	limits.Memory, limits.CPUs = within(limits.Memory, uint64(max(start.MemoryBytes, 0))), within(limits.CPUs, int(start.CPUs))
	return limits, nil
}

// limitWarnings returns a line for a job whose memory limit is above a bound on all jobs of the host. The
// leader knows only the memory of the machine.
func limitWarnings(limits shim.Limits, host proc.Capacity) []string {
	if limits.Memory <= host.Memory || host.Memory == 0 {
		return nil
	}
	return []string{fmt.Sprintf("all jobs of this host together can use %d MiB, which is less than --mem; the job may run out of memory earlier", host.Memory>>20)}
}

// within returns the lower of two limits, of which 0 means none.
func within[T int | uint64](a, b T) T { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// shareEnvironment returns the variables that state the share of a job, also where it is not enforced.
// They do not exceed what the job has requested.
func (a *agent) shareEnvironment(j *job) map[string]string {
	amount := a.leaseShare(j).Of(proc.HostCapacity())
	amount.CPUs, amount.Memory = within(amount.CPUs, j.limits.CPUs), within(amount.Memory, j.limits.Memory)
	return map[string]string{"RC_CPUS": strconv.Itoa(amount.CPUs), "RC_MEMORY": strconv.FormatUint(amount.Memory, 10)}
}

// shareSources returns the labels that show which shares the host enforces.
func (a *agent) shareSources() []facts.Source {
	logged := ""
	return []facts.Source{{Name: "shares", Every: sharesEvery, Timeout: sharesEvery, Detect: func(context.Context) (facts.Labels, error) {
		e := proc.CheckShares(os.Getpid())
		if e.Problem != logged && e.Problem != "" {
			a.log.Info("shares of CPU, memory or processes are not enforced", "reason", e.Problem, "fix", e.Fix)
		}
		logged = e.Problem
		return facts.Labels{"": {model.SharesLabel: sharesLabel(e)}}, nil
	}}}
}

func sharesLabel(e proc.Enforcement) string {
	if len(e.Resources) == 0 {
		return model.SharesNone
	}
	return strings.Join(e.Resources, "+")
}

// guardShares gives a share to the adopted jobs that were started without one. The shims enforce all
// shares, also while no agent runs.
func (a *agent) guardShares() {
	var adopted []*job
	a.mu.Lock()
	for _, j := range a.jobs {
		if j.handle != nil && j.outcome == nil && j.handle.Spec().Share == nil {
			adopted = append(adopted, j)
		}
	}
	a.mu.Unlock()
	for _, j := range adopted {
		if err := proc.AssignShare(j.handle.Tree().Cgroup, a.leaseShare(j)); err != nil {
			a.log.Warn("failed to give a share to a running job", "job", j.job, "err", err)
		}
	}
}
