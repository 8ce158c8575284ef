package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// agent is a client of rc mcp, as a coding agent has one.
type agent struct {
	*mcp.ClientSession
	t        *testing.T
	progress chan string
}

// toolResult contains the fields of a result that the test reads.
type toolResult struct {
	Message, Output, Job, State string
	Ended                       bool
	ExitCode                    *int  `json:"exit_code"`
	NextOffset                  int64 `json:"next_offset"`
}

func startAgent(t *testing.T, c *Cluster) *agent {
	t.Helper()
	return startAgentAs(t, c, ClientToken)
}

func startAgentAs(t *testing.T, c *Cluster, token string) *agent {
	t.Helper()
	return startAgentWith(t, c.Env(token))
}

// startAgentWith starts rc mcp with an environment and flags.
func startAgentWith(t *testing.T, env []string, flags ...string) *agent {
	t.Helper()
	a := &agent{t: t, progress: make(chan string, 1000)}
	cmd := exec.Command(bin.RC, append([]string{"mcp"}, flags...)...)
	cmd.Env, cmd.Stderr = env, os.Stderr
	client := mcp.NewClient(&mcp.Implementation{Name: "test"}, &mcp.ClientOptions{
		ProgressNotificationHandler: func(_ context.Context, r *mcp.ProgressNotificationClientRequest) { a.progress <- r.Params.Message },
	})
	var err error
	if a.ClientSession, err = client.Connect(t.Context(), &mcp.CommandTransport{Command: cmd, TerminateDuration: time.Minute}, nil); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

// call calls a tool with arguments in JSON.
func (a *agent) call(ctx context.Context, tool, arguments string, values ...any) (toolResult, error) {
	params := &mcp.CallToolParams{Name: tool, Arguments: json.RawMessage(fmt.Sprintf(arguments, values...))}
	params.SetProgressToken(tool)
	result, err := a.CallTool(ctx, params)
	if err != nil {
		return toolResult{}, err
	}
	text := result.Content[0].(*mcp.TextContent).Text
	if result.IsError {
		return toolResult{}, fmt.Errorf("%s: %s", tool, text)
	}
	var fields toolResult
	data, err := json.Marshal(result.StructuredContent)
	if err == nil {
		err = json.Unmarshal(data, &fields)
	}
	if err == nil && (!strings.Contains(text, fields.Message) || !strings.Contains(text, fields.Output)) {
		err = fmt.Errorf("%s: the text differs from the fields:\n%s\n%s", tool, text, data)
	}
	return fields, err
}

// must calls a tool, which must succeed, and checks that its message contains some text.
func (a *agent) must(says, tool, arguments string, values ...any) toolResult {
	a.t.Helper()
	r, err := a.call(a.t.Context(), tool, arguments, values...)
	if err != nil || !strings.Contains(r.Message, says) {
		a.t.Fatalf("%s: %+v, error %v; want in it: %s", tool, r, err, says)
	}
	return r
}

func TestCodingAgentFollowsItsJobThroughKilledLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	a := startAgent(t, c)
	a.must("free: 2/2", "preview", `{"max_runtime":"1h"}`)

	// The deadline of the call passes, and the job continues.
	end := filepath.Join(c.SharedDir(), "end")
	const run = `{"command":"echo begun; until [ -e %s ]; do sleep 0.1; done; echo done; exec sleep 1000","max_runtime":"1h","wait":%d,"request_id":"one"}`
	var begun toolResult
	c.Eventually("output of the running job", func() error {
		var err error
		if begun, err = a.call(t.Context(), "run", run, end, 1); err != nil || !strings.Contains(begun.Message, "Not finished yet") || begun.Output != "begun\n" || begun.Ended {
			return fmt.Errorf("%+v, %v", begun, err)
		}
		return nil
	})

	// The leader is killed while a call waits, and starts again.
	type result struct {
		toolResult
		err error
	}
	waited := make(chan result)
	for len(a.progress) > 0 {
		<-a.progress
	}
	go func() {
		r, err := a.call(t.Context(), "output", `{"job":%q,"offset":%d,"wait":600}`, begun.Job, begun.NextOffset)
		waited <- result{r, err}
	}()
	if message := <-a.progress; !strings.Contains(message, begun.Job) {
		t.Errorf("progress: %s", message)
	}
	dead := c.Leader()
	dead.End(syscall.SIGKILL)
	if again := a.must("is running", "run", run, end, 20); again.Job != begun.Job {
		t.Errorf("a repeated call has started %s after %s", again.Job, begun.Job)
	}
	if err := os.WriteFile(end, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.Eventually("output", func() error {
		if r := a.must("", "output", `{"job":%q,"tail":1}`, begun.Job); r.Output != "done\n" {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	a.must(begun.Job+": killed", "stop", `{"job":%q}`, begun.Job)
	if r := <-waited; r.err != nil || !r.Ended || r.Output != "done\n" {
		t.Errorf("the call during the loss of the leader: %+v", r)
	}
	dead.Start(t)

	// After a cancelled call, the next result contains the job.
	for len(a.progress) > 0 {
		<-a.progress
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-a.progress
		cancel()
	}()
	if r, err := a.call(ctx, "run", `{"command":"exec sleep 1000","max_runtime":"1h","device":"box:gpu1","wait":600}`); err == nil {
		t.Errorf("a cancelled call has returned %+v", r)
	}
	c.Eventually("the job of the cancelled call", func() error {
		if r := a.must("", "preview", `{}`); !strings.Contains(r.Message, "returned no result: job j-") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})

	// A hold ends with the client of the agent.
	hold := a.must("is running", "hold", `{"reason":"test","ttl":"1h","device":"box:gpu0"}`)
	if r := a.must("succeeded", "run", `{"in":%q,"command":"echo $RC_HOLD_ID"}`, hold.Job); r.Output != hold.Job+"\n" {
		t.Errorf("%+v", r)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	c.state(hold.Job, "killed")
}

func TestCodingAgentExtendsItsJobAndSeesItsPlot(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	a := startAgentWith(t, append(c.Env(ClientToken), "XDG_CACHE_HOME="+t.TempDir()))
	var plot bytes.Buffer
	project := t.TempDir()
	if err := png.Encode(&plot, image.NewGray(image.Rect(0, 0, 40, 30))); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(project, "template"), plot.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}

	hold := a.must("is running", "hold", `{"reason":"test","ttl":"1h"}`)
	a.must("1h30m", "extend", `{"job":%q,"by":"30m"}`, hold.Job)
	for _, by := range []string{"", "0", "-5m", "soon"} {
		if r, err := a.call(t.Context(), "extend", `{"job":%q,"by":%q}`, hold.Job, by); err == nil {
			t.Errorf("extend by %q: %+v", by, r)
		}
	}
	a.must("", "stop", `{"job":%q}`, hold.Job)

	const command = "cp template loss.png; (cat template; head -c 4000000 /dev/zero) > large.png"
	job := a.must("succeeded", "run", `{"command":%q,"sync":%q,"max_runtime":"1h"}`, command, project).Job
	result, err := a.CallTool(t.Context(), &mcp.CallToolParams{Name: "files", Arguments: json.RawMessage(`{"job":"` + job + `","path":"loss.png","read":true}`)})
	if err != nil || len(result.Content) != 2 {
		t.Fatalf("%+v, %v; want a text and a picture", result, err)
	}
	if got, ok := result.Content[1].(*mcp.ImageContent); !ok || got.MIMEType != "image/png" || !bytes.Equal(got.Data, plot.Bytes()) {
		t.Errorf("the picture is %+v", result.Content[1])
	}
	if r, err := a.call(t.Context(), "files", `{"job":%q,"path":"large.png","read":true}`, job); err == nil {
		t.Errorf("a picture above the limit: %+v", r)
	}
	result, err = a.CallTool(t.Context(), &mcp.CallToolParams{Name: "picture", Arguments: map[string]string{"job": job, "path": "large.png"}})
	if err != nil || len(result.Content) != 2 || result.StructuredContent != nil {
		t.Errorf("%+v, %v; want a text and a picture, and nothing structured", result, err)
	}
}

func TestCodingAgentFetchesResultsAndKeepsItsEdits(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	a := startAgentWith(t, append(c.Env(ClientToken), "XDG_CACHE_HOME="+t.TempDir()))
	project, other := t.TempDir(), t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(project, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	has := func(want string, path ...string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(path...)); err != nil || string(got) != want {
			t.Errorf("%s has %q, %v; want %q", filepath.Join(path...), got, err, want)
		}
	}
	write("notes", "submitted\n")
	job := a.must("fetch {", "run", `{"command":"echo 1 > score; echo job > notes","sync":%q,"max_runtime":"1h"}`, project).Job
	write("notes", "edited\n")
	a.must("kept your notes", "fetch", `{"job":%q}`, job)
	has("1\n", project, "score")
	has("edited\n", project, "notes")
	if r, err := a.call(t.Context(), "fetch", `{"job":%q,"paths":["absent"]}`, job); err == nil || !strings.Contains(err.Error(), "no files at these paths") {
		t.Errorf("a path without results: %+v, %v", r, err)
	}

	// The tools that submit fetch after any end, also by the file of the project.
	a.must("fetched 1 file", "again", `{"job":%q,"command":"echo 2 > score; exit 1","fetch":true}`, job)
	has("2\n", project, "score")
	write(".rc.yaml", "defaults:\n  fetch: true\n")
	array := a.must("fetched", "run", `{"command":"echo {s} > score","each":["s=3,4"],"sync":%q,"max_runtime":"1h"}`, project).Job
	has("3\n", project, array, "j"+array[1:], "score")
	a.must("succeeded", "run", `{"command":"echo 5 > score","fetch":false,"sync":%q,"max_runtime":"1h"}`, project)
	has("2\n", project, "score")
	if r := a.must("fetched 1 file", "again", `{"job":%q,"command":"echo 7 > seven"}`, job); strings.Contains(r.Message, "fetch ") {
		t.Errorf("the answer advises the fetch that it has made: %s", r.Message)
	}
	has("7\n", project, "seven")
	a.must("Download its results", "again", `{"job":%q,"command":"echo 8 > seven","fetch":false}`, job)
	has("7\n", project, "seven")

	// Nothing is written to the directory of the server.
	job = a.must("succeeded", "run", `{"command":"echo 6 > score","results":["score"],"max_runtime":"1h"}`).Job
	for _, dir := range []string{"", "."} {
		if r, err := a.call(t.Context(), "fetch", `{"job":%q,"dir":%q}`, job, dir); err == nil {
			t.Errorf("dir %q: %+v", dir, r)
		}
	}
	a.must("fetched 1 file", "fetch", `{"job":%q,"dir":%q}`, job, other)
	has("6\n", other, job, "score")
}
