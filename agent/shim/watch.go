package shim

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/model"
)

// running is a job from the start of its main process to the end of its sweep. Only for the supervisor's
// goroutine.
type running struct {
	*supervisor
	job          proc.ID
	reaper       *reaper
	warning      *warning
	interruption interruption

	stop      model.Kill       // the stop or interrupt that the job has received; zero if it is overridden
	stopEnds  <-chan time.Time // at the end of its grace time
	killedFor *model.Kill

	mainExit   *exit
	warningDue bool       // at that exit
	sweeping   chan swept // nil before the sweep

	hurried  bool           // see hurry
	hurrying sync.WaitGroup // its goroutine
}

// watch waits until all processes of the job have ended. The main process exits or is killed; then
// a sweep kills the remaining processes.
func (s *supervisor) watch(job proc.ID, p *pump, started func()) Result {
	r := &running{supervisor: s, job: job, reaper: newReaper()}
	go r.reaper.run(job.PID)
	defer r.hurrying.Wait()
	started()

	defer s.limit.start().Stop()
	r.warning = newWarning(s.order.Spec, &s.limit, s.log)
	defer r.warning.timer.Stop()
	idleTimeout := s.order.Spec.idleTimeout()
	idle := newWatchdog(idleTimeout)
	defer idle.Stop()
	dirCheck := time.NewTicker(dirCheckInterval)
	defer dirCheck.Stop()
	for {
		select {
		case kill := <-s.kills:
			p.killed.Store(true)
			r.receiveKill(kill)
		case <-r.stopEnds:
			r.expire(r.stop)
		case <-r.interruption.check:
			r.checkInterruption()
		case order := <-s.limits:
			r.receiveLimit(order)
		case <-r.warning.timer.C:
			r.warn()
		case <-s.limit.watchdog.C:
			if r.stop.Reason == "" && r.runs() {
				s.announceEnd(model.EndTimedOut)
			}
			r.expire(r.warning.explain(s.limit.Kill()))
		case <-idle.C:
			if r.stop.Cause == model.KillInterrupt { // a save need not print
				continue
			}
			if quiet := p.idle(); quiet < idleTimeout {
				idle.Reset(idleTimeout - quiet)
				continue
			}
			r.expire(model.Kill{Reason: "idle: no output for " + model.FormatDuration(idleTimeout), Cause: model.KillIdle})
		case <-dirCheck.C:
			if s.dirDeleted() {
				r.kill(killDirDeleted)
			}
		case e := <-r.reaper.exited:
			r.mainExited(&e)
		case sw := <-r.sweeping:
			return r.finish(sw)
		}
	}
}

func (r *running) receiveKill(kill model.Kill) {
	switch {
	case kill.Cause == model.KillAbovePart:
		r.kill(kill)
		r.hurry()
	case !kill.Cause.Graceful(), kill.Cause == model.KillInterrupt && r.sweeping != nil:
		r.kill(kill)
	case kill.Replaces(r.stop) && r.runs():
		r.beginGraceTime(kill)
	}
}

// beginGraceTime sends the signal of a stop or an interrupt.
func (r *running) beginGraceTime(kill model.Kill) {
	r.stop = kill
	if r.stopEnds == nil { // an interrupt does not prolong a stop, for which another job may wait
		r.stopEnds = time.After(r.order.Spec.graceTime(kill.Cause))
	}
	r.board.change(func(st *Status) { st.Killing = kill })
	if kill.Cause.Returns() {
		r.announceEnd(kill.Cause.End())
		if g := r.order.Spec.stopSignal(); g.Before > 0 {
			r.warning.beginStop(g, &r.limit)
		}
		return
	}
	r.warning.timer.Stop()
	r.killedFor = &kill
	var err error
	if r.interruption, err = r.interrupt(r.job); err != nil {
		r.log.Warn("failed to interrupt the job; killing it", "err", err)
		r.kill(kill)
	}
}

func (r *running) checkInterruption() {
	if r.interruption.pending() {
		return
	}
	r.interruption.end()
	if r.mainExit != nil {
		r.mainExited(r.mainExit)
	}
}

