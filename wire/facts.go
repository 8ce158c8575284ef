package wire

import (
	"cmp"
	"crypto/sha256"
	"slices"

	"rcd/internal/codec"
	"rcd/model"
)

// Facts contains the labels and usage sheets of a host. After a welcome, an agent sends those that
// the leader does not have yet.
type Facts struct {
	Seq uint64 `cbor:"1,keyasint"` // in this session, from 1; returned in the FactsAck
	// Labels contains complete sets of detected labels. Devices that are missing keep their labels.
	Labels []model.DeviceLabels `cbor:"2,keyasint"`
	// Sheets contains complete sheets; an empty one deletes the sheet.
	Sheets []model.SheetText `cbor:"3,keyasint"`
}

// FactsAck is the response to Facts, after they are in the log at Index. With a Code they were
// rejected: the agent logs that, and sends them again after a change.
type FactsAck struct {
	Seq     uint64 `cbor:"1,keyasint"`
	Index   uint64 `cbor:"2,keyasint"`
	Code    string `cbor:"3,keyasint"`
	Message string `cbor:"4,keyasint"`
}

// FaultAck reports that a fault was stored. With a Code it was rejected, and the agent repeats it
// in its next session.
type FaultAck struct {
	model.Fault
	Code    string `cbor:"4,keyasint"`
	Message string `cbor:"5,keyasint"`
}

// HostDrain requests the start or the end of the drain of the agent's host.
type HostDrain struct {
	Off    bool   `cbor:"1,keyasint"`
	Kill   bool   `cbor:"2,keyasint"` // kill the remaining jobs
	Reason string `cbor:"3,keyasint"` // for display
	// Watch changes nothing: the response has the remaining jobs while the host is drained.
	Watch bool `cbor:"7,keyasint,omitempty"`
	// Shutdown: the host is going down, and the drain ends with its next agent.
	Shutdown bool `cbor:"8,keyasint,omitempty"`
	// By is the login name of the person who ran rcd agent drain, for the audit log. It is "" if
	// unknown.
	By string `cbor:"9,keyasint,omitempty"`
}

// HostDrainAck reports that the request was stored or, with a Code, why not.
type HostDrainAck struct {
	HostDrain
	Jobs    []uint64 `cbor:"4,keyasint"` // remaining jobs on the host, and those whose results it stores
	Code    string   `cbor:"5,keyasint"`
	Message string   `cbor:"6,keyasint"`
	// For a Shutdown, Stopping are the jobs that the leader stops with their grace time, and Storing those of
	// Jobs that have left the host.
	Stopping []uint64 `cbor:"563,keyasint,omitempty"`
	Storing  []uint64 `cbor:"564,keyasint,omitempty"`
}

// Digest returns a digest of labels and sheets that does not depend on their order. It ignores
// empty sets and sheets.
func (f Facts) Digest() []byte {
	var known Facts
	for _, d := range f.Labels {
		if len(d.Labels) > 0 {
			d.Labels = slices.Clone(d.Labels)
			slices.SortFunc(d.Labels, func(a, b model.KV) int { return cmp.Compare(a.Key, b.Key) })
			known.Labels = append(known.Labels, d)
		}
	}
	for _, s := range f.Sheets {
		if s.Body != "" {
			known.Sheets = append(known.Sheets, s)
		}
	}
	slices.SortFunc(known.Labels, func(a, b model.DeviceLabels) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(known.Sheets, func(a, b model.SheetText) int { return cmp.Compare(a.Name, b.Name) })
	sum := sha256.Sum256(codec.MustMarshal(known))
	return sum[:]
}
