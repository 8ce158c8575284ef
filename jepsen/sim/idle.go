package sim

import (
	"fmt"
	"slices"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// period is a time in which a job used its GPUs.
type period struct{ from, to time.Duration }

// idle reports how long the GPUs of each lease have not been used, as far as this agent knows.
func (h *host) idle() (all []model.IdleJob) {
	for _, j := range h.jobs {
		if !j.known || j.phase != wire.PhaseRunning || j.inside || len(j.devices) == 0 {
			continue
		}
		last := h.since
		for _, other := range h.jobs {
			if n := len(other.used); other.key.Lease == j.key.Lease && n > 0 && !h.w.broken(QuirkFalseIdle) {
				last = max(last, min(other.used[n-1].to, h.w.now))
			}
		}
		all = append(all, model.IdleJob{JobRef: j.key, IdleMS: (h.w.now - last).Milliseconds()})
	}
	return all
}

// use makes a job use its GPUs from time to time, until it ends.
func (h *host) use(j *job) {
	if !j.alive {
		return
	}
	busy := h.w.between(0, 20*time.Second)
	j.used = append(j.used, period{h.w.now, h.w.now + busy})
	h.w.after(busy+oneOf(h.w, h.w.between(0, 20*time.Second), time.Hour), func() { h.use(j) })
}

// idleJob checks that a job ends because of idle GPUs only after a notification and the holdoff, if none of its
// hosts has used them, and if a job waits that could use one.
func (s *step) idleJob(was, is *model.Job) {
	if (was.Idle != nil) != (is.Idle != nil) {
		s.w.count(fmt.Sprintf("job idle: %t", is.Idle != nil))
	}
	if !is.KillRequested || was.KillRequested || is.KillCause != model.KillGPUIdle || is.Hold != 0 || is.Rank != 0 || s.sets() {
		return
	}
	s.w.count("idle job ended")
	if settings := s.old.Settings(); was.Idle == nil || len(all[command.Sweep](s)) == 0 || s.ageMS() < settings.HoldoffMS {
		s.fail("law 4: job %d ends as idle %d ms into the epoch, notified: %t", is.Number, s.ageMS(), was.Idle != nil)
	}
	// Heartbeats, sessions and the log delay a report by less than 15 s.
	from, to := s.w.now-time.Duration(s.old.Settings().IdleAfterMS)*time.Millisecond, s.w.now-15*time.Second
	waits := false
	for _, j := range s.now.Ranks(is) {
		for _, h := range s.w.hosts {
			for _, t := range h.jobs {
				if h.name == j.Host && t.key.Lease == j.Lease && slices.ContainsFunc(t.used, func(p period) bool { return p.from < to && p.to > from }) {
					s.fail("job %d ends as idle, but %d has used its GPUs", is.Number, t.key.Job)
				}
			}
		}
		for _, v := range []*fsm.View{s.old, s.now} {
			for waiting := range v.Queued() {
				waits = waits || slices.ContainsFunc(j.Devices, func(id string) bool { return s.mayDemand(v, waiting, s.now.Device(id)) })
			}
		}
	}
	if !waits {
		s.fail("job %d ends as idle, but no job waits for its devices", is.Number)
	}
}
