package wire

import (
	"slices"
	"time"
)

// LevelGroups is the feature level from which on a cluster has groups and hard limits.
const LevelGroups = 5

// Guests is what users who are not members can run on the hosts of a group.
type Guests string

// The rules for guests.
const (
	GuestsPreemptible Guests = "preemptible" // preemptible jobs; the default
	GuestsNone        Guests = "none"
)

// Group is a team and the hosts that it owns, an element of the response to GET /v1/groups.
type Group struct {
	Name    string   `json:"name"`
	Members []string `json:"members"` // names of tokens, sorted
	Hosts   []string `json:"hosts"`   // sorted
	Guests  Guests   `json:"guests"`
	// NotJoined are those of Hosts that are not in the cluster.
	NotJoined []string `json:"not_joined,omitempty"`
	// WithoutToken are those of Members who have no token or join code that can submit jobs. Only admins get it.
	WithoutToken []string `json:"without_token,omitempty"`
	// Foreign are the jobs, holds and services on its hosts that could not start there now. They continue.
	Foreign []ForeignJob `json:"foreign,omitempty"`

	// Claim, as CLAIM=VALUE, makes the people of Issuer members who have it. SignedIn has these further members.
	Issuer   string   `json:"issuer,omitempty"`
	Claim    string   `json:"claim,omitempty"`
	SignedIn []string `json:"signed_in,omitempty"`
}

// ForeignJob is a job that had started on a host before a change of groups forbade that.
type ForeignJob struct {
	ID        string `json:"id"`
	Kind      string `json:"kind"` // as in Job
	Submitter string `json:"submitter"`
	Host      string `json:"host"`
	Service   string `json:"service,omitempty"` // the name of the service that has submitted it
	// Preemptible: it is stopped when a job of a member needs its devices.
	Preemptible bool `json:"preemptible,omitempty"`
	// YieldAfterSeconds: its service sleeps for a job of a member after this time without a request.
	YieldAfterSeconds int64 `json:"yield_after_seconds,omitempty"`
	// EndsBy is when it reaches its time limit, which cannot be extended. It is omitted if it has none. For a
	// job that has not started, it is an estimate.
	EndsBy *time.Time `json:"ends_by,omitempty"`
}

// GroupRequest is the body of PATCH /v1/groups/{id}. An omitted field stays as it is, and an empty list
// removes all.
type GroupRequest struct {
	Members *[]string `json:"members,omitempty"` // names of tokens
	Hosts   *[]string `json:"hosts,omitempty"`   // they need not have joined
	Guests  Guests    `json:"guests,omitempty"`

	Add    *[]string `json:"add,omitempty"`    // members
	Remove *[]string `json:"remove,omitempty"` // members
	Claim  *string   `json:"claim,omitempty"`  // see Group; "" removes it
	Issuer string    `json:"issuer,omitempty"` // of Claim; omitted: the only one
}

// GroupRemoved is the response to DELETE /v1/groups/{id}.
type GroupRemoved struct {
	Removed string `json:"removed"`
	// Hosts have become common. The response to a repeated request omits them.
	Hosts []string `json:"hosts,omitempty"`
}

// AllMembers returns Members and SignedIn, sorted.
func (g Group) AllMembers() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Members, g.SignedIn))))
}
