package model

import (
	"fmt"
	"strings"
	"testing"
)

const secretValue = "two {x} words"

func withSecret() JobSpec {
	return JobSpec{
		Submitter: "ann", Selector: "vram", Command: []string{"train"},
		Env: map[string]string{"TOKEN": secretValue, "OUT": "runs/{x}"}, Secrets: []string{"TOKEN"},
	}
}

func TestASubmitThatWouldRevealASecretIsRefusedWithoutItsValue(t *testing.T) {
	rename := func(name string) func(*JobSpec) {
		return func(s *JobSpec) { s.Env, s.Secrets = map[string]string{name: secretValue}, []string{name} }
	}
	for _, c := range []struct {
		change func(s *JobSpec)
		want   string // part of the error; "": valid
	}{
		{func(*JobSpec) {}, ""},
		{func(s *JobSpec) { s.Env["TOKEN"] = "12345678" }, ""},
		{func(s *JobSpec) { s.Env["TOKEN"] = "1234567" }, "8 bytes"},
		{func(s *JobSpec) { s.Env["TOKEN"] = "" }, "8 bytes"},
		{func(s *JobSpec) { s.Command = []string{"curl", "-HAuth: " + secretValue} }, "the command"},
		{func(s *JobSpec) { s.Command = strings.Fields("echo " + secretValue) }, "the command"},
		{func(s *JobSpec) { s.Name = " " + secretValue }, "the name"}, // invalid too, and that error would quote it
		{func(s *JobSpec) { s.Env["TOKEN"] = "1234567\n" }, "8 bytes"},
		{func(s *JobSpec) { s.Env["TOKEN"], s.Command = "two\n{x}  words\n", strings.Fields(secretValue) }, "the command"},
		{func(s *JobSpec) { s.Env["TOKEN"], s.Env["URL"] = secretValue+"\r\n", secretValue+"@host" }, "URL"},
		{func(s *JobSpec) { s.Note = secretValue }, "the reason"},
		{func(s *JobSpec) { s.Cwd = secretValue }, "a path"},
		{func(s *JobSpec) { s.Results = []string{secretValue} }, "a path"},
		{func(s *JobSpec) { s.Image = "ann:" + secretValue + "@hub/i" }, "the image"},
		{func(s *JobSpec) { s.Selector = secretValue }, "an option"},
		{func(s *JobSpec) { s.Env[secretValue] = "1" }, "the name of a variable"},
		{func(s *JobSpec) { s.Env["URL"] = "//" + secretValue + "@host" }, "URL"},
		{func(s *JobSpec) { s.Env["URL"], s.Secrets = "//"+secretValue+"@host", []string{"TOKEN", "URL"} }, ""},
		{func(s *JobSpec) { s.Secrets = []string{secretValue} }, "no name in env"},
		{func(s *JobSpec) { s.Secrets = []string{"TOKEN", "TOKEN"} }, "twice"},
		{func(s *JobSpec) { s.Secrets = make([]string, MaxSecrets+1) }, "limit"},
		{rename("PATH"), "cannot be a secret"},
		{rename(GraceSignalEnv), "cannot be a secret"},
	} {
		s := withSecret()
		c.change(&s)
		err := s.Validate()
		if text := fmt.Sprint(err); (err == nil) != (c.want == "") || !strings.Contains(text, c.want) || strings.Contains(text, secretValue) {
			t.Errorf("%+v: %v, want %q", s, err, c.want)
		}
	}
}

func TestAnArrayNeitherShowsNorChangesASecret(t *testing.T) {
	template := &Template{Spec: withSecret(), Each: []Axis{{Name: "x", Values: []string{"1"}}}}
	if err := template.Validate(); err != nil {
		t.Fatal(err)
	}
	env := (&Job{JobSpec: template.Spec, Template: template}).Expanded().Env
	if env["TOKEN"] != secretValue || env["OUT"] != "runs/1" {
		t.Errorf("a member has %v", env)
	}
	for _, axis := range []Axis{{Name: "x", Values: []string{"1", "a" + secretValue}}, {Name: secretValue}} {
		template.Each = []Axis{axis}
		if text := fmt.Sprint(template.Validate()); !strings.Contains(text, "secret TOKEN") || strings.Contains(text, secretValue) {
			t.Errorf("%v: %s", axis, text)
		}
	}
}
