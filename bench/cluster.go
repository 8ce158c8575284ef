package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rcd/agent/proc"
	"rcd/internal/net/pki"
	"rcd/jepsen/e2e"
	"rcd/jepsen/rig"
)

const (
	// clients submit at the same time, for loadFor.
	clients = 64
	loadFor = 2 * time.Second
	// commitsEach is the number of changes whose median is one figure.
	commitsEach = 100
	outputBytes = 100_000_000
)

// submitter submits jobs that stay in the queue, through the API of one controller.
type submitter struct {
	http http.Client
	url  string
	next atomic.Int64
}

func newSubmitter(base string) *submitter {
	return &submitter{url: base + "/v1/jobs", http: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}}
}

// submit submits a job and returns its ID.
func (s *submitter) submit(t *testing.T, device string, command ...string) (id string) {
	body, err := json.Marshal(map[string]any{"submitter": "bench", "device_id": device, "command": command})
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url, bytes.NewReader(body))
	if err != nil {
		t.Error(err)
		return ""
	}
	request.Header.Set("Authorization", "Bearer "+e2e.AdminToken)
	request.Header.Set("Idempotency-Key", fmt.Sprintf("bench-%d", s.next.Add(1)))
	response, err := s.http.Do(request)
	if err != nil {
		t.Error(err)
		return ""
	}
	text, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil || response.StatusCode != http.StatusCreated {
		t.Errorf("submit: %d %s %v", response.StatusCode, text, err)
	}
	var job struct{ ID string }
	_ = json.Unmarshal(text, &job)
	return job.ID
}

// latency returns the median time of a call in ms.
func latency(call func()) float64 {
	var all []float64
	for range commitsEach {
		begun := time.Now()
		call()
		all = append(all, ms(time.Since(begun)))
	}
	return median(all)
}

// throughput returns the calls per second of all clients together.
func throughput(call func()) float64 {
	var all sync.WaitGroup
	var n atomic.Int64
	begun := time.Now()
	for range clients {
		all.Go(func() {
			for time.Since(begun) < loadFor {
				call()
				n.Add(1)
			}
		})
	}
	all.Wait()
	return float64(n.Load()) / time.Since(begun).Seconds()
}

// jobs measures submits and the start of a job. Another job holds the first device, so that the submitted ones wait.
func jobs(t *testing.T, bin e2e.Binaries) []figure {
	c := start(t, bin, 2)
	c.MustRC("hold", "box:gpu0", "--ttl", "24h", "--reason", "bench", "--detach")
	leader := c.Leader()
	s, log := newSubmitter(leader.URL), newRaft(t)
	entry := make([]byte, floorEntry)
	submit := func() { s.submit(t, "box:gpu0", "true") }
	apply := func() {
		if err := log.Apply(entry, time.Minute).Error(); err != nil {
			t.Error(err)
		}
	}
	bare := newSubmitter(bareAPI(t, apply))
	submitBare := func() { bare.submit(t, "box:gpu0", "true") }
	profiled := func(name string, measure func() float64) func() float64 {
		return func() float64 { return profile(t, leader, name, measure) }
	}
	return []figure{
		{name: "submit of one client", unit: "ms", bar: 1.2,
			measure: profiled("submit", func() float64 { return latency(submit) }), floor: func() float64 { return latency(apply) }},
		{name: "  bare HTTP, not rc", unit: "ms",
			measure: func() float64 { return latency(submitBare) }, floor: func() float64 { return latency(apply) }},
		{name: "submits of 64 clients", unit: "/s", more: true, bar: 0.5,
			measure: profiled("submits", func() float64 { return throughput(submit) }), floor: func() float64 { return throughput(apply) }},
		{name: "  bare HTTP, not rc", unit: "/s",
			measure: func() float64 { return throughput(submitBare) }, floor: func() float64 { return throughput(apply) }},
		{name: "submit to running process", unit: "ms",
			measure: func() float64 {
				begun := time.Now()
				id := s.submit(t, "box:gpu1", "date", "+%s%N")
				text := strings.TrimSpace(c.MustRC("logs", "-f", id))
				ran, err := strconv.ParseInt(text, 10, 64)
				if err != nil {
					t.Fatalf("the job printed %q", text)
				}
				return ms(time.Unix(0, ran).Sub(begun))
			},
			// One process, one commit, and two writes of the host.
			floor: func() float64 {
				begun := time.Now()
				starts(t, 1)
				apply()
				syncs(t, 2)
				return ms(time.Since(begun))
			}},
		{name: "rc run -- true", unit: "ms",
			measure: func() float64 {
				begun := time.Now()
				c.MustRC("run", "-d", "box:gpu1", "--", "true")
				return ms(time.Since(begun))
			},
			// Three processes (rc, the shim and the job), two commits, and two writes of the host.
			floor: func() float64 {
				begun := time.Now()
				starts(t, 3)
				apply()
				apply()
				syncs(t, 2)
				return ms(time.Since(begun))
			}},
	}
}

