package agent

import (
	"fmt"
	"math"
	"strconv"

	"rcd/agent/gpu"
	"rcd/agent/shim"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/jaxalloc"
	"rcd/internal/jobenv/torchalloc"
	"rcd/model"
)

// The driver lets a process allocate all of a GPU's memory. A job on a part therefore gets variables
// that keep the common frameworks within the part, and is killed if it outgrows the part anyway.

// gpuFractionEnv is the fraction of its GPU's memory that a job's framework may allocate.
const gpuFractionEnv = "RC_GPU_FRACTION"

// partsOf returns the number of parts of a job's GPU, or 0 if the job does not run on a part.
func (a *agent) partsOf(j *job) int {
	if len(j.devices) == 0 || !a.gpus.IsPart(j.devices[0]) {
		return 0
	}
	_, parts := a.gpus.Card(j.devices[0])
	return parts
}

// killAbovePart kills a job whose lease has outgrown its part, without any grace period.
func (a *agent) killAbovePart(e gpu.Excess) {
	a.mu.Lock()
	defer a.mu.Unlock()
	j := a.jobs[key{e.Job.Job, e.Job.Lease}]
	if j == nil || j.handle == nil || j.outcome != nil {
		return
	}
	a.log.Warn("killing a job that has outgrown its part of a GPU", "job", j.job, "lease", j.lease, "device", e.Device, "bytes", e.Used, "limit", e.Limit)
	kill := model.Kill{Reason: excessReason(e), Cause: model.KillAbovePart}
	a.kill(j, kill)
	j.handle.Kill(kill) // a.kill passes on only the first kill, and may wait for a service's requests
}

func excessReason(e gpu.Excess) string {
	roundUp := func(bytes uint64) uint64 { return (bytes + 1<<20 - 1) >> 20 }
	used := fmt.Sprintf("it used %d MiB of GPU memory", roundUp(e.Own))
	if e.Own != e.Used {
		used += fmt.Sprintf(" (%d MiB with the other jobs of its lease)", roundUp(e.Used))
	}
	return fmt.Sprintf("%s, and the limit of %s is %d MiB; raise --vram, or omit it to get a whole GPU", used, e.Device, e.Limit>>20)
}

// addMemoryVariables tells the frameworks of a job how much GPU memory they may allocate, unless the job
// sets the variables itself. They replace the host's defaults and are recorded as such, so that sbatch
// does not pass them to a job on another GPU.
func (a *agent) addMemoryVariables(j *job, spec *shim.Spec) {
	onPart := a.partsOf(j) > 0
	if len(j.hardware()) == 0 || (!onPart && j.limits.VRAM == 0) {
		return
	}
	defaults := hostenv.In(spec.Env)
	isOwn := func(name string) bool {
		value, set := spec.Env[name]
		return set && !defaults.Has(name, value)
	}
	set := func(name, value string) {
		if !isOwn(name) {
			spec.Env[name], defaults[name], spec.Derived = value, value, append(spec.Derived, name)
		}
	}
	defer defaults.Record(spec.Env)

	lowest := 1.0
	for _, device := range j.devices {
		lowest = min(lowest, a.health.Fraction(device))
	}
	fraction := strconv.FormatFloat(math.Floor(lowest*1000)/1000, 'f', -1, 64)
	set(gpuFractionEnv, fraction)
	if !onPart {
		return
	}
	set("TF_FORCE_GPU_ALLOW_GROWTH", "true")

	if _, has := spec.Env[jaxalloc.Env]; !has {
		set(jaxalloc.OldEnv, fraction)
	} else if !isOwn(jaxalloc.OldEnv) { // JAX refuses both together
		delete(spec.Env, jaxalloc.OldEnv)
		delete(defaults, jaxalloc.OldEnv)
		set(jaxalloc.Env, fraction)
	}

	// The capped value contains the job's own options, but must not reach another GPU. So it is recorded
	// as a default, and a job that inherits it gets torchalloc.Original instead.
	if !isOwn(torchalloc.Env) {
		spec.Derived = append(spec.Derived, torchalloc.Env)
	}
	torchalloc.Cap(spec.Env, isOwn, fraction)
	for _, name := range []string{torchalloc.Env, torchalloc.MovedEnv} {
		if value, set := spec.Env[name]; set {
			defaults[name] = value
		}
	}
}
