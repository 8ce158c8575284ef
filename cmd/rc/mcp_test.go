package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/mcp"
	"rcd/internal/auth/login"
)

// agentTools returns the tools of rc mcp with a fake controller.
func agentTools(t *testing.T) (*mcp.Tools, *controller) {
	t.Helper()
	n := controllers.Add(1)
	c := newController(fmt.Sprintf("127.1.%d.%d", n>>8&0xff, n&0xff))
	t.Cleanup(func() { c.CloseClientConnections(); c.Close() })
	conf := login.Config{Controllers: []string{c.URL}, Token: "secret", Submitter: "ann@box"}
	tools := mcp.New(t.Context(), config.Config{Config: conf, Env: os.Getenv}, time.Now)
	t.Cleanup(tools.Close)
	return tools, c
}

// use calls a tool, which must succeed, and checks that its message contains some texts.
func use[In any](t *testing.T, on *mcp.Tools, tool func(context.Context, In, func(string)) (*mcp.Answer, error), in In, says ...string) *mcp.Answer {
	t.Helper()
	a, err := mcp.Call(t.Context(), on, tool, in, func(string) {})
	if err != nil {
		t.Fatalf("%+v: %v", in, err)
	}
	for _, text := range says {
		if !strings.Contains(a.Message, text) {
			t.Errorf("%+v: the message lacks %q:\n%s", in, text, a.Message)
		}
	}
	return a
}

func after(seconds int) mcp.WaitArgs { return mcp.WaitArgs{Wait: seconds} }

func TestAgentReadsOutputFromAnOffset(t *testing.T) {
	t.Parallel()
	tools, _ := agentTools(t)
	a := use(t, tools, tools.Run, mcp.RunArgs{Command: "after:0 out:one err:two exit:3", MaxRuntime: "1h"}, "job j-1: failed with exit code 3")
	if a.Output != "one\ntwo\n" || !a.Ended || a.ExitCode == nil || *a.ExitCode != 3 || a.NextOffset != 8 {
		t.Errorf("%+v", a)
	}
	if a = use(t, tools, tools.Output, mcp.OutputArgs{Job: "j-1", Offset: 4}); a.Output != "two\n" {
		t.Errorf("%+v", a)
	}
	if a = use(t, tools, tools.Output, mcp.OutputArgs{Job: "j-1", Tail: 3}); !strings.HasSuffix(a.Output, "two\n") {
		t.Errorf("%+v", a)
	}

	// A long output is cut in the middle, or at the end if it is read from an offset. Both can be
	// continued.
	a = use(t, tools, tools.Run, mcp.RunArgs{Command: "after:0 out:begin flood:100000 out:end", MaxRuntime: "1h"})
	if !strings.HasPrefix(a.Output, "begin\n") || !strings.HasSuffix(a.Output, "end\n") || len(a.Output) > mcp.DefaultOutput+100 ||
		!strings.Contains(a.Output, ` bytes omitted: output {"job":"j-2","offset":`) || a.NextOffset != 100000*16+10 {
		t.Errorf("%d bytes, next offset %d: %.300s", len(a.Output), a.NextOffset, a.Output)
	}
	a = use(t, tools, tools.Output, mcp.OutputArgs{Job: "j-2", Limit: 100}, `output {"job":"j-2","offset":86}`)
	if a.NextOffset != 86 || a.Output != "begin\n"+strings.Repeat(floodLine, 5) {
		t.Errorf("%+v", a)
	}
}

func TestAgentIsWarnedOfLinesForSlurm(t *testing.T) {
	t.Parallel()
	tools, _ := agentTools(t)
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/job.sh", []byte("#!/bin/sh\n#SBATCH --gpus=2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]string{
		"after:0 && bash 'job.sh' 1": "lines of job.sh are ignored",
		"after:0 \n#SBATCH -t 5":     "lines of the command are ignored",
		"after:0 && cat job.sh":      "",
	} {
		a := use(t, tools, tools.Run, mcp.RunArgs{Command: command, Cwd: dir, MaxRuntime: "1h"}, want)
		if want == "" && strings.Contains(a.Message, "#SBATCH") {
			t.Errorf("%q: %s", command, a.Message)
		}
	}
}

func TestAgentCannotSelectASizeWithoutAUnit(t *testing.T) {
	t.Parallel()
	tools, _ := agentTools(t)
	place, want := mcp.PlaceArgs{Select: "vram>=40"}, "as in vram>=40G"
	_, runErr := mcp.Call(t.Context(), tools, tools.Run, mcp.RunArgs{PlaceArgs: place, Command: "after:0", MaxRuntime: "1h"}, func(string) {})
	_, holdErr := mcp.Call(t.Context(), tools, tools.Hold, mcp.HoldArgs{PlaceArgs: place, TTL: "1h", Reason: "test", Keep: true}, func(string) {})
	for _, err := range []error{runErr, holdErr} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestAgentWaitsUntilADeadline(t *testing.T) {
	t.Parallel()
	tools, c := agentTools(t)
	a := use(t, tools, tools.Run, mcp.RunArgs{Command: "out:begun hang", MaxRuntime: "1h", WaitArgs: after(3)},
		"job j-1 is running", `output {"job":"j-1","offset":6,"wait":30}`, `stop {"job":"j-1"}`)
	if a.Output != "begun\n" || a.Ended {
		t.Errorf("%+v", a)
	}
	use(t, tools, tools.Run, mcp.RunArgs{Command: "queue:0 held:j-1", MaxRuntime: "1h", WaitArgs: after(3)},
		"job j-2 is queued at position 1: box:gpu7 is held by bob", "Also: job j-1 is running")
	use(t, tools, tools.Stop, mcp.StopArgs{Job: "j-2"}, "cancelled job j-2")
	use(t, tools, tools.Stop, mcp.StopArgs{Job: "j-1"}, "job j-1: killed")
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.jobs) != 2 {
		t.Errorf("%d jobs", len(c.jobs))
	}
}

