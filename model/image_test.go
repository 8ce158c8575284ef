package model

import (
	"strings"
	"testing"
)

func TestTheOptionsOfAnImageNeedAnImageAndANewAgent(t *testing.T) {
	for _, test := range []struct {
		spec JobSpec
		want string // a part of the error
	}{
		{JobSpec{Image: "app"}, ""},
		{JobSpec{Image: "app", Entrypoint: "sh"}, ""},
		{JobSpec{Image: "app", NoEntrypoint: true}, "no command"},
		{JobSpec{Image: "app", NoEntrypoint: true, Command: []string{"sh"}}, ""},
		{JobSpec{Image: "app", Entrypoint: "a\x00"}, "NUL"},
		{JobSpec{Image: "app", Pull: "newer"}, "always, missing or never"},
		{JobSpec{Image: "app", Pull: PullNever, Command: []string{"sh"}}, ""},
		{JobSpec{Image: "app", Cwd: "image:", Command: []string{"sh"}}, ""},
		{JobSpec{Image: "app", Cwd: "image:app"}, "not absolute"},
		{JobSpec{Entrypoint: "sh"}, "require an image"},
		{JobSpec{Pull: PullAlways, Command: []string{"sh"}}, "require an image"},
		{JobSpec{Cwd: "image:/app", Command: []string{"sh"}}, "require an image"},
	} {
		s := test.spec
		s.Submitter, s.Pinned = "ann", "box:gpu0"
		if err := s.Validate(); (err == nil) != (test.want == "") || (err != nil && !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%+v: %v, want %q", test.spec, err, test.want)
		}
		if got := s.HostProtocol(); got != protocolImageOptions {
			t.Errorf("%+v: an agent with protocol %d would ignore it", test.spec, got)
		}
	}
	if plain := (JobSpec{Image: "app", Cwd: "/app", Command: ShellCommand}); plain.HostProtocol() >= protocolImageOptions {
		t.Error("older hosts would no longer run jobs with an image")
	}
}
