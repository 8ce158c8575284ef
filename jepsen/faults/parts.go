package faults

import (
	"syscall"

	"rcd/jepsen/e2e"
)

// Divided is a GPU whose number of parts the fault Divide changes.
type Divided struct {
	Host  *e2e.Proc
	GPU   string
	Parts int // as configured; 1: it is whole
}

// MostParts is the highest number of parts that Divide configures.
const MostParts = 3

// Divide restarts an agent with another number of parts for Target.Divided, while jobs run on it.
var Divide = Fault{"divide", func(t *Target) Effect {
	d := t.Divided
	d.Host.End(syscall.SIGTERM)
	d.Parts = 1 + (d.Parts+t.Rand.IntN(MostParts-1))%MostParts
	t.SetParts(d.Host, d.GPU, d.Parts)
	return Effect{On: hostName(d.Host.ID), Silent: true, Heal: func() {
		d.Host.Start(t.T)
		t.WaitHosts()
	}}
}}
