package model

import (
	"encoding/json"
	"strings"
)

// Problem records a cluster problem that rc status shows, so that the leader can send webhooks when
// the problem begins and ends. It is part of the replicated state, so a new leader can continue
// tracking it.
type Problem struct {
	Code string `cbor:"1,keyasint"`
	// Subject distinguishes problems with the same code. It names a controller, two controllers
	// separated by a space, a host, a device, a disk or a service. It is "" for a cluster-wide
	// problem.
	Subject string `cbor:"2,keyasint"`
	Message string `cbor:"3,keyasint"`
	Command string `cbor:"4,keyasint"` // the suggested command, or ""
	// SeenMS is the cluster time at which a leader first saw the problem.
	SeenMS int64 `cbor:"5,keyasint"`
	// Posted is set once a webhook has announced the problem. Only then is a second webhook sent
	// when the problem ends.
	Posted bool `cbor:"6,keyasint"`
	// Title states the condition in a few words, and Hosts lists the hosts that have it. Both are
	// empty if the problem was stored below feature level 10.
	Title string   `cbor:"7,keyasint,omitempty"`
	Hosts HostList `cbor:"8,keyasint,omitempty"`
}

// Key returns a string that distinguishes the problem from all other current problems.
func (p *Problem) Key() string { return p.Code + " " + p.Subject }

// HostList is a list of host names. It is a string of names separated by spaces, so that structs
// that contain it remain comparable. In JSON it is an array.
type HostList string

// ListHosts returns the list of the given hosts.
func ListHosts(names ...string) HostList { return HostList(strings.Join(names, " ")) }

// Names returns the hosts in their original order.
func (l HostList) Names() []string { return strings.Fields(string(l)) }

// MarshalJSON implements json.Marshaler.
func (l HostList) MarshalJSON() ([]byte, error) { return json.Marshal(l.Names()) }

// UnmarshalJSON implements json.Unmarshaler.
func (l *HostList) UnmarshalJSON(data []byte) error {
	var names []string
	if err := json.Unmarshal(data, &names); err != nil {
		return err
	}
	*l = ListHosts(names...)
	return nil
}
