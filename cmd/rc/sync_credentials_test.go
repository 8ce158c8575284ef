package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/cmd/rc/internal/mcp"
)

func TestMCPLeavesOutCredentialsAndNamesThem(t *testing.T) {
	s := newSyncRig(t, nil)
	if err := os.WriteFile(filepath.Join(s.dir, ".netrc"), []byte("made-up"), 0o600); err != nil {
		t.Fatal(err)
	}
	tools := mcp.New(t.Context(), s.conf, time.Now)
	defer tools.Close()
	in := mcp.RunArgs{Command: "true", MaxRuntime: "1h", Sync: s.dir, PlaceArgs: mcp.PlaceArgs{Device: "box:gpu0"}}
	a := use(t, tools, tools.Run, in, `Warning: excluded credentials: ".netrc"`)
	if job, err := s.client.Job(t.Context(), a.Job); err != nil || job.Bundle == nil || job.Bundle.Files != 1 {
		t.Errorf("got %+v and %v, want a bundle of one file", job, err)
	}
}
