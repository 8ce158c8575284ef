package agent

import (
	"context"

	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/agent/config"
	"rcd/agent/facts"
	"rcd/agent/proc"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/model"
)

// probeFile writes a shell script and returns its path.
func probeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := exe.Write(path, "#!/bin/sh\n"+text+"\n"); err != nil {
		t.Fatal(err)
	}
	return path
}

// pidIn returns the process whose PID a script has written to a file.
func pidIn(t *testing.T, path string) proc.ID {
	t.Helper()
	var id proc.ID
	await.True(t, "pid in "+path, func() bool {
		data, _ := os.ReadFile(path)
		pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
		if err != nil {
			return false
		}
		id, err = proc.Identify(pid)
		return err == nil || errors.Is(err, proc.ErrGone)
	})
	return id
}

// label returns a detected label, "" if it is not among them.
func label(labels []model.KV, key string) string {
	i := slices.IndexFunc(labels, func(l model.KV) bool { return l.Key == key })
	if i < 0 {
		return ""
	}
	return labels[i].Value
}

// probing returns a configuration with probes that run often.
func probing(t *testing.T, c *control) config.Config {
	config := testConfig(dataDir(t), c)
	config.Probes.Dir, config.Probes.Interval, config.Probes.Timeout = t.TempDir(), 20*time.Millisecond, 30*time.Second
	return config
}

// reportedLabel returns the last value of a label of gpu0 that the leader received.
func (c *control) reportedLabel(key string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range slices.Backward(c.facts) {
		for _, d := range f.Labels {
			if d.Name == "gpu0" {
				return label(d.Labels, key)
			}
		}
	}
	return ""
}

func TestLabelsOfProbesAreReportedAndRemoved(t *testing.T) {
	c := newControl(t)
	config := probing(t, c)
	probeFile(t, config.Probes.Dir, "10-site", `echo '{"rack":"r7","serial":9007199254740993,"gpu0.fan":3,"gpu1.fan":4,"cpus":"many"}'`)
	startAgent(t, config)
	await.True(t, "labels", func() bool {
		return c.reportedLabel("rack") == "r7" && c.reportedLabel("serial") == "9007199254740993" && c.reportedLabel("fan") == "3" && c.reportedLabel("cpus") == "many" && c.reportedLabel("kernel") != ""
	})
	probeFile(t, config.Probes.Dir, "10-site", `exit 1`)
	probeFile(t, config.Probes.Dir, "20-more", `echo '{"more":1}'`)
	await.True(t, "the other's label", func() bool { return c.reportedLabel("more") == "1" })
	if c.reportedLabel("rack") != "r7" || c.reportedLabel("fan") != "3" {
		t.Error("a probe that fails has lost its labels")
	}
	probeFile(t, config.Probes.Dir, "10-site", `echo '{}'`)
	await.True(t, "labels gone", func() bool {
		return c.reportedLabel("rack") == "" && c.reportedLabel("fan") == "" && c.reportedLabel("cpus") != "many" && c.reportedLabel("more") == "1"
	})
}

// The second agent must never report that the label is gone.
func TestAProbeThatFailsAfterARestartKeepsStoredLabels(t *testing.T) {
	c := newControl(t)
	config := probing(t, c)
	probeFile(t, config.Probes.Dir, "10-site", `echo '{"rack":"r7","gpu0.fan":3}'`)
	first := startAgent(t, config)
	await.True(t, "labels", func() bool { return c.reportedLabel("rack") == "r7" })
	first.stop()
	probeFile(t, config.Probes.Dir, "10-site", `sleep 1.2; exit 1`) // longer than the registration waits
	probeFile(t, config.Probes.Dir, "20-more", `echo '{"more":1}'`)
	c.mu.Lock()
	hellos, facts := len(c.hellos), len(c.facts)
	c.mu.Unlock()
	startAgent(t, config)
	await.True(t, "the other's label", func() bool { return c.reportedLabel("more") == "1" })
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.hellos[hellos:] {
		if d := h.Devices[0]; !d.KeepDetected && (label(d.Detected, "rack") != "r7" || label(d.Detected, "fan") != "3") {
			t.Errorf("a hello takes labels away: %+v", d)
		}
	}
	for _, f := range c.facts[facts:] {
		for _, d := range f.Labels {
			if label(d.Labels, "rack") != "r7" || d.Name == "gpu0" && label(d.Labels, "fan") != "3" {
				t.Errorf("labels are taken away: %+v", d)
			}
		}
	}
}

func TestAnAgentThatStopsLeavesNoProbe(t *testing.T) {
	c := newControl(t)
	config := probing(t, c)
	path := filepath.Join(t.TempDir(), "pid")
	probeFile(t, config.Probes.Dir, "slow", "trap '' TERM; echo $$ > "+path+"; while :; do sleep 1; done")
	r := startAgent(t, config)
	id := pidIn(t, path)
	r.stop()
	if proc.Alive(id) {
		t.Errorf("probe %v is left", id)
	}
}

func TestAHungProbeDelaysNothingElse(t *testing.T) {
	c := newControl(t)
	config := probing(t, c)
	probeFile(t, config.Probes.Dir, "10-hung", "exec sleep 1000")
	probeFile(t, config.Probes.Dir, "20-good", `echo '{"good":1}'`)
	config.Probes.Timeout = 1500 * time.Millisecond
	startAgent(t, config)
	c.want(1, nil, "true") // neither the session nor a job waits for it
	c.outcome(t, 1)
	await.True(t, "labels", func() bool { return c.reportedLabel("good") == "1" && c.reportedLabel("kernel") != "" })
}

func TestAHelloSupportsAnyNumberOfLabels(t *testing.T) {
	c := newControl(t)
	many := testConfig(dataDir(t), c)
	many.Devices = nil
	for n := range config.MaxDevices {
		many.Devices = append(many.Devices, config.Device{Name: fmt.Sprint("gpu", n)})
	}
	a := newTestAgent(t, many)
	large := map[string]string{}
	for n := range 64 {
		large[fmt.Sprint("k", n)] = strings.Repeat("x", 1000)
	}
	detect := func(context.Context) (facts.Labels, error) { return facts.Labels{"": large}, nil }
	a.facts = facts.New(a.deviceNames(), []facts.Source{{Every: time.Hour, Timeout: time.Hour, Detect: detect}}, nil, a.log, func() {})
	a.observe()
	await.True(t, "labels", func() bool { return a.facts.Detected("gpu0") != nil })
	bytes, kept := 0, 0
	for _, d := range a.Hello().Devices {
		for _, l := range d.Detected {
			bytes += len(l.Key) + len(l.Value)
		}
		if d.KeepDetected {
			kept++
			if d.Detected != nil {
				t.Error("both kept and sent")
			}
		}
	}
	if bytes > 256<<10 || kept == 0 || kept == config.MaxDevices {
		t.Errorf("%d bytes, %d devices keep their labels", bytes, kept)
	}
	if f := a.Facts(); len(f.Labels) != config.MaxDevices || len(f.Labels[config.MaxDevices-1].Labels) != len(large) {
		t.Errorf("%d devices sent", len(f.Labels))
	}
}
