package system

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/bench/internal/fleet"
	"rcd/client"
	"rcd/internal/net/pki"
	"rcd/internal/testing/sandbox"
	"rcd/model"
	"rcd/wire"
)

// Selector matches every device of rcd dev and of simulated hosts.
const Selector = "vram>=40G"

// RC is a cluster of rcd dev, with TLS and default settings.
type RC struct {
	// Client has an admin token.
	Client *client.Client
	// Addresses, Pin and WorkerToken let further hosts join.
	Addresses   []string
	Pin         pki.Pin
	WorkerToken string
	// WriteDevice is the device requested by the jobs that Write submits. If it is empty, they
	// request any GPU.
	WriteDevice string

	site        *sandbox.Site
	rc, rcd     string
	token       string
	controllers []process
	http        *http.Client
	syncDelay   time.Duration
}

// process is a process in the output of rcd dev.
type process struct {
	Role, ID, Listen string
	PID              int
	Argv             []string
	Env              map[string]string
}

// StartRC starts the programs in a directory, with one host that has this many GPUs.
func StartRC(ctx context.Context, programs string, gpus int) (*RC, error) {
	site, err := sandbox.NewSite("rc")
	if err != nil {
		return nil, err
	}
	r := &RC{site: site, rc: filepath.Join(programs, "rc"), rcd: filepath.Join(programs, "rcd")}
	if err := r.start(ctx, gpus); err != nil {
		return nil, site.Abort(fmt.Errorf("start rc: %w", err))
	}
	return r, nil
}

func (r *RC) start(ctx context.Context, gpus int) error {
	_, err := r.site.Start(r.site.Env, r.rcd, "dev", "-o", "json", "--data", r.site.Path("data"),
		"--controllers", strconv.Itoa(Members), "--devices", strconv.Itoa(gpus))
	if err != nil {
		return err
	}
	var ready struct {
		Env       map[string]string
		Processes []process
	}
	err = sandbox.Until(ctx, "rcd dev", func(context.Context) error {
		_, line, _ := strings.Cut(r.site.Log(), "\n{")
		return json.NewDecoder(strings.NewReader("{" + line)).Decode(&ready)
	})
	if err != nil {
		return err
	}
	r.site.Env, r.token = append(r.site.Env, environ(ready.Env)...), ready.Env["RC_TOKEN"]
	for _, p := range ready.Processes {
		if p.Role == "agent" {
			r.WorkerToken = p.Env["RC_TOKEN"]
		} else {
			r.controllers, r.Addresses = append(r.controllers, p), append(r.Addresses, p.Listen)
		}
	}
	if r.Pin, err = pki.ParsePin(ready.Env["RC_CA_PIN"]); err != nil {
		return err
	}
	r.http = newHTTP(&http.Transport{TLSClientConfig: r.Pin.Config()})
	if r.Client, err = client.New(client.Options{Controllers: r.Addresses, Pin: r.Pin, Token: r.token, Submitter: "bench"}); err != nil {
		return err
	}
	_, err = r.Leader(ctx)
	return err
}

func environ(variables map[string]string) (env []string) {
	for name, value := range variables {
		env = append(env, name+"="+value)
	}
	return env
}

// Access returns what simulated hosts need to join.
func (r *RC) Access() fleet.Cluster {
	return fleet.Cluster{Addresses: r.Addresses, Pin: r.Pin, Token: r.WorkerToken}
}

// Name implements System.
func (r *RC) Name() Name { return NameRC }

// Site implements System.
func (r *RC) Site() *sandbox.Site { return r.site }

// Version implements System.
func (r *RC) Version(ctx context.Context) (string, error) {
	out, err := r.site.Run(ctx, r.rcd, "version")
	if err != nil {
		return "", err
	}
	return wordAfter(out, "rcd")
}

// Close implements System.
func (r *RC) Close() error {
	r.Client.Close()
	r.http.CloseIdleConnections()
	return r.site.Close()
}

// RunCommand implements Scheduler.
func (r *RC) RunCommand(argv ...string) []string {
	return append([]string{r.rc, "run", "--select", Selector, "--"}, argv...)
}

// SubmitCommand implements Scheduler.
func (r *RC) SubmitCommand(argv ...string) []string {
	return append([]string{r.rc, "run", "--select", Selector, "-n", "--detach", "--"}, argv...)
}

// ScriptCommand implements Scheduler.
func (r *RC) ScriptCommand(script string) []string { return r.SubmitCommand("sh", "-c", script) }

// ListCommand implements Scheduler.
func (r *RC) ListCommand() []string { return []string{r.rc, "ps"} }

// SubmitArray implements Scheduler.
func (r *RC) SubmitArray(ctx context.Context, n int) error {
	_, err := r.Client.SubmitAll(ctx, slices.Repeat([]client.SubmitOptions{{Selector: Selector, Command: []string{"true"}}}, n), "")
	return err
}

