package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/agent/proc"
	"rcd/agent/record"
	"rcd/agent/serving"
	"rcd/agent/shim"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

// The job of a service is an ordinary job with a serving.Program. This file gives it its port, and delays its
// kill until the open requests are finished.

const (
	servicePortEnv  = "PORT"
	portPlaceholder = "{port}"

	// loadTimeout is how long a program may take from the start of its process until it is ready.
	loadTimeout = 30 * time.Minute
	// finishTimeout is how long open requests delay a kill, see finishTimes.
	finishTimeout = 30 * time.Second
	// streamSilence is the silence after which a stream does not delay a kill.
	streamSilence = 10 * time.Second
)

var errJobNotHere = errors.New("its job has not reached its host, or has ended")

// addService chooses the port of a service's job, and writes it into its command and its complete environment.
func (a *agent) addService(j *job, start *wire.StartJob) error {
	if start.Serves == nil {
		return nil
	}
	port, err := freePort(func(port uint32) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		if port == j.port || a.hasPort(j, port) {
			return false
		}
		j.service = serving.New(j.dir, *start.Serves, uint16(port))
		a.notify()
		return true
	})
	if err != nil {
		return fmt.Errorf("no TCP port from %d to %d is free for the service; end programs that listen on them", firstPort, lastPort)
	}
	text := strconv.Itoa(int(port))
	start.Command = slices.Clone(start.Command)
	for i, word := range start.Command {
		start.Command[i] = strings.ReplaceAll(word, portPlaceholder, text)
	}
	for name, value := range start.Env {
		if !slices.Contains(start.Secrets, name) {
			start.Env[name] = strings.ReplaceAll(value, portPlaceholder, text)
		}
	}
	start.Env[servicePortEnv] = text
	return nil
}

// saveService stores what the next agent needs to serve a job.
func (j *job) saveService() error {
	if j.service == nil {
		return nil
	}
	return j.service.Save()
}

// loadService restores the program of a job that an earlier agent has started.
func (j *job) loadService() (err error) {
	j.service, err = serving.Load(j.dir)
	switch {
	case errors.Is(err, record.ErrCorrupt):
		j.serviceErr = err
	case !errors.Is(err, os.ErrNotExist):
		return err
	}
	return nil
}

// watchService serves a running job of a service until the result is called.
func (a *agent) watchService(j *job, started time.Time) (stop func()) {
	if j.serviceErr != nil { // the service starts another job
		a.killNow(j, model.Kill{Reason: "cannot read the record of its service: " + j.serviceErr.Error(), Cause: model.KillByHost})
	}
	if j.service == nil {
		return func() {}
	}
	select {
	case <-j.cancel: // under an earlier agent, or before it had its port
		j.service.Close()
	default:
	}
	ctx, cancel := context.WithCancel(a.ctx)
	var wait sync.WaitGroup
	wait.Go(func() { a.stopBeforeLimit(ctx, j) })
	wait.Go(func() {
		err := j.service.Watch(ctx, serving.Watcher{
			Started: started, Timeout: a.loadTimeout, Log: a.log.With("job", j.job), Ready: a.factsChanged,
			Monitors:  func() bool { return a.featureLevel.Load() >= command.LevelServed },
			Processes: func() (map[int]bool, error) { return proc.Members([]proc.Target{membersOf(j.handle)}) },
		})
		if err != nil {
			a.killNow(j, model.Kill{Reason: err.Error(), Cause: model.KillNotReady})
		}
	})
	return func() {
		j.service.Close()
		cancel()
		wait.Wait()
	}
}

// stopBeforeLimit kills a job shortly before its time limit, at which its shim would cut the open requests.
// A job with a grace signal gets that instead.
func (a *agent) stopBeforeLimit(ctx context.Context, j *job) {
	if spec := j.handle.Spec(); spec.StopGrace() > 0 {
		return
	}
	for {
		status := j.handle.Status()
		limit := shim.Limit{Max: status.MaxRuntime, Since: status.StartedAt}
		left, limited := limit.Left(time.Now())
		if !limited {
			return
		}
		if left -= min(finishTimeout, limit.Max/10); left <= 0 {
			a.killNow(j, limit.Kill())
			return
		}
		select {
		case <-time.After(left): // the limit may have been extended by then
		case <-ctx.Done():
			return
		}
	}
}