// output measures how fast the output of a finished job arrives from its host. The controllers copy no output, so that
// they must read it there. Both connections use TLS.
func output(t *testing.T, bin e2e.Binaries) []figure {
	config := filepath.Join(t.TempDir(), "controller.yaml")
	if err := os.WriteFile(config, []byte("output_copies: 0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, Env: []string{"RCD_CONFIG=" + config}})
	id := strings.TrimSpace(c.MustRC("run", "--detach", "-d", "box:gpu0", "--", "head", "-c", fmt.Sprint(outputBytes), "/dev/zero"))
	c.MustRC("wait", id)
	leader := c.Leader()
	direct := func() float64 { return tlsCopy(t, outputBytes, 1) }
	return []figure{{name: "100 MB of output", unit: "MB/s", more: true, bar: 0.4,
		measure: func() float64 {
			return profile(t, leader, "output", func() float64 {
				cmd, _, stderr := c.RC(t.Context(), "logs", id)
				cmd.Env = append(cmd.Env, "RC_CONTROLLER="+leader.Addr, "RC_CA_PIN="+c.Pin())
				cmd.Stdout = nil
				out, err := cmd.StdoutPipe()
				if err == nil {
					err = cmd.Start()
				}
				if err != nil {
					t.Fatal(err)
				}
				r := rate(t, out, outputBytes)
				if err := cmd.Wait(); err != nil {
					t.Fatalf("%v: %s", err, stderr)
				}
				return r
			})
		},
		floor: direct,
	}, {name: "  bare relay, not rc", unit: "MB/s", measure: func() float64 { return tlsCopy(t, outputBytes, 2) }, floor: direct}}
}

// idle measures the CPU time and the memory of a leader that has nothing to do. Each agent has one device.
func idle(t *testing.T, bin e2e.Binaries) []figure {
	c := start(t, bin, 1)
	leader := c.Leader()
	attached := 1
	measure := func(agents int) func() float64 {
		return func() float64 {
			for attached < agents {
				exitIfInterrupted(t)
				join(t, c, fmt.Sprintf("h%d", attached), 1)
				if attached++; attached%50 == 0 || attached == agents {
					c.WaitReady(attached)
				}
			}
			pause(t, 2*time.Second) // after the admission of the agents
			return profile(t, leader, fmt.Sprintf("idle-%d", agents), func() float64 {
				return cpu(t, pidOf(t, leader.DataDir))
			})
		}
	}
	memory := figure{name: "  its memory", unit: "MiB", measure: func() float64 { return float64(usageOf(t, pidOf(t, leader.DataDir)).rss) / 1024 }}
	all := []figure{{name: "idle leader, 1 agent", unit: "% of a core", bar: 1, measure: measure(1)}, memory}
	bars := map[int]float64{1000: 8}
	for _, agents := range []int{options.agents / 10, options.agents} {
		if agents > 1 {
			all = append(all, figure{name: fmt.Sprintf("idle leader, %d agents", agents), unit: "% of a core", bar: bars[agents], measure: measure(agents)}, memory)
		}
	}
	return all
}

// cpu returns the CPU time of a process as a percentage of one core.
func cpu(t *testing.T, pid int) float64 {
	before, begun := usageOf(t, pid).cpu, time.Now()
	pause(t, options.idle)
	return 100 * (usageOf(t, pid).cpu - before).Seconds() / time.Since(begun).Seconds()
}

// join adds a simulated host to the cluster, because the number of devices of one agent is limited.
// It ends before the cluster.
func join(t *testing.T, c *e2e.Cluster, name string, devices int) *rig.Host {
	t.Helper()
	var addresses []string
	for _, n := range c.Nodes {
		addresses = append(addresses, n.Addr)
	}
	authority, err := pki.NewAuthority(c.Key)
	if err != nil {
		t.Fatal(err)
	}
	h := rig.StartHost(rig.HostConfig{Name: name, Instance: name + "-1", Devices: devices, Token: e2e.WorkerToken, Pin: authority.Pin(),
		Addresses: addresses, Dial: new(net.Dialer).DialContext, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(h.Stop)
	return h
}

// profile writes a CPU profile of the controller during measure, if one was requested.
func profile(t *testing.T, n *e2e.Node, name string, measure func() float64) float64 {
	if options.profile == "" {
		return measure()
	}
	var text bytes.Buffer
	perf := exec.Command("perf", "record", "-q", "-e", "cpu-clock", "-g", "-F", "1999", "-p", fmt.Sprint(pidOf(t, n.DataDir)), "-o", filepath.Join(options.profile, name+".perf"))
	perf.Stderr = &text
	if err := perf.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		perf.Process.Signal(syscall.SIGINT)
		if err := perf.Wait(); text.Len() > 0 {
			t.Logf("perf: %v\n%s", err, &text)
		}
	}()
	return measure()
}

func pidOf(t *testing.T, dataDir string) int {
	t.Helper()
	id, ok := proc.ReadPIDFile(filepath.Join(dataDir, proc.PIDFile))
	if !ok {
		t.Fatalf("no process uses %s", dataDir)
	}
	return id.PID
}
