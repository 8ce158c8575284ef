package web

import (
	"testing"

	"rcd/wire"
)

func TestThePagesNameWhatAHostCannotDo(t *testing.T) {
	bodies := busyNode()
	bodies["/v1/hosts"] = []wire.Host{{Name: "node", State: wire.HostReady, Cannot: []wire.Inability{{Ability: "containers", Detail: "runc is missing", Remedy: "install it"}}}}
	const text = "cannot run jobs with an image: runc is missing; install it"
	bodies["/v1/status"] = wire.Status{Problems: []wire.Problem{{Code: wire.ProblemHostUnable, Host: "node", Message: "host node " + text}}}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/devices": {"cannot run jobs with an image"}, "/cluster": {"host node cannot run jobs with an image", "runc is missing; install it"}, "/hosts/node": {text},
	})
}
