package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent/shim"
	"rcd/agent/state"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// shimSpec returns what a shim gets for a job that succeeds.
func shimSpec(k key, devices ...string) shim.Spec {
	return shim.Spec{StartJob: wire.StartJob{
		JobRef: model.JobRef{Job: k.job, Lease: k.lease}, Devices: devices, JobSpec: model.JobSpec{Command: []string{"true"}, Env: map[string]string{"PATH": defaultPath}},
	}}
}

func TestAFenceThatCannotBeRebuiltRemovesAllDevicesFromThePool(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	newTestAgent(t, config)
	spec := shimSpec(key{1, 10}, "box:gpu0")
	for _, name := range []string{"1-10", "1-9"} {
		h, err := shim.Start(shim.Config{Dir: filepath.Join(config.DataDir, jobsDir, name), Exec: executable(t), Spec: spec, Log: testLog(t)})
		if err != nil {
			t.Fatal(err)
		}
		<-h.Done()
		h.Close()
	}
	write := func(text string, elem ...string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(append([]string{config.DataDir}, elem...)...), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// The cluster has the outcome of the first job, so its record is not needed.
	write("rubbish", state.FenceFile)
	write("rubbish", jobsDir, "1-9", "spec.cbor")
	write("", jobsDir, "1-9", ackedFile)
	if b := newTestAgent(t, config); len(b.Faults()) != 0 {
		t.Errorf("faults %v", b.Faults())
	}
	write("rubbish", state.FenceFile)
	write("rubbish", jobsDir, "1-10", "spec.cbor")
	b := newTestAgent(t, config)
	if f := b.Faults(); len(f) != 2 || f[0].Device != "gpu0" || f[1].Device != "gpu1" || !strings.Contains(f[0].Detail, "1-10") {
		t.Errorf("faults %v", f)
	}
	b.FaultAcked(wire.FaultAck{Fault: b.Faults()[0], Code: "device_not_found"})
	b.FaultAcked(wire.FaultAck{Fault: model.Fault{Device: "gpu1", Detail: "of another time"}})
	if len(b.Faults()) != 2 {
		t.Errorf("left %v: neither was an ack", b.Faults())
	}
	// A restart finds no new problem, but still reports the fault.
	startAgent(t, config)
	await.True(t, "reported to the leader", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return len(c.faults) >= 2 })
	await.True(t, "acked, on disk", func() bool { return len(newTestAgent(t, config).Faults()) == 0 })
}

func TestALostFenceIsRebuiltFromTheJobs(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	newTestAgent(t, config)
	dir := filepath.Join(config.DataDir, jobsDir, "1-10")
	spec := shimSpec(key{1, 10}, "box:gpu0", "box:gpu1")
	h, err := shim.Start(shim.Config{Dir: dir, Exec: executable(t), Spec: spec, Log: testLog(t)})
	if err != nil {
		t.Fatal(err)
	}
	<-h.Done()
	h.Close()
	if err := os.WriteFile(filepath.Join(config.DataDir, state.FenceFile), []byte("rubbish"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := newTestAgent(t, config)
	if b.state.Begun("gpu0") != 10 || b.state.Begun("gpu1") != 10 {
		t.Errorf("fence at %d and %d, want 10", b.state.Begun("gpu0"), b.state.Begun("gpu1"))
	}
	if _, err := os.Stat(filepath.Join(config.DataDir, state.FenceFile+".corrupt")); err != nil {
		t.Errorf("the damaged file was not set aside: %v", err)
	}
}