// finishTimes returns how long open requests can delay a kill, and the silence after which a stream does not.
func finishTimes(cause model.KillCause, yieldAfter time.Duration) (timeout, silence time.Duration) {
	switch {
	case cause == model.KillByHost || cause == model.KillByAgent: // the devices are broken, or belong to another lease
		return 0, 0
	case cause == model.KillSleep: // the scheduler allows for as much
		return model.MaxStopGrace, cmp.Or(yieldAfter, streamSilence)
	case cause.Returns(): // its grace time follows, within scheduler.StopAllowanceMS
		return streamSilence, streamSilence
	}
	return finishTimeout, streamSilence
}

// passKill passes the kill of a job to its shim. A service first finishes its open requests; cause is that of the
// latest order, which can shorten the wait. The caller holds mu.
func (a *agent) passKill(j *job, cause model.KillCause) {
	if j.service != nil {
		j.service.Close()
	}
	switch {
	case j.handle == nil:
		return
	case j.service == nil:
		j.handle.Kill(j.killing)
		return
	}
	timeout, silence := finishTimes(cause, j.service.YieldAfter())
	if timeout == 0 || j.service.Finished(silence) {
		j.handle.Kill(j.killing)
		return
	}
	a.wait.Go(func() {
		ctx, cancel := context.WithTimeout(a.ctx, timeout)
		defer cancel()
		j.service.AwaitFinished(ctx, silence)
		a.mu.Lock()
		defer a.mu.Unlock()
		if j.outcome == nil && a.ctx.Err() == nil { // else the leader repeats its order to the next agent
			j.handle.Kill(j.killing)
		}
	})
}

// AdmitRequest implements session.Handler.
func (a *agent) AdmitRequest(ctx context.Context, ref model.JobRef, probe bool) (session.AdmittedRequest, error) {
	for {
		var program *serving.Program
		a.mu.Lock()
		j, wake := a.jobs[key{ref.Job, ref.Lease}], a.wake
		if j != nil {
			program = j.service
		}
		a.mu.Unlock()
		if program != nil {
			r, err := program.Admit(ctx, probe)
			if err != nil {
				return nil, err
			}
			return r, nil
		}
		select {
		case <-wake: // a request can be faster than the order to start its job
		case <-ctx.Done():
			return nil, errJobNotHere
		}
	}
}

// Services implements session.Handler.
func (a *agent) Services() (all []model.ServiceReport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		if j.outcome == nil && j.wasReady() {
			all = append(all, model.ServiceReport{
				JobRef: model.JobRef{Job: j.job, Lease: j.lease}, Listener: j.service.Listener(), IdleMS: j.service.Idle().Milliseconds(),
			})
		}
	}
	slices.SortFunc(all, func(x, y model.ServiceReport) int { return cmp.Compare(x.Job, y.Job) })
	return all
}

// SetFeatureLevel implements session.Handler.
func (a *agent) SetFeatureLevel(level uint32) { a.featureLevel.Store(level) }

// Unready implements session.Handler.
func (a *agent) Unready() (all []wire.UnreadyJob) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		if j.outcome != nil || j.service == nil {
			continue
		}
		if cause, failing := j.service.Unready(); cause != "" {
			all = append(all, wire.UnreadyJob{JobRef: model.JobRef{Job: j.job, Lease: j.lease}, Cause: cause, FailingMS: failing.Milliseconds()})
		}
	}
	slices.SortFunc(all, func(x, y wire.UnreadyJob) int { return cmp.Compare(x.Job, y.Job) })
	return all
}

// wasReady reports whether the job belongs to a service and has become ready. The caller holds mu.
func (j *job) wasReady() bool { return j.service != nil && j.service.Listener() != "" }
