package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/e2e"
	"rcd/model"
)

var (
	arraySizes = flag.String("bench.arrays", "", "the sizes of the arrays whose commands to time, such as 20,5000; empty measures nothing")
	arrayRows  = flag.String("bench.commands", "", "time only the commands of arrays that match this regular expression")
	arrayLimit = flag.Duration("bench.limit", 20*time.Second, "when to stop a command of an array")
)

// distantOffice is the link of a client that is 60 ms away, with 100 Mbit/s.
var distantOffice = shape{rate: 100e6 / 8, delay: 30 * time.Millisecond}

// A command begins with its interface: rc, api, web or mcp. In it, ARRAY is the ID of the array, NUMBER
// its number, SEEDS the range of its values, and DIR an empty directory.
var (
	// The members have each printed one line, and written one file.
	finishedArrayCommands = []string{
		"rc describe ARRAY", "rc describe ARRAY -o json", "rc describe ARRAY -o csv", "rc wait ARRAY", "rc why ARRAY",
		"rc jobs", "rc jobs ARRAY", "rc jobs ARRAY -o json", "rc jobs ARRAY --state failed", "rc diff ARRAY ARRAY",
		"rc logs ARRAY", "rc logs --tail 1 ARRAY", "rc files ARRAY", "rc fetch ARRAY",
		"rc run --after ARRAY -- true",
		"rc sacct", "rc sacct -j NUMBER", "rc sacct -j NUMBER_17", "rc squeue", "rc scontrol show job NUMBER_17",
		"rc scontrol show job NUMBER",
		"api GET /v1/arrays/ARRAY", "api GET /v1/arrays/ARRAY/members", "api GET /v1/arrays/ARRAY/members?last_line=true",
		"api GET /v1/jobs?array=ARRAY",
		"web GET /arrays/ARRAY", "web GET /arrays/ARRAY?sort=line", "web GET /arrays/ARRAY/pictures", "web GET /jobs",
		`mcp status {"id":"ARRAY"}`, `mcp output {"job":"ARRAY"}`, `mcp files {"job":"ARRAY"}`, `mcp fetch {"job":"ARRAY","dir":"DIR"}`,
	}
	// The first members occupy all GPUs, and the others are queued.
	runningArrayCommands = []string{
		"rc describe ARRAY", "rc why ARRAY", "rc ps", "rc ps -o json", "rc jobs ARRAY", "rc logs ARRAY", "rc files ARRAY",
		"rc change ARRAY --priority 1",
		"rc squeue", "rc squeue -j NUMBER", "rc squeue -j NUMBER_17", "rc squeue -o %i,%l", "rc squeue -r -o %i,%l", "rc sacct -j NUMBER",
		"rc scontrol show job NUMBER",
		"api GET /v1/state", "api GET /v1/queue?by_array=true", `api POST /v1/arrays/ARRAY/change {"priority":2}`,
		"web GET /", "web GET /arrays/ARRAY",
		"mcp status {}", `mcp status {"id":"ARRAY"}`, `mcp output {"job":"ARRAY"}`, `mcp change {"job":"ARRAY","priority":3}`,
	}
	// Each of these gets its own running array.
	changingArrayCommands = []string{
		"rc run --detach --each seed=SEEDS -- sleep 1000.{seed}", "rc sbatch --array SEEDS --gpus 1 --output /dev/null --chdir / --wrap true",
		"rc again ARRAY --detach", "rc requeue ARRAY", "rc kill ARRAY",
		"rc scontrol requeue NUMBER", "rc scancel NUMBER", "rc scancel NUMBER_17", "rc scancel NUMBER_[SEEDS]", "rc scancel --state PENDING NUMBER",
		`api POST /v1/arrays/ARRAY/again {"job":{"submitter":"ann"}}`, "api POST /v1/arrays/ARRAY/kill {}", "web POST /arrays/ARRAY/kill",
		`mcp again {"job":"ARRAY","wait":1}`, `mcp requeue {"job":"ARRAY"}`, `mcp stop {"job":"ARRAY"}`,
	}
)

