package model

import (
	"strings"
	"testing"
)

func withSetup(text string) JobSpec {
	return JobSpec{Submitter: "ann", Selector: "vram", Command: []string{"train"}, Setup: text, Bundle: &Bundle{ID: strings.Repeat("a", 64)}}
}

// wantError checks that an error contains the wanted text, or that it is nil if that text is "".
func wantError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestWhichJobsCanHaveASetup(t *testing.T) {
	serves := &Serves{Service: "llm"}
	for name, c := range map[string]struct {
		change func(*JobSpec)
		want   string
	}{
		"a job":              {func(s *JobSpec) { s.Rebuild = true }, ""},
		"several hosts":      {func(s *JobSpec) { s.Hosts = 2 }, ""},
		"inside a hold":      {func(s *JobSpec) { s.Selector, s.Hold, s.Rebuild = "", 1, true }, ""},
		"a service":          {func(s *JobSpec) { s.Serves = serves }, ""},
		"a service rebuilds": {func(s *JobSpec) { s.Serves, s.Rebuild = serves, true }, "omit --rebuild"},
		"no files":           {func(s *JobSpec) { s.Bundle = nil }, "--sync"},
		"copied files":       {func(s *JobSpec) { s.Bundle, s.Files = nil, true }, ".rcignore"},
		"only rebuild":       {func(s *JobSpec) { s.Setup, s.Rebuild = "", true }, "add --setup"},
		"the longest":        {func(s *JobSpec) { s.Setup = strings.Repeat("x", MaxSetupBytes) }, ""},
		"too long":           {func(s *JobSpec) { s.Setup = strings.Repeat("x", MaxSetupBytes+1) }, "limit"},
		"NUL":                {func(s *JobSpec) { s.Setup = "a\x00" }, "NUL"},
		"a secret": {func(s *JobSpec) {
			s.Setup, s.Env, s.Secrets = "pip install -i https://hunter2222@index x", map[string]string{"TOKEN": "hunter2222"}, []string{"TOKEN"}
		}, `"$TOKEN"`},
	} {
		s := withSetup("make")
		c.change(&s)
		wantError(t, name, s.Validate(), c.want)
	}
}

func TestTheSetupOfAnArrayHasNoPlaceholder(t *testing.T) {
	for text, want := range map[string]string{
		"pip install torch=={v}":    "RC_EACH_V",
		"echo ${v}; make {v}":       "RC_EACH_V",
		"echo ${v} {other} {v,w}":   "",
		`pip install "$RC_EACH_V"`:  "",
		"find . -exec touch {} \\;": "",
	} {
		array := Template{Spec: withSetup(text), Each: []Axis{{Name: "v", Values: []string{"1", "2"}}}}
		wantError(t, text, array.Validate(), want)
	}
}

func TestASetupHasUnixLineEnds(t *testing.T) {
	if got, want := CleanSetup("\r\nmake \\\r\n  all\r\nprintf '\r'\r\n"), "make \\\n  all\nprintf '\r'"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
