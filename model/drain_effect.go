package model

// DrainEffect is what the drain of a host does to a job there.
type DrainEffect struct {
	When DrainStop    `json:"when"`
	Then DrainOutcome `json:"then"`
}

// DrainStop is when a drain stops a job.
type DrainStop string

// The times at which a drain stops jobs.
const (
	StopsAlready DrainStop = "stopping" // the job is already being stopped, for any reason
	StopsNow     DrainStop = "now"
	// StopsToMove is for a service. It runs until GPUs are free elsewhere, only services remain on
	// the host, or the deadline passes.
	StopsToMove     DrainStop = "move"
	StopsAtDeadline DrainStop = "deadline" // never, if the drain has no deadline
)

// DrainOutcome is what becomes of a job after a drain has stopped it.
type DrainOutcome string

// The outcomes of jobs that a drain stops.
const (
	DrainEnds     DrainOutcome = "ends"
	DrainRequeues DrainOutcome = "requeues"
	DrainRestarts DrainOutcome = "restarts" // its service starts a new job
	// DrainStaysDown is for a service that no other host can run. Its new job waits in the queue.
	DrainStaysDown DrainOutcome = "stays_down"
)

// Continues reports whether the drain lets the job run to its end.
func (e DrainEffect) Continues(hasDeadline bool) bool {
	return e.When == StopsAtDeadline && !hasDeadline
}

// Text describes the effect as a phrase whose subject is the job.
func (e DrainEffect) Text(hasDeadline bool) string {
	if e.Continues(hasDeadline) {
		return "continues until it ends"
	}
	var when string
	switch e.When {
	case StopsAlready:
		when = "is being stopped"
	case StopsNow:
		when = "is stopped immediately"
	case StopsAtDeadline:
		when = "is stopped if it runs past the deadline"
	case StopsToMove:
		when = "is stopped once GPUs are free elsewhere or only services remain"
		if e.Then == DrainStaysDown {
			when = "is stopped once only services remain"
		}
		if hasDeadline {
			when += ", or else at the deadline"
		}
	default: // from a later version
		when = "is stopped"
	}
	switch e.Then {
	case DrainRequeues:
		return when + ", and returns to the queue"
	case DrainRestarts:
		return when + ", and restarts when another host has free GPUs"
	case DrainStaysDown:
		return when + ", and stays down until the drain ends, because no other host can run it"
	}
	return when + ", and does not run again"
}