// TestCommandsOfArrays times each command once nearby and once from a distance.
func TestCommandsOfArrays(t *testing.T) {
	if *arraySizes == "" {
		t.Skip("measures only with -bench.arrays SIZES")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("machine: %s", machine(t))
	for text := range strings.SplitSeq(*arraySizes, ",") {
		size, err := strconv.Atoi(text)
		if err != nil || size < 20 {
			t.Fatalf("invalid size %q; use at least 20", text)
		}
		t.Run(text, func(t *testing.T) { newArrayBench(t, bin, size).run() })
	}
}

// arrayBench is a cluster for arrays of one size.
type arrayBench struct {
	t       *testing.T
	cluster *e2e.Cluster
	api     *client.Client
	size    int
	project string
}

const arrayBenchGPUs = 8

func newArrayBench(t *testing.T, bin e2e.Binaries, size int) *arrayBench {
	b := &arrayBench{t: t, size: size, project: t.TempDir(), cluster: e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: arrayBenchGPUs})}
	api, err := client.New(client.Options{Controllers: []string{b.cluster.Leader().URL}, Token: e2e.AdminToken})
	if err = cmp.Or(err, os.WriteFile(filepath.Join(b.project, "train.py"), nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	b.api = api
	t.Cleanup(api.Close)
	return b
}

func (b *arrayBench) run() {
	fmt.Printf("%7s  %-8s  %8s  %8s  %5s  %8s  %s\n", "members", "array", "nearby", "60 ms", "trips", "kB", "command")
	b.measure("finished", finishedArrayCommands, sync.OnceValue(func() string {
		id := b.submit("echo loss=0.{seed} | tee result.txt")
		if a, err := b.api.WaitArray(b.t.Context(), id, nil); err != nil || a.Succeeded != b.size {
			b.t.Fatalf("the array has ended as %+v, %v", a, err)
		}
		return id
	}))
	b.measure("running", runningArrayCommands, sync.OnceValue(b.replaceRunning))
	b.measure("running", changingArrayCommands, b.replaceRunning)
	b.killAll()
}

func (b *arrayBench) seeds() string { return fmt.Sprint("0-", b.size-1) }

func (b *arrayBench) submit(script string) string {
	return strings.TrimSpace(b.cluster.MustRC("run", "--as", "ann", "--detach", "--sync", b.project, "--max-runtime", "1h", "--each", "seed="+b.seeds(), "--", "sh", "-c", script))
}

func (b *arrayBench) killAll() {
	queue, err := b.api.QueueByArray(b.t.Context(), 100)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, a := range queue.Arrays {
		if _, err := b.api.KillArray(b.t.Context(), a.Array.ID, ""); err != nil && !errors.Is(err, client.ErrNotCancellable) {
			b.t.Fatal(err)
		}
	}
}

// replaceRunning kills all arrays, and returns a new one that occupies all GPUs.
func (b *arrayBench) replaceRunning() string {
	b.killAll()
	id := b.submit("echo {seed}; exec sleep 1000")
	b.cluster.Eventually("the start of the array", func() error {
		list, err := b.api.ArrayMembers(b.t.Context(), id, client.MembersOptions{Limit: arrayBenchGPUs})
		for i := 0; err == nil && i < len(list.Members); i++ {
			if m := &list.Members[i]; m.State != model.JobRunning.String() {
				err = fmt.Errorf("%s is %s", m.JobID, m.State)
			}
		}
		return err
	})
	return id
}

// measure prints a row for each selected command. array returns the ID for one call.
func (b *arrayBench) measure(state string, commands []string, array func() string) {
	selected := regexp.MustCompile(*arrayRows)
	leader := b.cluster.Leader().URL
	for _, command := range commands {
		if !selected.MatchString(state + " " + command) {
			continue
		}
		near, far := b.time(command, array(), leader), ""
		id, l := array(), newLink(distantOffice)
		l.serve(b.t, []string{strings.TrimPrefix(leader, "http://")}, func(address string) {
			far = b.time(command, id, "http://"+address)
		})
		fmt.Printf("%7d  %-8s  %8s  %8s  %5d  %8d  %s\n", b.size, state, near, far, l.client.Load(), (l.up.bytes+l.down.bytes+500)/1000, command)
	}
}

// time runs a command against the controller at a URL, and returns its duration as text.
func (b *arrayBench) time(command, id, url string) string {
	dir := b.t.TempDir()
	command = strings.NewReplacer("ARRAY", id, "NUMBER", strings.TrimPrefix(id, "a-"), "SEEDS", b.seeds(), "DIR", dir).Replace(command)
	ctx, cancel := context.WithTimeout(b.t.Context(), *arrayLimit)
	defer cancel()
	rc := func(args ...string) (*exec.Cmd, fmt.Stringer) {
		cmd, _, stderr := b.cluster.RC(ctx, args...)
		cmd.Dir, cmd.Env = dir, append(cmd.Env, "RC_CONTROLLER="+url, "RC_SUBMITTER=ann")
		return cmd, stderr
	}
	var err error
	begun := time.Now()
	switch words := strings.Fields(command); words[0] {
	case "rc":
		cmd, stderr := rc(words[1:]...)
		if err = cmd.Run(); err != nil {
			err = fmt.Errorf("%w: %.500s", err, stderr)
		}
	case "mcp":
		cmd, _ := rc("mcp")
		err = callTool(cmd, words[1], words[2])
	default:
		err = requestOnce(ctx, words[1], url+words[2], strings.Join(words[3:], ""))
	}
	took := time.Since(begun)
	switch {
	case ctx.Err() != nil:
		return ">" + arrayLimit.String()
	case err != nil:
		b.t.Errorf("%s: %v", command, err)
		return "failed"
	default:
		return fmt.Sprintf("%.2fs", took.Seconds())
	}
}

// requestOnce reads a response of the API or the dashboard on a new connection.
func requestOnce(ctx context.Context, method, url, body string) error {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+e2e.AdminToken)
	r.AddCookie(&http.Cookie{Name: "rc_token", Value: e2e.AdminToken})
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s: %.500s", resp.Status, text)
	}
	return err
}

// callTool starts an MCP server, and calls one tool.
func callTool(cmd *exec.Cmd, tool, arguments string) error {
	cmd.Stdout = nil
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := cmp.Or(errIn, errOut, cmd.Start()); err != nil {
		return err
	}
	defer func() {
		_ = in.Close()
		_ = cmd.Wait() // the response has the result
	}()
	responses := json.NewDecoder(out)
	for _, request := range []string{
		`{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"bench","version":"1"}}}`,
		`{"jsonrpc":"2.0","method":"notifications/initialized"}` + "\n" +
			`{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"` + tool + `","arguments":` + arguments + `}}`,
	} {
		var response struct {
			Error  any
			Result struct {
				IsError bool
				Content any
			}
		}
		if _, err := fmt.Fprintln(in, request); err != nil {
			return err
		}
		if err := responses.Decode(&response); err != nil {
			return err
		}
		if response.Error != nil || response.Result.IsError {
			return fmt.Errorf("%.500v", response)
		}
	}
	return nil
}
