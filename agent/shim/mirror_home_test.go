package shim

import (
	"os"
	"testing"

	"rcd/agent/container"
	"rcd/agent/samepath"
	"rcd/model"
)

func TestAContainerGetsItsProjectAndVolumesInsideTheHome(t *testing.T) {
	spec := Spec{Home: t.TempDir(), Directory: t.TempDir(), Project: &Project{
		Mirror: model.Mirror{Path: "/Users/ann/p", Home: "/Users/ann"}, HomeSubdir: "ann",
	}}
	p, in := &container.Program{Dir: spec.Directory, Env: map[string]string{"HOME": spec.Home}}, &setting{}
	if _, err := spec.addHome(p, in); err != nil {
		t.Fatal(err)
	}
	point, err := spec.addProject(p, in)
	if err != nil {
		t.Fatal(err)
	}
	s := &supervisor{}
	s.order.Spec = spec
	s.mount.Store(point)
	defer s.releaseMount()
	if err := s.addVolumes(p, in, []openVolume{{Volume: samepath.Volume{Path: "../data"}}}, nil); err != nil {
		t.Fatal(err)
	}
	if home := p.Mounts[0]; home.Target != "/Users/ann" || p.Env["HOME"] != home.Target {
		t.Errorf("the home is at %q and HOME is %q, want /Users/ann", home.Target, p.Env["HOME"])
	}
	for _, name := range []string{"p", "data"} {
		if _, err := os.Stat(spec.Home + "/ann/" + name); err != nil {
			t.Errorf("the engine would create a mount point as root: %v", err)
		}
	}
}
