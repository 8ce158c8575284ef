package shim

import (
	"rcd/agent/container"
	"rcd/internal/setupenv"
)

// Setup makes the main process of a job prepare the environment of --setup, before it becomes the
// job's program.
type Setup struct {
	Plan    setupenv.Plan `cbor:"1,keyasint"`
	Program string        `cbor:"2,keyasint"` // rcd, or the shim alone
}

// enterContainer makes the set-up the first program of a container, before the entrypoint of its image.
func (s *Setup) enterContainer(p *container.Program, image container.Image) {
	if !p.NoEntrypoint {
		p.Command = image.Command(p.Command)
	}
	plan := s.Plan
	plan.Image, plan.Fallback = image.ID, "" // see mountRC
	p.Command, p.NoEntrypoint, p.Setup = plan.Command(container.SetupPath, p.Command), true, s.Program
}
