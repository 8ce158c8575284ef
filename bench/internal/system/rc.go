package system

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/client"
	"rcd/internal/pki"
	"rcd/internal/testing/sandbox"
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

	site        *sandbox.Site
	rc, rcd     string
	token       string
	controllers []process
	http        *http.Client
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

// Restart implements Store.
func (r *RC) Restart(member int) error {
	c := &r.controllers[member]
	server, err := r.site.Start(environ(c.Env), c.Argv...)
	if err == nil {
		c.PID = server.Pid
	}
	return err
}

// Write implements Store. It submits a job that runs true.
func (r *RC) Write(ctx context.Context, member int) error {
	body := fmt.Appendf(nil, `{"submitter":"bench","selector":%q,"command":["true"],"idempotency_key":%q}`, Selector, rand.Text())
	header := http.Header{"Authorization": {"Bearer " + r.token}, "Content-Type": {"application/json"}}
	_, _, err := post(ctx, r.http, "https://"+r.Addresses[member]+"/v1/jobs", header, body)
	return err
}