func (r *running) receiveLimit(order extendBody) {
	if r.sweeping != nil || r.stop.Reason != "" {
		return
	}
	r.moveLimit(order)
	r.warning.aim(&r.limit)
	r.board.change(func(st *Status) { st.Expiring = st.Expiring && r.warning.isNear(&r.limit) })
	if order.Warn {
		r.warning.followOuter(r.order.Spec.stopSignal())
	}
}

// warn sends the grace signal, for a stop or for the time limit.
func (r *running) warn() {
	if !r.runs() {
		return
	}
	atLimit := r.stop.Reason == ""
	if atLimit {
		r.announceEnd(model.EndTimedOut)
	}
	r.warning.send(func(sig unix.Signal) error { return r.signal(r.job, sig) })
	r.board.change(func(st *Status) { st.Warned, st.Expiring = r.warning.delivered, atLimit })
	if !atLimit && r.order.Spec.Stop.Default && r.warning.unhandled && !r.awaitsInside(r.job) {
		r.kill(r.stop)
	}
}

// expire ends the job at one of its own limits. During a stop, that only shortens the grace time.
func (r *running) expire(limit model.Kill) {
	switch {
	case r.sweeping != nil:
	case r.stop.Reason != "":
		r.kill(r.warning.explain(r.stop))
	default:
		r.kill(limit)
	}
}

// kill begins the sweep. If that of a stop has begun, it continues with the new cause.
func (r *running) kill(kill model.Kill) {
	overrides := r.killedFor != nil && kill.Replaces(*r.killedFor)
	if !overrides && !r.runs() {
		return
	}
	if !kill.Cause.Graceful() {
		r.stop = model.Kill{}
	}
	r.killedFor = &kill
	r.board.change(func(st *Status) { st.Killing = kill })
	switch {
	case r.sweeping != nil:
	case kill.Cause == model.KillAbovePart:
		r.startSweep(0, 0)
	default:
		r.startSweep(r.noticeOf(kill, r.job, r.warning), r.order.Spec.Grace)
	}
}

// runs reports whether the sweep is still to begin. It first collects the exit of a main process that has
// ended, which so keeps its own result.
func (r *running) runs() bool {
	if r.sweeping == nil && r.mainExit == nil && !proc.Alive(r.job) {
		if e := r.lastExit(r.reaper); e != nil {
			r.mainExited(e)
		}
	}
	return r.sweeping == nil
}

func (r *running) mainExited(e *exit) {
	r.mainExit, r.warningDue = e, r.warning.isNear(&r.limit)
	if r.sweeping != nil || r.interruption.pending() {
		return
	}
	var notice time.Duration
	if r.endedByShutdown() {
		r.killedFor, notice = &KillShutdown, r.order.Spec.Grace // its other processes may still save their work
	}
	grace := min(r.order.Spec.Grace, stragglerGrace)
	if r.stop.Cause == model.KillInterrupt { // SIGINT does not reach a program in the background
		grace = r.order.Spec.Grace
	}
	r.startSweep(notice, grace)
}

func (r *running) startSweep(notice, grace time.Duration) {
	r.interruption.end()
	r.sweeping = make(chan swept, 1)
	go func() {
		r.reaper.await(notice)
		r.sweeping <- r.sweep(r.job, r.reaper, grace)
	}()
}

func (r *running) finish(sw swept) Result {
	if r.mainExit == nil && sw.clean() {
		r.mainExit = r.lastExit(r.reaper)
	}
	result := r.result(r.mainExit, r.killedFor, sw)
	result.Stop, result.WarningDue = r.stop, r.warningDue
	killedToRequeue := r.killedFor != nil && r.killedFor.Cause.Returns()
	result.Warned = r.warning.delivered || killedToRequeue
	result.WarnedOfOuter = r.warning.delivered && r.warning.ofOuter
	if r.killedFor != nil || r.stop.Reason != "" || result.End == model.EndSignaled {
		r.removeSharedMemory(r.stop.Cause.Returns())
	}
	return result
}
