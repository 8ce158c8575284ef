package fsm

import (
	"rcd/fsm/command"
	"rcd/model"
)

// preparedFrom is the number of rows from which Prepare allocates them.
const preparedFrom = 1000

// Prepare allocates the rows that a command will write if it submits or kills a large array. In a heap that must
// grow, that is half of the time of its entry, and here no other change waits for it. The leader calls it before
// it proposes a command. It has no effect on the state: the rows are empty, and any job can use them.
func (m *Machine) Prepare(cmd []byte) {
	n := m.View().membersWritten(cmd)
	if n < preparedFrom {
		return
	}
	cells := make([]*cell[model.Job], n)
	for i := range cells {
		cells[i] = new(cell[model.Job])
		cells[i].row.Number = 1 // the kernel provides a page at the first write
	}
	m.prepared.Store(&cells)
}

// membersWritten returns about how many members of an array a command writes if it is accepted.
func (v *View) membersWritten(cmd []byte) int {
	if !command.MayHaveArray(cmd) {
		return 0
	}
	c, err := command.Decode(cmd)
	if err != nil {
		return 0
	}
	switch b := c.Body.(type) {
	case *command.JobEnqueue:
		if !b.HasTemplate() {
			return 0
		}
		size, _ := model.CheckAxes(b.Each) // Apply rejects invalid ones
		if len(b.Only) > 0 {
			size = min(size, len(b.Only))
		}
		return size
	case *command.JobKill:
		if own, _ := v.tallies.all.Get(b.Job); b.Array {
			return own.Queued + own.Running
		}
	}
	return 0
}