// The client may end a call without a result for the agent, which then repeats it.
func TestRepeatedCallsOfAnAgentStartOneJob(t *testing.T) {
	t.Parallel()
	tools, c := agentTools(t)
	in := mcp.RunArgs{Command: "hang", MaxRuntime: "1h"}
	cancelled := func() {
		ctx, cancel := context.WithCancel(t.Context())
		if a, err := mcp.Call(ctx, tools, tools.Run, in, func(string) { cancel() }); err == nil {
			t.Errorf("a cancelled call has returned %+v", a)
		}
	}
	cancelled()
	in.WaitArgs = after(3)
	use(t, tools, tools.Run, in, "job j-1 is running", "An earlier call submitted this job")

	// Another tool reports the job, too. After that, the agent knows it, and the same call starts another.
	in.WaitArgs = mcp.WaitArgs{}
	use(t, tools, tools.Stop, mcp.StopArgs{Job: "j-1"})
	cancelled()
	use(t, tools, tools.Status, mcp.StatusArgs{ID: "j-1"}, "Submitted by a call that returned no result: job j-2 is running")
	in.WaitArgs = after(3)
	use(t, tools, tools.Run, in, "job j-3 is running", "Also: job j-2 is running")

	in.RequestID = "train-1"
	use(t, tools, tools.Run, in, "job j-4 is running")
	use(t, tools, tools.Run, in, "job j-4 is running")
	in.Command = "out:x"
	if a, err := mcp.Call(t.Context(), tools, tools.Run, in, func(string) {}); err == nil {
		t.Errorf("another command with the same request ID has returned %+v", a)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.jobs) != 4 {
		t.Errorf("%d jobs", len(c.jobs))
	}
}

func TestHoldsOfAnAgentEndWithItsClient(t *testing.T) {
	t.Parallel()
	tools, c := agentTools(t)
	use(t, tools, tools.Hold, mcp.HoldArgs{Reason: "tests", TTL: "1h"}, "hold j-1 is running", `run {"in":"j-1"`)
	use(t, tools, tools.Hold, mcp.HoldArgs{Reason: "more", TTL: "1h", Keep: true}, "hold j-2 is running")
	if a := use(t, tools, tools.Run, mcp.RunArgs{Command: "after:0 out:inside", In: "j-1"}); a.Output != "inside\n" {
		t.Errorf("%+v", a)
	}
	tools.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if first, second := c.jobs[0].State, c.jobs[1].State; first != "killed" || second != "running" {
		t.Errorf("the hold is %s, the one to keep is %s", first, second)
	}
	if first, second := c.jobs[0].SessionSeconds, c.jobs[1].SessionSeconds; first != 60 || second != 0 {
		t.Errorf("sessions of %d and %d s", first, second)
	}
}

func TestErrorsForAgentsContainTheNextStep(t *testing.T) {
	t.Parallel()
	tools, _ := agentTools(t)
	for _, tc := range []struct {
		in   mcp.RunArgs
		says string
	}{
		{mcp.RunArgs{Command: "out:x"}, `"max_runtime":"1h"`},
		{mcp.RunArgs{Command: "out:x", MaxRuntime: "soon"}, "2h, 7d"},
		{mcp.RunArgs{Command: "out:x", MaxRuntime: "1h", PlaceArgs: mcp.PlaceArgs{Device: "no:such"}}, "no:such"},
		{mcp.RunArgs{Command: "out:x", MaxRuntime: "1h", Cwd: "rel"}, "absolute"},
		{mcp.RunArgs{Command: "out:x", In: "j-99", Env: map[string]string{"RCD_X": "1"}}, "RCD_X"},
		{mcp.RunArgs{Command: "out:x", In: "j-99"}, "status {}"},
		{mcp.RunArgs{Command: "out:x", MaxRuntime: "1h", Sync: "/no/such"}, "sync: no such directory: /no/such"},
	} {
		if a, err := mcp.Call(t.Context(), tools, tools.Run, tc.in, func(string) {}); err == nil || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%+v: result %+v, error %v; want in it: %s", tc.in, a, err, tc.says)
		}
	}
}

// Without its client, nothing would copy the files.
func TestQueuedJobWithFilesEndsWithItsClient(t *testing.T) {
	t.Parallel()
	tools, c := agentTools(t)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	in := mcp.RunArgs{Command: "queue:0", MaxRuntime: "1h", Sync: t.TempDir()}
	if a, err := mcp.Call(ctx, tools, tools.Run, in, func(string) { leave() }); err == nil {
		t.Errorf("a cancelled call has returned %+v", a)
	}
	tools.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.jobs) != 1 || c.jobs[0].State != "killed" {
		t.Errorf("jobs: %+v", c.jobs)
	}
}
