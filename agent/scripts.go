package agent

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"rcd/agent/config"
	"rcd/agent/facts"
	"rcd/agent/gpu"
	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/agent/shim"
	"rcd/model"
	"rcd/wire"
)

// verifyFailed returns the fault of a device that a check after a job found.
func verifyFailed(device, text string) model.Fault {
	return model.Fault{Device: device, Detail: "verify failed: " + text, VerifyFailed: true}
}

// scriptEnvironment returns the environment of a script. Probes inherit the agent's environment
// without the variables of rc, which include credentials. All other scripts have the same base
// environment as a job.
func (a *agent) scriptEnvironment(ctx context.Context, s script.Script) ([]string, error) {
	if s.Event == script.Probe {
		return slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "RC_") || strings.HasPrefix(entry, "RCD_") }), nil
	}
	as := config.OwnAccount()
	env, err := baseEnvironment(as, ctx.Done())
	if err != nil {
		return nil, err
	}
	home := make(chan string, 1)
	if err := proc.Respond("home directory "+as.Home, script.FileTimeout, ctx.Done(), func() error {
		home <- as.HomeDir()
		return nil
	}); err != nil {
		return nil, err
	}
	env["HOME"] = <-home
	env["RC_EVENT"] = string(s.Event)
	env[deviceEnv] = model.DeviceID(a.config.Host, s.Device)
	env[proc.JobIDName] = s.Holder.Job
	env[submitterEnv] = s.Holder.Submitter
	access := a.access(ctx, []string{s.Device}, gpu.Outside, true)
	maps.Copy(env, access.Env)
	env[gpuUUIDsEnv] = strings.Join(access.UUIDs, ",")
	return entries(env), nil
}

// runProbe runs one probe and returns its output.
func (a *agent) runProbe(ctx context.Context, path string) ([]byte, error) {
	const tail = 200 // bytes of stderr in the log
	result := a.scripts.Run(ctx, script.Script{Path: path, Event: script.Probe, Timeout: a.settings().Probes.Timeout, Output: facts.OutputLimit, Tail: tail})
	if result.Failure != "" {
		return nil, errors.New(strings.Join(strings.Fields(result.Reason(2*tail)), " "))
	}
	return result.Output, nil
}

// holderIn returns the job and the submitter of an order.
func holderIn(start wire.StartJob) script.Holder {
	return script.Holder{Job: model.JobID(start.Job), Submitter: start.Submitter}
}

// holderOf returns the job that holds the devices of j: its hold, if it runs inside one.
func (a *agent) holderOf(j *job) script.Holder {
	for _, k := range []key{{j.hold, j.lease}, j.key} {
		if spec, err := shim.Load(a.dirOf(k)); err == nil {
			return holderIn(spec.StartJob)
		}
	}
	return script.Holder{}
}

// endScripts kills the scripts that a previous agent has left running. If a script cannot be
// killed, its device leaves the pool, because the script may use the device.
func (a *agent) endScripts() {
	for device, left := range a.scripts.EndLeft() {
		if device == "" {
			a.log.Error("failed to kill processes of a probe", "processes", left)
			continue
		}
		a.faultNow(device, "failed to kill processes of a script that a previous agent started: "+left)
	}
}

func (a *agent) newHooks(devices []config.Device) map[string]*script.DeviceHooks {
	all := map[string]*script.DeviceHooks{}
	for _, d := range devices {
		if d.Hooks.OnAcquire != "" || d.Hooks.OnRelease != "" {
			all[d.Name] = script.NewDeviceHooks(d.Name, d.Hooks, a.scripts, a.ctx, a.faultNow)
		}
	}
	return all
}

// checkHooks removes devices from the pool whose hooks other users can change, before a job fails
// because of them.
func (a *agent) checkHooks() {
	for device, d := range a.hooks {
		a.wait.Go(func() {
			if err := d.Check(a.ctx.Done()); err != nil {
				a.faultNow(device, "hook not run: "+err.Error())
			}
		})
	}
}

// hooksOf returns the hooks of the devices of a job's lease. Devices without hooks are omitted.
func (a *agent) hooksOf(j *job) map[string]*script.DeviceHooks {
	all := map[string]*script.DeviceHooks{}
	if len(a.hooks) == 0 {
		return all
	}
	for _, device := range a.leased(j) {
		if d := a.hooks[device]; d != nil {
			all[device] = d
		}
	}
	return all
}

// runOnAcquire runs on_acquire for those devices of a lease that are not held yet. If the agent
// stops in the meantime, the job has not started and the next agent runs on_acquire again. So the
// fence is raised after it.
func (a *agent) runOnAcquire(j *job, holder script.Holder) error {
	hooks := a.hooksOf(j)
	if len(hooks) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(a.ctx)
	defer cancel()
	a.wait.Go(func() {
		select {
		case <-j.cancel:
			cancel()
		case <-ctx.Done():
		}
	})
	var failures []model.Fault
	var mu sync.Mutex // guards failures
	var wait sync.WaitGroup
	for device, d := range hooks {
		d.SetHolder(j.lease, holder)
		wait.Go(func() {
			if failure := d.Acquire(ctx, holder); failure != "" {
				mu.Lock()
				defer mu.Unlock()
				failures = append(failures, model.Fault{Device: device, Detail: failure})
			}
		})
	}
	wait.Wait()
	switch {
	case len(failures) > 0:
		slices.SortFunc(failures, func(x, y model.Fault) int { return cmp.Compare(x.Device, y.Device) })
		return unfit(errors.New(model.Details(failures)), failures...)
	case a.ctx.Err() != nil:
		return errStopping
	case ctx.Err() != nil:
		return errKilled
	}
	return nil
}

// runOnRelease runs on_release after the last job of a lease and waits for it. If the agent stops
// while a job runs, the devices stay held and the next agent continues.
func (a *agent) runOnRelease(j *job) {
	a.mu.Lock()
	keep := j.usesDevices() || a.shared(j)
	for _, other := range a.jobs {
		// Its checks still use the devices, and it releases them afterwards.
		keep = keep || other != j && other.lease == j.lease && other.state == jobStopping
	}
	a.mu.Unlock()
	if keep {
		return
	}
	var wait sync.WaitGroup
	for _, d := range a.hooksOf(j) {
		wait.Go(func() { d.Release(j.lease) })
	}
	wait.Wait()
}

// verifyScripts returns the check that runs the verify scripts for each device of a lease.
func (a *agent) verifyScripts() check {
	v := &script.Verifier{Runner: a.scripts, Config: func() script.VerifyConfig { return a.settings().Verify }, Log: a.log}
	return check{name: "verify scripts", lease: true, applies: v.Enabled, inspect: func(ctx context.Context, j *job, _ model.Outcome) finding {
		if a.partsOf(j) > 0 { // the scripts expect an empty GPU, and may reset it
			return finding{}
		}
		holder, devices := a.holderOf(j), a.leased(j)
		found := make([][]model.Fault, len(devices))
		var wait sync.WaitGroup
		for i, device := range devices {
			wait.Go(func() {
				for _, problem := range v.Verify(ctx, device, holder) {
					found[i] = append(found[i], verifyFailed(device, problem))
				}
			})
		}
		wait.Wait()
		if ctx.Err() != nil {
			return finding{} // the agent is stopping; the next one verifies again
		}
		return finding{faults: slices.Concat(found...)}
	}}
}
