package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"rcd/agent/container"
	"rcd/agent/facts"
	"rcd/agent/gpu"
	"rcd/agent/shim"
	"rcd/internal/clock"
	"rcd/model"
)

// A host reports an engine that no longer responds, or that has failed to start a job and then a trial container.
// It repeats the check that has failed, and withdraws the report when that passes.

const (
	// engineEvery is how often the agent searches for a container engine, and engineTimeout limits one search.
	engineEvery   = time.Minute
	engineTimeout = 10 * time.Second
	// engineRecheck is the first pause before a failed check is repeated. It grows to engineEvery.
	engineRecheck = 3 * time.Second
	// passesNeeded is how many checks in a row must pass, so that an engine that keeps crashing stays excluded.
	passesNeeded = 2
	// engineFile has the engineFault of a failed trial, so that a restart of the agent does not withdraw it.
	engineFile = "engine-fault.json"
	// engineSeenFile exists once an engine has responded. Many machines have only the client of one, which is no fault.
	engineSeenFile = "engine-seen"
)

// engineFault is a failed check of the engine. Its texts stay those of the first failure, because each change
// is an entry in the log of the cluster.
type engineFault struct {
	Detail  string   `json:"detail"`
	Remedy  string   `json:"remedy"`
	Devices []string `json:"devices,omitempty"` // whose GPUs the trial container has

	since, due time.Time
	passes     int
}

// afterCheck returns the fault after a check whose result is found; nil: no fault.
func (f *engineFault) afterCheck(found *engineFault, now time.Time) *engineFault {
	switch {
	case f == nil && found == nil:
		return nil
	case f == nil:
		found.since, found.due = now, now.Add(engineRecheck)
		return found
	case found != nil:
		const slowdown = 10 // the pause is this part of the age of the fault
		f.passes, f.due = 0, now.Add(min(max(now.Sub(f.since)/slowdown, engineRecheck), engineEvery))
		return f
	}
	if f.passes++; f.passes == passesNeeded {
		return nil
	}
	f.due = now.Add(engineRecheck)
	return f
}

// engineHealth is what the agent knows about the container engine.
type engineHealth struct {
	trying sync.Mutex // held during a trial; locked before mu

	mu       sync.Mutex   // guards the fields below
	name     string       // of the last engine that has responded; "": the host has none
	searched time.Time    // the last search
	down     *engineFault // it does not respond
	broken   *engineFault // it starts no trial container
	proven   bool         // it has started a trial container
}

