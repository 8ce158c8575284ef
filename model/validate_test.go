package model

import (
	"errors"
	"math/bits"
	"reflect"
	"strings"
	"testing"

	"rcd/internal/testing/nonzero"
)

func TestEachKindAllowsOrRefusesEachField(t *testing.T) {
	kinds := map[string]kindOptions{"job": jobOptions, "inside": insideOptions, "hold": holdOptions, "copy": copyOptions, "service": serviceOptions}
	var seen option
	for field := range reflect.TypeFor[JobSpec]().Fields() {
		s := nonzero.Only[JobSpec](field.Name)
		o := s.options()
		if bits.OnesCount64(uint64(o)) != 1 || seen&o != 0 {
			t.Errorf("JobSpec.%s has no option of its own; add one to options.go", field.Name)
			continue
		}
		seen |= o
		for name, kind := range kinds {
			lists := bits.OnesCount64(uint64(kind.allows & o))
			for _, r := range kind.refuses {
				lists += bits.OnesCount64(uint64(r.options & o))
			}
			if lists != 1 {
				t.Errorf("JobSpec.%s is in %d lists of %sOptions; allow it, or refuse it once", field.Name, lists, name)
			}
		}
	}
}

func TestValidateRefusesWhatNoHostCanStart(t *testing.T) {
	env := func(name, value string) map[string]string { return map[string]string{name: value} }
	for _, c := range []struct {
		spec JobSpec
		want string // part of the error; "": valid
	}{
		{JobSpec{Cwd: "/work", ClientCwd: "only a hint"}, ""},
		{JobSpec{Cwd: "rel"}, `"rel"`},
		{JobSpec{Cwd: "rel", Files: true}, `"rel"`},
		{JobSpec{Cwd: "rel", Of: 1}, `"rel"`},
		{JobSpec{Cwd: "/a\x00"}, "NUL"},
		{JobSpec{ClientVenv: "/\xff"}, "UTF-8"},
		{JobSpec{Env: env("RCD_X", "1")}, "RCD_X"},
		{JobSpec{Env: env("RC_TOKENS", "1")}, "RC_TOKENS"},
		{JobSpec{Env: env(JobMarkEnv, "1")}, JobMarkEnv},
		{JobSpec{Env: env("RC_JOB_ID", "j-1")}, ""},
		{JobSpec{Env: env("", "1")}, `""`},
		{JobSpec{Env: env("A=B", "1")}, "A=B"},
		{JobSpec{Env: env("A", "\x00")}, "NUL"},
		{JobSpec{Env: env(GraceSignalEnv, "")}, ""},
		{JobSpec{Env: env(GraceSignalEnv, "KILL")}, GraceSignalEnv},
		{JobSpec{Env: env(DetachTimeoutEnv, "soon")}, DetachTimeoutEnv},
		{JobSpec{Env: env(MasterPortEnv, "any")}, ""},
		{JobSpec{Env: env(MasterPortEnv, "77"), Hosts: 2}, ""},
		{JobSpec{Env: env(MasterPortEnv, "any"), Hosts: 2}, MasterPortEnv},
		{JobSpec{Env: env("A B", "a\nb")}, ""},
		{JobSpec{Env: env("TEXT", "a\nb"), Image: "ubuntu"}, "TEXT"},
		{JobSpec{Env: env("A B", "1"), Image: "ubuntu"}, "A B"},
		{JobSpec{Mounts: []string{"/data"}}, "image"},
		{JobSpec{MaxRuntimeS: -1, IdleTimeoutS: -1}, ""}, // rc's predecessor also accepts negative limits
	} {
		s := c.spec
		s.Submitter, s.Command = "ann", []string{"true"}
		if s.Of == 0 {
			s.Selector = "vram"
		}
		if err := s.ValidateOptions(); err != nil {
			t.Errorf("%+v: the lease table would reject an old entry: %v", c.spec, err)
		}
		if err := s.Validate(); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: error %v, want %q", c.spec, err, c.want)
		}
	}
}

func TestValidateRejectsOptionsThatTheJobKindDoesNotAllow(t *testing.T) {
	run := []string{"true"}
	for _, c := range []struct {
		valid JobSpec
		spoil func(*JobSpec)
	}{
		{JobSpec{Selector: "vram", Command: run, Files: true}, func(s *JobSpec) { s.Hosts = 2 }},
		{JobSpec{Hold: 1, Command: run}, func(s *JobSpec) { s.Retries = 1 }},
		{JobSpec{Of: 1, Command: run}, func(s *JobSpec) { s.NoWait = true }},
		{JobSpec{Kind: KindHold, Selector: "vram", MaxRuntimeS: 1, Image: "ubuntu"}, func(s *JobSpec) { s.Cwd = "/" }},
		{JobSpec{Kind: KindCopy, Of: 1, Stdio: StdioPipe}, func(s *JobSpec) { s.Image = "ubuntu" }},
	} {
		s := c.valid
		s.Submitter = "ann"
		if err := s.Validate(); err != nil {
			t.Errorf("%+v: %v", s, err)
		}
		c.spoil(&s)
		if err := s.Validate(); err == nil || errors.Is(err, ErrPriority) {
			t.Errorf("%+v: error %v, want a bad request", s, err)
		}
	}
}
