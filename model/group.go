package model

import "slices"

// Limits of groups.
const (
	MaxGroups       = 256
	MaxGroupMembers = 1000
	MaxGroupHosts   = 1000
)

// Group is a team of users and the hosts that they own. A host belongs to at most one group. A host
// that belongs to none is called a common host.
type Group struct {
	Name    string   `cbor:"1,keyasint"`
	Members []string `cbor:"2,keyasint"` // names of tokens, sorted
	Hosts   []string `cbor:"3,keyasint"` // sorted; can include hosts that are not in the cluster yet
	// NoGuests prevents non-members from running even preemptible jobs on the group's hosts.
	NoGuests bool `cbor:"4,keyasint"`

	// Claim is an OpenID Connect claim and its required value, written CLAIM=VALUE. Users who sign
	// in through the identity provider Issuer with that claim become members, and SignedIn lists
	// their names in sorted order.
	Issuer   string   `cbor:"993,keyasint,omitempty"`
	Claim    string   `cbor:"994,keyasint,omitempty"`
	SignedIn []string `cbor:"995,keyasint,omitempty"`
}

// Has reports whether a user is a member of the group. account is a user name proven by a token
// (see Job.Account). g can be nil.
func (g *Group) Has(account string) bool {
	if g == nil {
		return false
	}
	_, found := slices.BinarySearch(g.Members, account)
	_, claimed := slices.BinarySearch(g.SignedIn, account)
	return found || claimed
}

// Access says whether a job can use a host, given the group that owns the host. The scheduler
// prefers hosts with lower values.
type Access uint8

// The kinds of access.
const (
	AccessOwn      Access = iota // the host belongs to a group of the job's owner
	AccessCommon                 // the host belongs to no group
	AccessBorrowed               // the host belongs to another group, which admits this job as a guest
	AccessNone                   // the job cannot use the host
)

// AccessOf returns how a job can use the group's hosts or, if g is nil, hosts that no group owns.
func (g *Group) AccessOf(j *Job) Access {
	switch {
	case g == nil:
		return AccessCommon
	case g.Has(j.Account()):
		return AccessOwn
	case !g.NoGuests && j.MayBorrow():
		return AccessBorrowed
	}
	return AccessNone
}

// MayBorrow reports whether a job can run on the hosts of a group that its owner does not belong
// to. Only preemptible jobs that are not services can.
func (s *JobSpec) MayBorrow() bool { return s.Preemptible && s.Serves == nil }
