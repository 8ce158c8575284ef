package agent

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"rcd/model"
	"rcd/wire"
)

// Status describes an agent, or a data directory without a running agent. Its JSON is part of the
// control protocol: only add fields.
type Status struct {
	Host  string `json:"host"`
	PID   int    `json:"pid,omitempty"` // 0: no agent runs
	Build string `json:"build,omitempty"`
	// LeaderHeard is when this process received the last message of a leader; zero: not yet.
	LeaderHeard time.Time   `json:"leader_heard,omitzero"`
	Devices     []string    `json:"devices"` // names
	Jobs        []StatusJob `json:"jobs"`    // by job and lease; includes ended jobs until the leader acks the outcome
}

// StatusJob is one job on the host.
type StatusJob struct {
	Job       string    `json:"job"`
	Lease     string    `json:"lease"`
	Hold      string    `json:"hold,omitempty"`    // the hold that it runs inside
	Devices   []string  `json:"devices,omitempty"` // names on the host
	Phase     string    `json:"phase"`             // starting, running or ended
	Since     time.Time `json:"since,omitzero"`    // start time
	Killing   string    `json:"killing,omitempty"` // reason of the kill
	Survivors string    `json:"survivors,omitempty"`
}

// Live returns the jobs that have not ended.
func (s Status) Live() (live []StatusJob) {
	for _, j := range s.Jobs {
		if j.Phase != phaseName(wire.PhaseEnded) {
			live = append(live, j)
		}
	}
	return live
}

// Line returns a one-line summary.
func (s Status) Line() string {
	busy := map[string]bool{}
	live := s.Live()
	for _, j := range live {
		for _, d := range j.Devices {
			if !slices.Contains(s.Devices, d) {
				d, _ = model.GPUOf(d) // a divided GPU counts once
			}
			if !model.IsSlot(d) {
				busy[d] = true
			}
		}
	}
	line := fmt.Sprintf("%d jobs on %d of %d devices", len(live), len(busy), len(s.Devices))
	if unreported := len(s.Jobs) - len(live); unreported > 0 {
		line += fmt.Sprintf(", %d results not yet reported", unreported)
	}
	return line
}

// String describes the job for use in a sentence.
func (j StatusJob) String() string {
	text := j.Job
	if j.Hold != "" {
		text += " inside " + j.Hold
	}
	if len(j.Devices) > 0 {
		text += " on " + strings.Join(j.Devices, ",")
	}
	switch {
	case j.Killing != "":
		text += ", being killed"
	case j.Since.IsZero():
		text += ", starting"
	default:
		text += ", running for " + model.FormatDuration(time.Since(j.Since).Round(time.Second))
	}
	return text
}

func (a *agent) status() Status {
	s := Status{Host: a.config.Host, PID: os.Getpid(), Build: a.deps.Version, Devices: declaredNames(a.config), Jobs: []StatusJob{}}
	if ns := a.leaderContact.Load(); ns != 0 {
		s.LeaderHeard = time.Unix(0, ns)
	}
	a.mu.Lock()
	for _, j := range a.jobs {
		s.Jobs = append(s.Jobs, j.status())
	}
	a.mu.Unlock()
	s.sortJobs()
	return s
}

func (s *Status) sortJobs() {
	slices.SortFunc(s.Jobs, func(x, y StatusJob) int {
		return cmp.Or(cmp.Compare(len(x.Job), len(y.Job)), cmp.Compare(x.Job, y.Job), cmp.Compare(len(x.Lease), len(y.Lease)), cmp.Compare(x.Lease, y.Lease))
	})
}

// status returns the public description of a job. The caller holds mu.
func (j *job) status() StatusJob {
	s := StatusJob{Job: model.JobID(j.job), Lease: model.LeaseID(j.lease), Devices: j.devices, Phase: phaseName(j.phase()), Killing: j.killing.Reason}
	if j.hold != 0 {
		s.Hold = model.JobID(j.hold)
	}
	if j.handle != nil {
		s.Since = j.handle.Status().StartedAt
	}
	if j.outcome != nil {
		s.Survivors = model.Details(j.outcome.Faults)
	}
	return s
}

func phaseName(p wire.JobPhase) string {
	switch p {
	case wire.PhaseStarting:
		return "starting"
	case wire.PhaseRunning:
		return "running"
	}
	return "ended"
}

// publishStatus calls Deps.Status regularly until the agent stops.
func (a *agent) publishStatus() {
	for a.ctx.Err() == nil {
		a.mu.Lock()
		wake := a.wake
		a.mu.Unlock()
		a.deps.Status(a.status())
		timer := time.NewTimer(a.deps.StatusEvery)
		select {
		case <-time.After(minStatusInterval):
		case <-a.ctx.Done():
		}
		select {
		case <-wake:
		case <-timer.C:
		case <-a.ctx.Done():
		}
		timer.Stop()
	}
}

const (
	// minStatusInterval is the least time between two calls of Deps.Status.
	minStatusInterval  = 200 * time.Millisecond
	defaultStatusEvery = 5 * time.Second
)
