package shim

import (
	"strings"
	"testing"

	"rcd/agent/internal/samepath"
	"rcd/model"
)

func TestVolumeAdviceWorksFromTheSubmittersDirectory(t *testing.T) {
	s := Spec{Directory: "/files/j-1", Site: Site{Host: "box"}}
	s.Cwd = "/files/j-1/src"
	s.Volumes = model.Volumes{{Path: "my data", Hosts: []string{"box", "far"}, Dir: "/private", Mode: model.VolumeReadOnly}}
	for problem, want := range map[samepath.Problem]string{
		samepath.DirMissing:  "rc volume add '../my data' --on box,far --ro",
		samepath.CannotMount: "rc cp '../my data/' box:/",
	} {
		got := s.volumeAdvice(&samepath.VolumeError{Volume: s.volumes()[0], Problem: problem, Detail: "/private"}).Error()
		if !strings.Contains(got, want) || strings.Contains(got, "/private") {
			t.Errorf("got %q, want %q and no host directory", got, want)
		}
	}
}
