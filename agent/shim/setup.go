package shim

import (
	"maps"

	"rcd/agent/container"
	"rcd/agent/setupenv"
)

// Setup makes the main process of a job prepare the environment of --setup, before it becomes the
// job's program.
type Setup struct {
	Plan    setupenv.Plan `cbor:"1,keyasint"`
	Program string        `cbor:"2,keyasint"` // rcd, or the shim alone
}

// enter makes the set-up the first program of a job that runs on the host.
func (s *Setup) enter(spec *Spec) {
	env := map[string]string{}
	maps.Copy(env, spec.Env)
	spec.Command, spec.Env = s.Plan.Command(s.Program, spec.Command, env), env
}

// enterContainer makes the set-up the first program of a container, before the entrypoint of its image.
func (s *Setup) enterContainer(p *container.Program, image container.Image) {
	if !p.NoEntrypoint {
		p.Command = image.Command(p.Command)
	}
	plan := s.Plan
	plan.Image, plan.Fallback = image.ID, "" // see mountRC
	p.Command, p.NoEntrypoint, p.Setup = plan.Command(container.SetupPath, p.Command, p.Env), true, s.Program
}
