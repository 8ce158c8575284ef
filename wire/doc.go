// Package wire contains the data formats between processes: the JSON types of the /v1 API (api.go,
// raft.go), the messages between agents and controllers (agent.go) and the frames of byte streams
// (frame.go).
//
// It contains types, codes, limits and their encoding, and the verdicts that the CLI and the
// dashboard both derive from them, such as Status.Headline. The JSON names are those of the API
// of the ancestor. CBOR keys are append-only.
package wire
