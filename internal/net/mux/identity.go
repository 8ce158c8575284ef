package mux

import (
	"encoding/binary"
	"fmt"
)

// Type is the type of a connection. The values are part of the protocol: append only.
type Type byte

// The types of connections.
const (
	API     Type = 'H' // HTTP API for clients
	Raft    Type = 'R' // Raft RPCs between controllers
	Agent   Type = 'A' // control session of an agent
	Bytes   Type = 'B' // session of an agent for output
	Forward Type = 'F' // HTTP from one controller to another
	Probe   Type = 'P' // requests between controllers, also before there is a cluster
	Members Type = 'M' // reports of the controllers about themselves
	Watch   Type = 'W' // announcements of new leaders to an agent

	ToLeader     Type = 'T' // from an agent to a follower, which forwards it to the leader
	FromFollower Type = 'V' // the same connection, from the follower to the leader

	Services Type = 'S' // session of an agent for the requests of its services
	Calls    Type = 'C' // requests for services, from a follower to the leader

	// Admin is the HTTP API for an administrator of another controller's machine. The dialer has a
	// certificate and the identity of that controller, and sends its user's name in place of a token.
	Admin Type = 'D'
)

// types contains the ALPN protocol of each type (RFC 7301).
var types = map[Type]string{
	API: "http/1.1", Raft: "rc-raft", Agent: "rc-agent", Bytes: "rc-bytes", Forward: "rc-forward", Probe: "rc-probe",
	ToLeader: "rc-to-leader", FromFollower: "rc-from-follower", Members: "rc-members", Watch: "rc-watch",
	Services: "rc-services", Calls: "rc-calls", Admin: "rc-admin",
}

// typeOf returns the type for a negotiated protocol. Clients without ALPN use the API.
func typeOf(protocol string) Type {
	for kind, name := range types {
		if name == protocol {
			return kind
		}
	}
	return API
}

// Controllers reports whether both ends of such a connection are controllers. Then the dialer needs
// a certificate, otherwise a token.
func (t Type) Controllers() bool { return t == Probe || t.sameCluster() }

// sameCluster reports whether both ends must already be in the same cluster.
func (t Type) sameCluster() bool {
	return t == Raft || t == Forward || t == Members || t == FromFollower || t == Calls || t == Admin
}

// fromAgent reports whether the dialer is an agent.
func (t Type) fromAgent() bool {
	return t == Agent || t == Bytes || t == ToLeader || t == Watch || t == Services
}

// String returns the name of the type.
func (t Type) String() string {
	if name := types[t]; name != "" {
		return name
	}
	return fmt.Sprintf("type-%#02x", byte(t))
}

// Identity identifies a process. A controller sends its node ID and the incarnation of its data
// directory. An agent sends its host, its instance and its last cluster ("" the first time).
type Identity struct {
	ClusterID   string // "" if there is none yet
	Generation  uint64
	NodeID      string
	Incarnation string
}

// maxIdentityField is the maximum length of each field in bytes, because the length is encoded in
// one byte.
const maxIdentityField = 255

func (id Identity) check() error {
	for _, s := range []string{id.ClusterID, id.NodeID, id.Incarnation} {
		if len(s) > maxIdentityField {
			return fmt.Errorf("identity field of %d bytes, at most %d", len(s), maxIdentityField)
		}
	}
	return nil
}

func (id Identity) append(b []byte) []byte {
	b = appendString(b, id.ClusterID)
	b = binary.BigEndian.AppendUint64(b, id.Generation)
	b = appendString(b, id.NodeID)
	return appendString(b, id.Incarnation)
}

func appendString(b []byte, s string) []byte {
	return append(append(b, byte(len(s))), s...)
}

// parser parses a frame. After the first short read it returns zero values and sets failed.
type parser struct {
	rest   []byte
	failed bool
}

func (p *parser) take(n int) []byte {
	if p.failed || len(p.rest) < n {
		p.failed = true
		return make([]byte, n)
	}
	out := p.rest[:n]
	p.rest = p.rest[n:]
	return out
}

func (p *parser) byte() byte     { return p.take(1)[0] }
func (p *parser) uint64() uint64 { return binary.BigEndian.Uint64(p.take(8)) }
func (p *parser) string() string { return string(p.take(int(p.byte()))) }

// text reads a string with a 2-byte length.
func (p *parser) text() string { return string(p.take(int(binary.BigEndian.Uint16(p.take(2))))) }

func (p *parser) identity() Identity {
	return Identity{ClusterID: p.string(), Generation: p.uint64(), NodeID: p.string(), Incarnation: p.string()}
}

// end returns an error unless the whole frame was parsed.
func (p *parser) end() error {
	if p.failed || len(p.rest) != 0 {
		return errMalformed
	}
	return nil
}
