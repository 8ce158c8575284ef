package wire

import (
	"slices"

	"rcd/model"
)

// RackSurvival reports whether the controllers, in their current state, would keep a quorum if any
// one rack were lost.
type RackSurvival struct {
	Verdict Survival `json:"verdict"`
	Message string   `json:"message"` // Verdict as a sentence for display
	// Decisive lists, in sorted order, the racks whose loss would leave too few controllers for a
	// quorum.
	Decisive []string `json:"decisive,omitempty"`
	// Down are the voters that are unreachable, have halted or cannot use their disk.
	Down []string `json:"down,omitempty"`
	// WithoutRack lists the voting controllers that have no rack configured.
	WithoutRack []string `json:"without_rack,omitempty"`
	// Moves is the smallest set of controller moves after which no configured rack holds so many
	// voters that its loss would cost the quorum.
	Moves []RackMove `json:"moves,omitempty"`
}

// Survival is whether a cluster survives the loss of any one rack.
type Survival string

// The values of Survival.
const (
	Survives        Survival = "yes"
	DoesNotSurvive  Survival = "no"
	SurvivalUnknown Survival = "unknown" // it depends on where the controllers without a rack are
)

// RackMove suggests moving a controller to another rack, so that no rack's failure costs the
// quorum.
type RackMove struct {
	Controller string `json:"controller"`
	To         string `json:"to,omitempty"` // the target rack; omitted if a new rack is needed
}

// RemovalPreview describes what would happen if a controller were removed from the cluster. It is
// the response to GET /v1/members/{id}/removal.
type RemovalPreview struct {
	Controller string `json:"controller"`
	Quorum     Quorum `json:"quorum"` // of the remaining controllers
	// Warnings describe how the removal would affect racks, redundancy and jobs' stored files. Each
	// also says what to do.
	Warnings []string `json:"warnings"`
}

// GroupByRack sorts peers by rack, preserving their order within each rack. Peers without a rack
// come last. It reports whether any peer has a rack.
func GroupByRack(peers []RaftPeer) bool {
	slices.SortStableFunc(peers, func(a, b RaftPeer) int { return model.CompareRacks(a.Rack, b.Rack) })
	return len(peers) > 0 && peers[0].Rack != ""
}
