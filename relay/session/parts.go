package session

import (
	"errors"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// ErrPartsAdded is returned by Backend.Prove after it has applied MissingParts. The session then
// ends, so that the agent reconnects and resends the parts' labels, which were ignored while the
// parts did not exist.
var ErrPartsAdded = errors.New("the host's GPUs were divided into parts")

// PartTable is the cluster state that MissingParts reads.
type PartTable interface {
	LacksParts(host, instance string, parts []model.DeviceSpec) bool
}

// MissingParts returns the state change that replaces a registered agent's divided GPUs with their
// parts, or nil if none are missing. They are missing if the agent registered before the cluster
// supported parts.
func MissingParts(table PartTable, hello wire.Hello) *command.AgentRegister {
	if !table.LacksParts(hello.Host, hello.Instance, hello.Parts) {
		return nil
	}
	return &command.AgentRegister{
		Host: hello.Host, Instance: hello.Instance, Protocol: uint32(max(hello.Protocol, 0)),
		Parts: hello.Parts, Faults: hello.Faults, OnlyParts: true,
	}
}
