package session

import (
	"rcd/fsm/command"
	"rcd/wire"
)

// SlotTable is the view of the lease table that the slots of a hello are compared with.
type SlotTable interface {
	LacksSlots(host, instance string) bool
}

// MissingSlots returns the command that adds the slots of a registered agent, or nil if none is needed. An
// older leader, and a cluster at a lower feature level, register an agent without its slots.
func MissingSlots(table SlotTable, hello wire.Hello) *command.AgentRegister {
	if len(hello.Slots) == 0 || !table.LacksSlots(hello.Host, hello.Instance) {
		return nil
	}
	return &command.AgentRegister{
		Host: hello.Host, Instance: hello.Instance, Protocol: uint32(max(hello.Protocol, 0)), Jobs: jobRefs(hello),
		Slots: hello.Slots, OnlySlots: true,
	}
}
