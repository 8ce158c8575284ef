package wire

import (
	"slices"
	"time"
)

// Guests specifies what non-members may run on a group's hosts.
type Guests string

// The values of Guests.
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
	// NotJoined lists the entries of Hosts that are not in the cluster.
	NotJoined []string `json:"not_joined,omitempty"`
	// WithoutToken lists the members who have no token or join code that allows submitting jobs. It
	// is returned only to administrators.
	WithoutToken []string `json:"without_token,omitempty"`
	// Foreign lists the jobs, holds (interactive GPU reservations) and services on the group's
	// hosts that the group's current rules would not allow to start there. They keep running.
	Foreign []ForeignJob `json:"foreign,omitempty"`

	// Claim is an OpenID Connect claim, in the form CLAIM=VALUE. Anyone who signs in with that
	// claim through the identity provider Issuer becomes a member. SignedIn lists these additional
	// members.
	Issuer   string   `json:"issuer,omitempty"`
	Claim    string   `json:"claim,omitempty"`
	SignedIn []string `json:"signed_in,omitempty"`
}

// ForeignJob is a job that is still on a host although, after a change to the groups, it would no
// longer be allowed to start there.
type ForeignJob struct {
	ID        string `json:"id"`
	Kind      string `json:"kind"` // as in Job
	Submitter string `json:"submitter"`
	Host      string `json:"host"`
	Service   string `json:"service,omitempty"` // the name of the service that has submitted it
	// Preemptible is set if the job will be stopped when a member's job needs its devices.
	Preemptible bool `json:"preemptible,omitempty"`
	// YieldAfterSeconds is how long the job's service must go without a request before rc stops it
	// to free its devices for a group member's job.
	YieldAfterSeconds int64 `json:"yield_after_seconds,omitempty"`
	// EndsBy is when the job reaches its time limit, which cannot be extended. It is omitted if the
	// job has no limit, and is an estimate if the job has not started.
	EndsBy *time.Time `json:"ends_by,omitempty"`
}

// GroupRequest is the body of PATCH /v1/groups/{id}. An omitted field is left unchanged, and an
// empty list removes all entries.
type GroupRequest struct {
	Members *[]string `json:"members,omitempty"` // names of tokens
	Hosts   *[]string `json:"hosts,omitempty"`   // may include hosts that are not in the cluster yet
	Guests  Guests    `json:"guests,omitempty"`

	Add    *[]string `json:"add,omitempty"`    // members to add
	Remove *[]string `json:"remove,omitempty"` // members to remove
	Claim  *string   `json:"claim,omitempty"`  // the sign-in claim of members, as in Group; "" removes it
	Issuer string    `json:"issuer,omitempty"` // the issuer of Claim; optional if there is only one
}

// GroupRemoved is the response to DELETE /v1/groups/{id}.
type GroupRemoved struct {
	Removed string `json:"removed"`
	// Hosts lists the group's former hosts, which are now unowned. It is omitted from the response
	// to a retried request.
	Hosts []string `json:"hosts,omitempty"`
}

// AllMembers returns Members and SignedIn, sorted.
func (g Group) AllMembers() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Members, g.SignedIn))))
}

// GuestsOf returns the guests that a group admits, given its model.Group.NoGuests.
func GuestsOf(none bool) Guests {
	if none {
		return GuestsNone
	}
	return GuestsPreemptible
}
