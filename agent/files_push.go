package agent

import (
	"errors"
	"maps"

	"rcd/agent/workdir"
	"rcd/internal/disk/room"
	"rcd/model"
	"rcd/wire"
)

// attachPushPipes creates the pipes for rc push and passes their paths to a copy job.
func (a *agent) attachPushPipes(j *job, start *wire.StartJob, w workdir.Job) {
	requests, responses, err := a.files.PushPipes(w, j.job)
	if err != nil {
		a.log.Warn("a copy cannot push files to its job", "job", j.job, "err", err)
		return
	}
	start.Env = maps.Collect(maps.All(start.Env))
	start.Env[room.PushRequestsEnv] = requests
	start.Env[room.PushResponsesEnv] = responses
}

// servePush handles a copy's push requests until it ends. They apply only to the attempt that is running now.
func (a *agent) servePush(j *job) {
	if j.kind != model.KindCopy || j.filesOf == 0 {
		return
	}
	a.wait.Go(func() {
		ctx, cancel := a.contextOf(j)
		defer cancel()
		target := a.runningIn(j.filesOf)
		a.files.ServePush(ctx, j.filesOf, j.job, func(dir string) error {
			if target == nil || a.runningIn(j.filesOf) != target {
				return errors.New("the job is not running; check its state with rc ps")
			}
			// Other jobs share the environment, so its build must see only the submitted files.
			hasSetup := target.kind == model.KindJob && workdir.StoreOf(dir) != ""
			if hasSetup && workdir.UseOf(dir).Ready != target.lease {
				return errors.New("the job is still setting up its environment; try again when its command has started")
			}
			return nil
		})
	})
}

// runningIn returns the oldest job or kept hold that is running in a directory, or nil.
func (a *agent) runningIn(directory uint64) (oldest *job) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		running := j.kind != model.KindCopy && j.handle != nil && j.outcome == nil
		if running && j.filesOf == directory && (oldest == nil || j.job < oldest.job) {
			oldest = j
		}
	}
	return oldest
}
