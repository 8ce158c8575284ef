package command

import (
	"fmt"
	"math"
	"time"
)

// Observation is what a controller observed before it became the leader.
type Observation string

// The observations.
const (
	ObservedTransfer Observation = "transfer" // the previous leader requested that it takes over
	ObservedRefused  Observation = "refused"  // the port of the previous leader refused a connection
	ObservedSilence  Observation = "silence"  // the previous leader sent nothing
	ObservedStart    Observation = "start"    // no leader has contacted it since its process started
	ObservedStepDown Observation = "stepdown" // it was the previous leader itself
)

// Failover explains a change of the leader. It does not change the lease table.
type Failover struct {
	Previous string      `cbor:"1,keyasint"` // ID of the previous leader; "" with ObservedStart
	Observed Observation `cbor:"2,keyasint"`
	// LeaderlessMS is how long the new leader has known no working leader.
	LeaderlessMS int64 `cbor:"3,keyasint"`
}

// ClauseParts returns the words that follow "controller c2 became leader" in two parts: the cause of the
// failover, and the rest. Both are "" for nil.
//
// A controller that has just started has not seen the outage begin. For that case, lastLeader is the leader of
// the previous epoch, and idleMS the time since its last entry. Both are zero if they are not known.
func (f *Failover) ClauseParts(lastLeader string, idleMS int64) (headline, details string) {
	if f == nil {
		return "", ""
	}
	cause, length := f.Previous, "about "+roughly(f.LeaderlessMS)
	switch f.Observed {
	case ObservedTransfer:
		cause += " transferred leadership"
	case ObservedRefused:
		cause += " refused connections"
	case ObservedSilence:
		cause += " went silent"
	case ObservedStepDown:
		cause += " stepped down"
	case ObservedStart:
		cause, length = "it started", "at least "+roughly(f.LeaderlessMS)
		if lastLeader != "" {
			details = "; the previous leader was " + lastLeader
		}
		if lastLeader != "" && idleMS > f.LeaderlessMS {
			length = roughly(f.LeaderlessMS) + " to " + roughly(idleMS)
		}
	}
	return " after " + cause, fmt.Sprintf("%s; no leader for %s", details, length)
}

// roughly formats milliseconds with the precision of an estimate.
func roughly(ms int64) string {
	d := time.Duration(min(max(ms, 1), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	switch {
	case d >= 10*time.Second:
		d = d.Round(time.Second)
	case d >= 200*time.Millisecond:
		d = d.Round(100 * time.Millisecond)
	}
	return d.String()
}
