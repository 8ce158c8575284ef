package wire

import (
	"fmt"
	"time"
)

const (
	// ElectionWindow is the period over which RaftPeer.Elections is counted.
	ElectionWindow = 10 * time.Minute
	// OverloadWindow is roughly how long a controller keeps reporting an Overload after the
	// overload has ended.
	OverloadWindow = time.Minute
)

// Replay is the progress of a controller that is replaying its Raft log.
type Replay struct {
	Applied uint64 `json:"applied_index"`
	// Target is the index that the controller must reach. It may equal Applied while a snapshot is loaded.
	Target uint64 `json:"target_index"`
}

// String returns the progress for messages, such as "entry 5 of 20".
func (r Replay) String() string {
	if r.Applied >= r.Target {
		return "loading a snapshot"
	}
	return fmt.Sprintf("entry %d of %d", r.Applied, r.Target)
}

// Overload describes how a controller was overloaded in the last minute.
type Overload struct {
	// Starved is set if the controller's process repeatedly had to wait for CPU time.
	Starved  bool `json:"cpu_starved,omitempty"`
	Rejected int  `json:"rejected_reads,omitempty"`
	// Users lists the users who caused the load, starting with the one whose reads took the most
	// time. It is returned only to administrators.
	Users []RejectedUser `json:"users,omitempty"`
}

// RejectedUser is a user whose reads contributed to an overload.
type RejectedUser struct {
	// Name is the token's name if it belongs to a person, or ROLE=NAME for other named tokens. For
	// a static token (from RC_TOKENS), it is the role, a colon and the first 12 hexadecimal digits
	// of the token's SHA-256.
	Name     string `json:"name"`
	Rejected int    `json:"rejected_reads"`
	// ReadMS is the time that the controller spent computing the user's reads.
	ReadMS int64 `json:"read_ms,omitempty"`
}

// IsStarved reports whether the member has recently been short of CPU time.
func (p RaftPeer) IsStarved() bool { return p.Overload != nil && p.Overload.Starved }

// IsSlowLink reports whether two controllers that cannot reach each other (see FailedLinks) are cut
// off by a shortage of CPU time on one of them, rather than by the network. An accepted connection
// does not count as evidence that the network works, because a tunnel or a wrong MTU can accept a
// connection and then drop its data.
func IsSlowLink(a, b RaftPeer) bool { return a.IsStarved() || b.IsStarved() }
