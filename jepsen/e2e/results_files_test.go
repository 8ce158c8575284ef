package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// listed returns the files of rc files as "path=bytes@host".
func (c *Cluster) listed(args ...string) (string, error) {
	var list struct {
		Files []struct {
			Path, Host string
			Bytes      int64
		}
	}
	out, stderr, code := c.exitOf("", append([]string{"files", "-o", "json"}, args...)...)
	if code != 0 {
		return "", fmt.Errorf("rc files %q: exit code %d: %s", args, code, stderr)
	}
	err := json.Unmarshal([]byte(out), &list)
	var files []string
	for _, f := range list.Files {
		files = append(files, fmt.Sprintf("%s=%d@%s", f.Path, f.Bytes, f.Host))
	}
	return strings.Join(files, " "), err
}

// lists waits until listed returns want.
func (c *Cluster) lists(want string, args ...string) {
	c.t.Helper()
	c.Eventually("the results "+want, func() error {
		got, err := c.listed(args...)
		if err == nil && got != want {
			err = errors.New(got)
		}
		return err
	})
}

// refuses calls a tool, which must fail with some text.
func (a *agent) refuses(says, tool, arguments string, values ...any) {
	a.t.Helper()
	if r, err := a.call(a.t.Context(), tool, arguments, values...); err == nil || !strings.Contains(err.Error(), says) {
		a.t.Errorf("%s: %+v, error %v; want the refusal %q", tool, r, err, says)
	}
}

func TestTheOwnerListsResultsWhereverTheyAre(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	a, other := startAgentAs(t, c, AdminToken), startAgent(t, c)
	start := func(device, script string, flags ...string) string {
		args := append([]string{"run", "-n", "--detach", "--sync", dirWith(t, "code", script)}, flags...)
		if device != "" {
			args = append(args, "-d", device)
		}
		return c.submit(append(args, "--", "sh", "code")...)
	}
	const writes = "mkdir secret; echo 0.93 > secret/score; head -c 9 /dev/zero > secret/zero; head -c 50001 /dev/zero > secret/big;"
	onHost, stored := start("box:gpu0", writes), start("far:gpu0", writes+"touch scratch", "--results", "secret")
	c.MustRC("wait", onHost, stored)
	c.lists("secret/big=50001@box secret/score=5@box secret/zero=9@box", onHost)
	c.lists("scratch=0@far secret/big=50001@ secret/score=5@ secret/zero=9@", stored)
	for _, id := range []string{onHost, stored} {
		c.says(t, 3, []string{"no results at"}, "files", id, "code")
		c.says(t, 77, []string{"only its owner"}, "files", id, "--as", "bob")
		if r := a.must(map[string]string{onHost: "3 files", stored: "4 files"}[id], "files", `{"job":%q}`, id); !strings.Contains(r.Output, "secret/score") {
			t.Errorf("the tool has listed %q", r.Output)
		}
		const read = `{"job":%q,"path":%q,"read":true}`
		if r := a.must("5 bytes", "files", read, id, "secret/score"); r.Output != "0.93\n" {
			t.Errorf("the tool has read %q", r.Output)
		}
		a.refuses("neither UTF-8 text", "files", read, id, "secret/zero")
		a.refuses("more than 50000 bytes", "files", read, id, "secret/big")
		a.refuses("is a directory", "files", read, id, "secret")
		other.refuses("only its owner", "files", read, id, "secret/score")
	}

	ranks := start("", "echo > shard$NODE_RANK; echo > both", "--hosts", "2")
	c.MustRC("wait", ranks)
	if got, err := c.listed(ranks); err != nil || strings.Count(got, "both") != 1 || strings.Count(got, "shard") != 2 {
		t.Errorf("listed %q, error %v; want the files of both ranks, each once", got, err)
	}
	array := start("box:gpu0", "echo > f$RC_EACH_N", "--each", "n=1-2")
	c.MustRC("wait", array)
	c.lists("f1=1@box f2=1@box", array)
	c.lists("f2=1@box", array, "f2")

	// No other user gets a name, and the logs for administrators have none.
	for _, args := range [][]string{
		{"files", onHost}, {"files", stored}, {"files", array}, {"describe", stored}, {"describe", stored, "-o", "json"},
		{"why", stored, "-o", "json"}, {"jobs", "--all", "-o", "json"}, {"audit", "-o", "json"}, {"raft", "log", "-o", "json"},
	} {
		cmd, stdout, stderr := c.RC(t.Context(), args...)
		if args[0] != "audit" && args[0] != "raft" {
			cmd.Env = c.Env(ClientToken)
		}
		if err := cmd.Run(); (err != nil) != (args[0] == "files") || strings.Contains(stdout.String()+stderr.String(), "secret") {
			t.Errorf("rc %q of another user: error %v\n%s%s", args, err, stdout, stderr)
		}
	}

	if err := os.RemoveAll(filepath.Join(c.Agent.DataDir, "files", onHost)); err != nil {
		t.Fatal(err)
	}
	c.says(t, 3, []string{"were deleted"}, "files", onHost)

	running := start("far:gpu0", "echo > saved; "+bin.RC+" save; echo > later; exec sleep 1000")
	c.lists("later=1@far saved=1@far", running)
	c.loseHostsQuickly()
	far.End(syscall.SIGKILL)
	c.Eventually("the end of the contact", func() error {
		if out := c.MustRC("devices", "-o", "json"); !strings.Contains(out, `"unknown"`) && !strings.Contains(out, `"unhealthy"`) {
			return errors.New(out)
		}
		return nil
	})
	c.lists("secret/score=5@", stored, "secret/score")
	c.lists("saved=1@", running)
	c.says(t, 0, []string{"may have written more"}, "files", running)
	if out := c.says(t, 125, []string{"far is unreachable", "incomplete"}, "files", ranks); strings.Count(out, "shard") != 1 {
		t.Errorf("listed %q, want the files of the host that is left", out)
	}
}

func TestAKeptJobListsWhatItsHoldWroteAndSuggestsResumeOnlyWithResults(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	a := startAgent(t, c)
	for flag, want := range map[string]bool{"--no-results": false, "--results=.": true} {
		id := c.submit("run", "-n", "--detach", "--keep", "15m", "--sync", dirWith(t, "code", ""), flag, "--", "false")
		c.says(t, 1, nil, "wait", id)
		hold := c.job(id).KeptBy
		c.state(hold, "running")
		for _, asked := range []string{id, hold} {
			if r := a.must("Rerun without queueing", "output", `{"job":%q}`, asked); strings.Contains(r.Message, `"resume"`) != want {
				t.Errorf("%s, %s: %s; want resume: %t", flag, asked, r.Message, want)
			}
		}
		c.MustRC("exec", "-n", hold, "--", "touch", "in-hold")
		c.lists("in-hold=0@box", id)
	}
}
