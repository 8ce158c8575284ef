package agent

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

const masterVariables = `echo "$MASTER_ADDR:$MASTER_PORT $NNODES $NODE_RANK $PET_MASTER_ADDR:$PET_MASTER_PORT $PET_NNODES $PET_NODE_RANK"`

// TestTheEnvironmentOfDistributedPrograms: a submitter who sets a variable keeps it on one host.
func TestTheEnvironmentOfDistributedPrograms(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	for i, tt := range []struct {
		name  string
		start wire.StartJob
		want  string // PORT is the port of the job
	}{
		{"one host", wire.StartJob{}, "127.0.0.1:PORT 1 0 127.0.0.1:PORT 1 0"},
		{"own port", wire.StartJob{JobSpec: model.JobSpec{Env: map[string]string{"MASTER_PORT": "77"}}}, "127.0.0.1:77 1 0 127.0.0.1:77 1 0"},
		{"own values", wire.StartJob{JobSpec: model.JobSpec{Env: map[string]string{"MASTER_ADDR": "x", "NNODES": "", "NODE_RANK": "5", "PET_NODE_RANK": "6"}}},
			"x:PORT  5 x:PORT  6"},
		{"first of two hosts", wire.StartJob{JobSpec: model.JobSpec{Hosts: 2, Env: map[string]string{"NODE_RANK": "5"}}, MasterAddress: "127.0.0.5"},
			"127.0.0.5:PORT 2 0 127.0.0.5:PORT 2 0"},
		{"second of two hosts", wire.StartJob{JobSpec: model.JobSpec{Hosts: 2}, Rank: 1, MasterAddress: "127.0.0.5", MasterPort: 29500},
			"127.0.0.5:29500 2 1 127.0.0.5:29500 2 1"},
	} {
		n, file := uint64(i+1), filepath.Join(t.TempDir(), "env")
		o := order(wire.OrderStart, n, n, sh(masterVariables+">"+file)...)
		tt.start.JobRef, tt.start.Devices, tt.start.Command, tt.start.Submitter = o.Start.JobRef, o.Start.Devices, o.Start.Command, "ann"
		o.Start = &tt.start
		a.Order(t.Context(), o)
		a.awaitOutcome(t, key{n, n})
		a.mu.Lock()
		port := a.jobs[key{n, n}].port
		a.mu.Unlock()
		if got := strings.TrimSpace(read(t, file)); got != strings.ReplaceAll(tt.want, "PORT", fmt.Sprint(port)) || port == 0 {
			t.Errorf("%s: %q, want %q with port %d", tt.name, got, tt.want, port)
		}
	}
}

// TestNoTwoJobsOfAHostHaveTheSamePort: this also holds for those of an earlier agent.
func TestNoTwoJobsOfAHostHaveTheSamePort(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	a := newTestAgent(t, config)
	other := order(wire.OrderStart, 2, 2, "sleep", "600")
	other.Start.Devices = []string{"box:gpu1"}
	a.start1(t, order(wire.OrderStart, 1, 1, "sleep", "600"))
	a.start1(t, other)
	b := newTestAgent(t, config)
	for _, from := range []*agent{a, b} {
		jobs := from.Jobs()
		if len(jobs) != 2 || jobs[0].MasterPort == jobs[1].MasterPort || jobs[0].MasterPort == 0 {
			t.Fatalf("jobs %+v", jobs)
		}
		for _, j := range jobs {
			if from.setPort(&job{}, j.MasterPort) {
				t.Errorf("port %d of job %d can be used again", j.MasterPort, j.Job)
			}
		}
	}
}

func TestPortsForJobsAreFree(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if port := uint32(l.Addr().(*net.TCPAddr).Port); canListen(port) {
		t.Errorf("port %d is in use", port)
	}
	for limits, excluded := range map[string][2]uint32{
		"": {}, "32768\t60999\n": {}, "1024 4999": {}, "1024 65535": {}, "20000 29999": {},
		"25000 65535": {25000, 29999}, "1024 27000": {20000, 27000}, "20001 29998": {20001, 29998}, "25000 25000": {25000, 25000},
	} {
		var got, want []uint32
		for port := uint32(20000); port <= 29999; port++ {
			if port < excluded[0] || port > excluded[1] {
				want = append(want, port)
			}
		}
		ports := portsOutside(limits)
		for i := range ports.count() {
			got = append(got, ports.at(i))
		}
		if !slices.Equal(got, want) {
			t.Errorf("outside %q: %+v, want all but %v", limits, ports, excluded)
		}
	}
}

// TestAnEndedJobReportsItsPort: its other hosts may still wait for it.
func TestAnEndedJobReportsItsPort(t *testing.T) {
	j := &job{state: jobEnded, outcome: &model.Outcome{}, port: 29500}
	if r := j.report(); r.MasterPort != 29500 {
		t.Errorf("reported %+v", r)
	}
}
