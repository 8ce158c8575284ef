package model

import (
	"strings"
	"testing"
)

func TestOnlyAJobWithACommandHasABundle(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*JobSpec)
		want   string // part of the error; "": valid
	}{
		"several hosts":   {func(s *JobSpec) { s.Hosts, s.Retries, s.Image = 2, 1, "ubuntu" }, ""},
		"inside a hold":   {func(s *JobSpec) { s.Selector, s.Hold, s.Cwd = "", 1, "recipe" }, ""},
		"a commit":        {func(s *JobSpec) { s.Bundle.Commit = strings.Repeat("c", 40) }, ""},
		"a directory":     {func(s *JobSpec) { s.Cwd = "a/../..b/" }, ""},
		"one of the host": {func(s *JobSpec) { s.Cwd = "/old/dir" }, ""},
		"the parent":      {func(s *JobSpec) { s.Cwd = "./.." }, "outside"},
		"another job":     {func(s *JobSpec) { s.Cwd = "a/../../j-1" }, "outside"},
		"copied files":    {func(s *JobSpec) { s.Files = true }, "one of them"},
		"a hold":          {func(s *JobSpec) { s.Kind, s.Command, s.MaxRuntimeS = KindHold, nil, 60 }, "a job inside"},
		"a short ID":      {func(s *JobSpec) { s.Bundle.ID = "ab" }, "SHA-256"},
		"a path as ID":    {func(s *JobSpec) { s.Bundle.ID = "a/../" + strings.Repeat("a", 59) }, "SHA-256"},
		"a branch":        {func(s *JobSpec) { s.Bundle.Commit = "a\x1b[2Ja" }, "commit"},
		"a negative size": {func(s *JobSpec) { s.Bundle.Files = -1 }, "negative"},
	} {
		s := JobSpec{Selector: "vram", Command: []string{"true"}, Submitter: "ann", Bundle: &Bundle{ID: strings.Repeat("a", 64)}}
		c.change(&s)
		if err := s.Validate(); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: error %v, want %q", name, err, c.want)
		}
	}
}

// Controllers and hosts use the owner key in directory names, so it must never change.
func TestOwnerKeyNeverChanges(t *testing.T) {
	if got, want := OwnerKey("user=ann", "ann"), "4696f94bdf37f6003be02956334f6322"; got != want {
		t.Errorf("the key is %s, want %s", got, want)
	}
	if OwnerKey("user=a", "nn") == OwnerKey("user=an", "n") {
		t.Error("two owners have one key")
	}
}
