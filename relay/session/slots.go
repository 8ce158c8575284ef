package session

import (
	"rcd/fsm/command"
	"rcd/wire"
)

// SlotTable is the part of the cluster state that MissingSlots reads.
type SlotTable interface {
	LacksSlots(host, instance string) bool
}

// MissingSlots returns the state change that adds a registered agent's CPU slots (each has room for
// one CPU-only job) to the cluster state, or nil if none are missing. They can be missing if the
// agent registered before the cluster supported CPU slots.
func MissingSlots(table SlotTable, hello wire.Hello) *command.AgentRegister {
	if len(hello.Slots) == 0 || !table.LacksSlots(hello.Host, hello.Instance) {
		return nil
	}
	return &command.AgentRegister{
		Host: hello.Host, Instance: hello.Instance, Protocol: uint32(max(hello.Protocol, 0)), Jobs: jobRefs(hello),
		Slots: hello.Slots, OnlySlots: true,
	}
}
