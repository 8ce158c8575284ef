package mcp

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnAgentGetsTheSetupOfTheProjectUnlessItNamesOne(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".rc.yaml"), []byte("defaults: {setup: make}"), 0o600); err != nil {
		t.Fatal(err)
	}
	tools, _ := arrayTools(t)
	for want, args := range map[string]SetupArgs{"make": {Rebuild: true}, "pip install .": {Setup: new("pip install .")}, "": {Setup: new("")}} {
		in := RunArgs{Command: "train", Sync: dir, SetupArgs: args}
		p, err := tools.plan(in)
		if err != nil {
			t.Fatal(err)
		}
		o, err := p.submitOptions(in, p.placement(in.PlaceArgs))
		if err != nil || o.Setup != want || o.Rebuild != args.Rebuild || strings.Contains(p.lines(), `"make"`) != (args.Setup == nil) {
			t.Errorf("want %q: %+v, %v, %s", want, o, err, p.lines())
		}
		again, err := AgainArgs{Job: "j-1", SetupArgs: args}.changes()
		if err != nil || again.Changes.Setup != args.Setup || again.Changes.Rebuild != args.Rebuild {
			t.Errorf("again with %q: %+v, %v", want, again, err)
		}
	}
}
