package main

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/internal/testing/await"
	"rcd/jepsen/rig"
)

// TestLogCommandsReadAStoppedController: the controller must be stopped, and they find what it did.
func TestLogCommandsReadAStoppedController(t *testing.T) {
	nodes := rig.Start(t, rig.Config{Controllers: 1})
	n := nodes[0]
	cmd, err := command.Encode(command.Request{}, &command.QuotaSet{User: "ann", Devices: 2})
	if err != nil {
		t.Fatal(err)
	}
	await.NoError(t, "an accepted command", func() error {
		_, _, err := n.Controller.Propose(context.Background(), cmd)
		return err
	})
	list := func(command interface{ Run(*session) error }) (string, error) {
		var out, messages bytes.Buffer
		err := command.Run(&session{ctx: t.Context(), stdout: &out, stderr: &messages})
		return out.String() + messages.String(), err
	}
	dir := logDir{Dir: n.Dir(), Output: "text"}
	if _, err := list(&logDumpCmd{logDir: dir}); err == nil || !strings.Contains(err.Error(), "rc raft log") {
		t.Errorf("while the controller runs: %v", err)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		command interface{ Run(*session) error }
		want    string
	}{
		{&logDumpCmd{logDir: dir}, "quota.set       user=ann devices=2"},
		{&logDumpCmd{logDir: logDir{Dir: n.Dir(), Output: "json"}, logFilter: logFilter{Kind: "quota"}}, `"kind":"quota.set"`},
		{&logReplayCmd{logDir: dir}, "effect          controller " + n.ID + " became leader"},
		{&logVerifyCmd{dir}, "replay from index 0"},
	} {
		if text, err := list(c.command); err != nil || !strings.Contains(text, c.want) {
			t.Errorf("%T: %v, output\n%s", c.command, err, text)
		}
	}
	for filter, listed := range map[logFilter]bool{{Since: "1h", Until: "0s"}: true, {Until: "1h"}: false, {Until: "2"}: false} {
		if text, err := list(&logDumpCmd{logDir: dir, logFilter: filter}); err != nil || strings.Contains(text, "quota.set") != listed {
			t.Errorf("%+v: %v, output\n%s", filter, err, text)
		}
	}
	if _, err := list(&logVerifyCmd{logDir{Dir: t.TempDir()}}); err == nil || !strings.Contains(err.Error(), "rcd serve --data") {
		t.Errorf("an empty directory: %v", err)
	}
}
