package main

import (
	"reflect"
	"slices"
	"testing"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/project"
	"rcd/internal/testing/nonzero"
)

func TestEachKeyOfAProjectIsAFlagOfRun(t *testing.T) {
	commands := grammar(t).Model.Children
	run := commands[slices.IndexFunc(commands, func(n *kong.Node) bool { return n.Name == "run" })]
	for _, key := range project.Keys() {
		if !slices.ContainsFunc(run.Flags, func(f *kong.Flag) bool { return f.Name == key }) {
			t.Errorf("rc run has no flag --%s", key)
		}
	}
	want := nonzero.All[project.Options]()
	v := runCmd{jobFlags: jobFlags{EnvFile: want.EnvFiles}}
	v.setOptions(want)
	if got := v.options(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
