package agent

import (
	"context"
	"errors"
	"time"

	"rcd/agent/container"
	"rcd/agent/enginehealth"
	"rcd/agent/gpu"
	"rcd/agent/shim"
	"rcd/agent/streams"
	"rcd/agent/transfer"
	"rcd/model"
	"rcd/wire"
)

// The background parts reach the agent only through the types of this file. DESIGN.md has the order
// of their locks.

// engineHost implements enginehealth.Host.
type engineHost struct{ *agent }

func (engineHost) FindEngine(ctx context.Context) (container.Engine, error) {
	return container.Find(ctx)
}

// Trial returns a trial with the NVIDIA GPUs of devices. Their other files are left out, because a missing one
// concerns one device.
func (a engineHost) Trial(engine container.Engine, devices []string) enginehealth.Trial {
	t := container.Trial{Engine: engine, Options: a.settings().ContainerOptions, Dir: a.config.DataDir}
	if len(devices) == 0 {
		return t
	}
	access := a.access(a.ctx, devices, gpu.InContainer, true)
	t.GPUs = access.ToolkitNames
	if !engine.Podman {
		t.Devices = access.ToolkitFiles
	}
	return t
}

func (a engineHost) Report(lack *model.Inability) {
	if a.deps.Containers {
		a.reportInability(model.AbilityContainers, lack)
	}
}

// retentionHost implements retention.Host.
type retentionHost struct{ *agent }

func (a retentionHost) Records() ([]model.JobRef, error) {
	keys, err := a.jobKeys()
	refs := make([]model.JobRef, len(keys))
	for i, k := range keys {
		refs[i] = k.ref()
	}
	return refs, err
}

func (a retentionHost) Dir(r model.JobRef) string { return a.dirOf(key{r.Job, r.Lease}) }

func (a retentionHost) IsCopy(r model.JobRef) bool {
	spec, err := shim.Load(a.Dir(r))
	if err != nil {
		return false
	}
	if spec.Hold != 0 && len(spec.Command) > 0 && spec.Command[0] == a.deps.Exec { // see model.ForwardCommand
		spec.Command[0] = model.ForwardCommand[0]
	}
	return spec.IsTransfer()
}

func (a retentionHost) IsInMemory(r model.JobRef) bool { return a.memory.hasRecord(a.Dir(r)) }

func (a retentionHost) Remove(r model.JobRef) error {
	a.at(atRemoving)
	return shim.RemoveDir(a.Dir(r))
}

func (a retentionHost) Limits() (records int, bytes int64) {
	now := a.settings()
	return now.KeepJobs, now.KeepBytes
}

func (a retentionHost) MarkFiles(job uint64, end time.Time) { a.files.Reported(job, end) }

func (a retentionHost) WakeFiles() { a.wakeFiles() }

// streamHost implements streams.Host.
type streamHost struct{ *agent }

func (a streamHost) Latest(number uint64) (streams.Attempt, <-chan struct{}, error) {
	a.mu.Lock()
	wake := a.wake
	var latest *job
	for _, j := range a.jobs {
		if j.job == number && (latest == nil || j.lease > latest.lease) {
			latest = j
		}
	}
	if latest != nil {
		defer a.mu.Unlock()
		f := streams.Attempt{Known: true, Lease: latest.lease, Outcome: latest.outcome, Handle: latest.handle}
		if f.Handle != nil {
			f.Release = a.janitor.Hold(latest.ref())
		}
		return f, wake, nil
	}
	a.mu.Unlock()
	ref, release := a.janitor.HoldLatest(number)
	if release == nil {
		return streams.Attempt{}, wake, nil
	}
	k := key{ref.Job, ref.Lease}
	j, err := a.load(k, true)
	if err != nil || j == nil || j.handle == nil {
		release()
		if err != nil && !errors.Is(err, errNotBegun) {
			return streams.Attempt{}, wake, err
		}
		if j == nil {
			return streams.Attempt{}, wake, nil
		}
		return streams.Attempt{Known: true, Lease: k.lease, Outcome: j.outcome}, wake, nil
	}
	handle := j.handle
	return streams.Attempt{Known: true, Lease: k.lease, Outcome: j.outcome, Handle: handle, Release: func() { handle.Close(); release() }}, wake, nil
}

func (a streamHost) Leases(job uint64) (leases []uint64) {
	keys, _ := a.jobKeys() // the stream then reports that the output is gone
	for _, k := range keys {
		if k.job == job {
			leases = append(leases, k.lease)
		}
	}
	return leases
}

func (a streamHost) OpenEnded(job, lease uint64) (*shim.Handle, func()) {
	k := key{job, lease}
	release := a.janitor.Hold(k.ref())
	h := a.ran(a.newJob(k, nil))
	if h == nil {
		release()
		return nil, nil
	}
	return h, func() { h.Close(); release() }
}

func (a streamHost) Supervises(job uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		if j.job == job && j.outcome == nil {
			return true
		}
	}
	return false
}

func (a streamHost) Disturbed(h *shim.Handle) bool { return a.wasDisturbed(h) }

// LeaderSilence returns the time since the last message of a leader; decades before the first.
func (a *agent) LeaderSilence() time.Duration {
	return time.Since(time.Unix(0, a.leaderContact.Load()))
}

// transferHost implements transfer.Host.
type transferHost struct{ *agent }

func (a transferHost) Dial() (transfer.Controllers, error) { return a.controllers() }

func (a transferHost) DialFollower() (transfer.Controllers, error) { return a.dialFollower() }

// MayUpload reports whether the directory of an upload is as its attempt has left it, or rc save requests it. The
// lease table can end an attempt before its host does, and learns of the start of the next one after it.
func (a transferHost) MayUpload(order wire.Upload) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if order.Request != 0 {
		j := a.jobs[key{order.Job, order.Lease}]
		return j != nil && j.outcome == nil
	}
	for _, j := range a.jobs {
		switch {
		case j.kind != model.KindJob, j.filesOf != order.Directory:
		case j.outcome == nil, j.lease > order.Lease && j.hasStarted():
			return false
		}
	}
	return true
}

// startPrecedence is how long a start goes before an upload. One that takes longer waits for something else than a CPU.
const startPrecedence = 100 * time.Millisecond

func (a transferHost) AwaitStarts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startPrecedence)
	defer cancel()
	for ctx.Err() == nil {
		a.mu.Lock()
		wake, starts := a.wake, false
		for _, j := range a.jobs {
			if !starts && j.state < jobRunning {
				starts = time.Since(j.ordered) < startPrecedence
			}
		}
		a.mu.Unlock()
		if !starts {
			return
		}
		select {
		case <-wake:
		case <-ctx.Done():
		}
	}
}

func (a transferHost) IsCopying(directory uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		if j.kind == model.KindCopy && j.filesOf == directory && j.outcome == nil {
			return true
		}
	}
	return false
}

func (a transferHost) JobsChanged() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.wake
}
