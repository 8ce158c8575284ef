package wire

// Leader is the response to GET /v1/leader. It identifies the leader as seen by the responding
// controller.
type Leader struct {
	// ID and Term are zero while the controller has no leader.
	ID   string `json:"leader"`
	Term uint64 `json:"term"`
	// Silent lists the sorted IDs of the controllers that do not respond to the leader. It is set
	// only if the leader itself sends this response.
	Silent []string `json:"silent,omitempty"`
}