// engineSource returns the label of hosts that can run jobs in containers. It disappears while the engine does
// not respond, which also controllers of earlier builds understand.
func (a *agent) engineSource() facts.Source {
	return facts.Source{Name: "container engine", Every: time.Second, Timeout: engineTimeout + time.Second, Detect: func(ctx context.Context) (facts.Labels, error) {
		e := &a.engine
		e.mu.Lock()
		due := time.Since(e.searched) > engineEvery || e.down != nil && time.Now().After(e.down.due)
		e.mu.Unlock()
		if due {
			_, _ = a.findEngine(ctx) // it records the result
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.name == "" || e.down != nil {
			return facts.Labels{}, nil
		}
		return facts.Labels{"": {model.ContainerLabel: e.name}}, nil
	}}
}

// findEngine is container.Find, and reports an engine that does not respond.
func (a *agent) findEngine(ctx context.Context) (container.Engine, error) {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	engine, err := container.Find(ctx)
	seen := a.markEngineSeen(err == nil)
	a.changeEngine(func(e *engineHealth) {
		now := time.Now()
		switch e.searched = now; {
		case errors.Is(err, container.ErrNoEngine), err != nil && !seen && e.name == "":
			e.name, e.down, e.broken = "", nil, nil
		case err != nil:
			e.down = e.down.afterCheck(&engineFault{Detail: container.Summary(err), Remedy: downRemedy(err)}, now)
		case e.down == nil || now.After(e.down.due): // the searches of several jobs at once are one check
			e.name, e.down = engine.Name(), e.down.afterCheck(nil, now)
		}
	})
	return engine, err
}

// markEngineSeen records that an engine responds, if it does, and reports whether one ever has on this host.
func (a *agent) markEngineSeen(responds bool) bool {
	path := filepath.Join(a.config.DataDir, engineSeenFile)
	_, err := os.Stat(path)
	if err != nil && responds {
		_ = os.WriteFile(path, nil, 0o600) // the next search tries again
	}
	return err == nil || responds
}

// downRemedy returns what to do about an engine that does not respond. Only the advice depends on the text.
func downRemedy(err error) string {
	const unused = "; if no job needs it, remove it from the PATH of the agent"
	if strings.Contains(err.Error(), "permission denied") {
		return "give the user of the agent access to the engine, and restart the agent" + unused
	}
	return "start or restart the engine" + unused
}

// changeEngine changes what is known about the engine, and publishes it.
func (a *agent) changeEngine(change func(*engineHealth)) {
	e := &a.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if a.ctx.Err() != nil { // checks that were cut short show nothing
		return
	}
	before := e.broken
	change(e)
	if e.broken != before {
		a.storeEngineFault(e.broken)
	}
	switch f := cmp.Or(e.down, e.broken); {
	case !a.deps.Containers:
	case f == nil:
		a.reportInability(model.AbilityContainers, nil)
	default:
		a.reportInability(model.AbilityContainers, &model.Inability{Detail: f.Detail, Remedy: f.Remedy})
	}
}

// storeEngineFault writes or removes engineFile. Without the file, the next job finds the fault again.
func (a *agent) storeEngineFault(f *engineFault) {
	path := filepath.Join(a.config.DataDir, engineFile)
	if f == nil {
		_ = os.Remove(path)
	} else if data, err := json.Marshal(f); err == nil {
		_ = os.WriteFile(path, data, 0o600)
	}
}

// loadEngineFault publishes the fault that an earlier agent has stored.
func (a *agent) loadEngineFault() {
	data, _ := os.ReadFile(filepath.Join(a.config.DataDir, engineFile))
	if f := (&engineFault{since: time.Now()}); json.Unmarshal(data, f) == nil && f.Detail != "" {
		a.changeEngine(func(e *engineHealth) { e.broken = f })
	}
}

// watchEngine repeats a trial that has failed, until the agent stops.
func (a *agent) watchEngine() {
	for e := &a.engine; clock.Sleep(a.ctx, time.Second) == nil; {
		e.mu.Lock()
		f := e.broken
		due := f != nil && e.down == nil && time.Now().After(f.due)
		e.mu.Unlock()
		if !due {
			continue
		}
		if engine, err := a.findEngine(a.ctx); err == nil {
			e.trying.Lock()
			_ = a.checkEngine(engine, f.Devices) // it records the result
			e.trying.Unlock()
		}
	}
}

// trial returns a trial with the NVIDIA GPUs of devices. Their other files are left out, because a missing one
// concerns one device.
func (a *agent) trial(engine container.Engine, devices []string) container.Trial {
	t := container.Trial{Engine: engine, Options: a.settings().ContainerOptions, Dir: a.config.DataDir}
	if len(devices) == 0 {
		return t
	}
	access := a.access(a.ctx, devices, gpu.InContainer, true)
	if t.GPUs = access.ToolkitNames; !engine.Podman {
		t.Devices = access.ToolkitFiles
	}
	return t
}

// checkEngine starts a trial container with the GPUs of devices, and reports an engine that cannot. The caller
// holds trying.
func (a *agent) checkEngine(engine container.Engine, devices []string) error {
	err := a.trial(engine, devices).Check(a.ctx)
	a.changeEngine(func(e *engineHealth) {
		switch {
		case err == nil:
			e.broken, e.proven = e.broken.afterCheck(nil, time.Now()), true
		case e.broken != nil || !errors.Is(err, container.ErrNoTrial):
			e.broken = e.broken.afterCheck(&engineFault{Detail: container.Summary(err), Remedy: engine.Remedy(err.Error()), Devices: devices}, time.Now())
		}
	})
	return err
}

// trialResult returns the fault that trials have found, if any, and whether one has passed.
func (e *engineHealth) trialResult() (broken *engineFault, proven bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.broken, e.proven
}

// checkSnap returns an error if an engine from a snap cannot run programs. A job would not show that: its
// container starts, and exits with an error.
func (a *agent) checkSnap(engine container.Engine) error {
	if !engine.FromSnap() {
		return nil
	}
	a.engine.trying.Lock()
	defer a.engine.trying.Unlock()
	if broken, proven := a.engine.trialResult(); broken == nil && !proven {
		_ = a.checkEngine(engine, nil) // it records the result
	}
	if broken, _ := a.engine.trialResult(); broken != nil {
		return errors.New(broken.Detail + "; " + broken.Remedy)
	}
	return nil
}

// examineEngine finds out why the engine has not started the container of a job. It reports a broken engine
// before the leader gets the outcome. If the image is the cause, it makes the outcome a failure of the job, and
// returns true.
func (a *agent) examineEngine(j *job, o *model.Outcome) (changed bool) {
	if o.Refusal == model.RefusalNone || j.handle == nil || j.handle.Spec().Container == nil {
		return false
	}
	a.engine.trying.Lock()
	defer a.engine.trying.Unlock()
	if broken, _ := a.engine.trialResult(); broken != nil {
		return false
	}
	engine, err := a.findEngine(a.ctx)
	if err != nil {
		return false
	}
	image := shim.FailedImage(j.dir)
	if image == "" { // the download has failed, which has nothing to do with GPUs
		_ = a.checkEngine(engine, nil) // it records the result
		return false
	}
	if err := a.trial(engine, j.devices).Try(a.ctx, image); err == nil || errors.Is(err, container.ErrNoTrial) {
		return false // the cause was temporary, or another host may have the driver or the device file that the job needs
	}
	if a.checkEngine(engine, j.devices) != nil {
		return false
	}
	o.Refusal, o.Origin = model.RefusalNone, model.OriginJob
	o.Reason = cut(o.Reason + "; the host can start other images, so check this one")
	return true
}