// SubmitSweeps queues at least this many jobs in arrays of equal size, which belong to several users.
// It returns the IDs of the arrays.
func (r *RC) SubmitSweeps(ctx context.Context, users, jobs int) (arrays []string, err error) {
	seeds := wire.Axis{Name: "seed"}
	for i := range min((jobs+users-1)/users, model.MaxMembers) {
		seeds.Values = append(seeds.Values, strconv.Itoa(i))
	}
	for i := 0; i*len(seeds.Values) < jobs; i++ {
		job := client.SubmitOptions{Submitter: fmt.Sprint("user", i%users), Selector: Selector, Command: []string{"train", "{seed}"}}
		array, err := r.Client.SubmitArray(ctx, job, client.ArrayOptions{Each: []wire.Axis{seeds}})
		if err != nil {
			return nil, err
		}
		arrays = append(arrays, array.ID)
	}
	return arrays, nil
}

// SucceededIn counts the members of arrays that have succeeded. It fails if one has ended otherwise.
func (r *RC) SucceededIn(ctx context.Context, arrays []string) (n int, err error) {
	for _, id := range arrays {
		array, err := r.Client.Array(ctx, id)
		if err != nil {
			return 0, err
		}
		if array.Failed+array.Cancelled > 0 {
			return 0, fmt.Errorf("%d jobs of %s have failed, and %d were cancelled", array.Failed, id, array.Cancelled)
		}
		n += array.Succeeded
	}
	return n, nil
}

// Busy implements Scheduler. It checks the states in the order in which a job passes them, so it misses none.
func (r *RC) Busy(ctx context.Context) (bool, error) {
	for _, state := range []string{"queued", "assigned", "running"} {
		if jobs, err := r.Client.Jobs(ctx, client.JobsOptions{State: state, Limit: 1}); err != nil || len(jobs) > 0 {
			return true, err
		}
	}
	return false, nil
}

// Succeeded implements Scheduler.
func (r *RC) Succeeded(ctx context.Context) (n int, err error) {
	err = r.Client.EachJob(ctx, client.JobsOptions{State: "succeeded", Limit: 200}, func(*wire.Job) bool { n++; return true })
	return n, err
}

// Leader implements Store.
func (r *RC) Leader(ctx context.Context) (leader int, err error) {
	err = sandbox.Until(ctx, "a leader of rc", func(ctx context.Context) error {
		peers, err := r.Client.RaftPeers(ctx, "")
		if err != nil {
			return err
		}
		leader = -1
		for _, p := range peers {
			if !p.Reachable || p.Applied != peers[0].Applied || len(peers) != Members {
				return fmt.Errorf("the controllers differ: %+v", peers)
			}
			if p.Leader {
				leader = slices.IndexFunc(r.controllers, func(c process) bool { return c.ID == p.ID })
			}
		}
		if leader < 0 {
			return errors.New("no controller leads")
		}
		return nil
	})
	return leader, err
}

// PID implements Store.
func (r *RC) PID(member int) int { return r.controllers[member].PID }

// ID returns the node ID of a controller.
func (r *RC) ID(member int) string { return r.controllers[member].ID }

// Setenv sets an environment variable of all controllers, from their next restart on.
func (r *RC) Setenv(name, value string) {
	for _, c := range r.controllers {
		c.Env[name] = value
	}
}

// Command returns an rc command line.
func (r *RC) Command(args ...string) []string { return append([]string{r.rc}, args...) }

// Get sends one GET request to a controller, without retries, and copies the response to body. An
// empty token selects the admin token.
func (r *RC) Get(ctx context.Context, member int, token, path string, body io.Writer) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+r.Addresses[member]+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+cmp.Or(token, r.token))
	response, err := r.http.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body) // best effort: the status alone is enough for the error
		return fmt.Errorf("%s: %s: %s", path, response.Status, text)
	}
	_, err = io.Copy(body, response.Body)
	return err
}

// DelaySyncs implements Store.
func (r *RC) DelaySyncs(delay time.Duration) { r.syncDelay = delay }

// Restart implements Store.
func (r *RC) Restart(member int) error {
	c := &r.controllers[member]
	server, err := r.site.Start(environ(c.Env), withSlowSyncs(r.syncDelay, c.Argv...)...)
	if err == nil {
		c.PID = server.Pid
	}
	return err
}

// Write implements Store. It submits a job that runs true.
func (r *RC) Write(ctx context.Context, member int) error {
	field, value := "selector", Selector
	if r.WriteDevice != "" {
		field, value = "device_id", r.WriteDevice
	}
	body := fmt.Appendf(nil, `{"submitter":"bench",%q:%q,"command":["true"],"idempotency_key":%q}`, field, value, rand.Text())
	header := http.Header{"Authorization": {"Bearer " + r.token}, "Content-Type": {"application/json"}}
	_, _, err := post(ctx, r.http, "https://"+r.Addresses[member]+"/v1/jobs", header, body)
	return err
}
