package shim

import (
	"slices"
	"testing"

	"rcd/agent/container"
	"rcd/model"
)

func TestOnlyAStaticShimSetsTheUmaskOfAContainer(t *testing.T) {
	for _, test := range []struct {
		mask                 int
		static, wraps, fails bool
	}{
		{mask: 0o022, static: true},
		{mask: 0o002, static: true, wraps: true},
		{mask: 0o077, static: true, wraps: true},
		{mask: 0o002},
		{mask: 0o007, fails: true},
		{mask: 0o077, fails: true},
	} {
		p := container.Program{Command: []string{"true"}}
		err := Spec{OwnUmask: model.UmaskOf(test.mask)}.umaskInContainer(&p, container.Image{}, test.static)
		if slices.Contains(p.Command, container.SetupPath) != test.wraps || (err != nil) != test.fails {
			t.Errorf("command %q and error %v, want %+v", p.Command, err, test)
		}
	}
}
