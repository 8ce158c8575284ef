package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/jepsen/hangfs"
	"rcd/model"
	"rcd/wire"
)

func TestAJobEndsThoughItsVerifyScriptsAreOnAShareThatHangs(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Verify = configOf(t, config.DataDir, "").Verify
	config.Verify.Dir = t.TempDir()
	startAgent(t, config)
	hangfs.Mount(t, config.Verify.Dir)
	c.want(1, nil, "true")
	o := c.outcome(t, 1)
	if o.End != model.EndExited || !strings.Contains(model.Details(o.Faults), config.Verify.Dir+" does not respond") {
		t.Errorf("outcome %+v; want the job's own end, and the device out of the pool", o)
	}
}

func TestAHookOnAShareThatHangsFailsTheJob(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	share := t.TempDir()
	config.Devices[0].Hooks = configOf(t, config.DataDir, "").Devices[0].Hooks
	config.Devices[0].Hooks.OnAcquire = filepath.Join(share, "acquire")
	startAgent(t, config)
	hangfs.Mount(t, share)
	c.want(1, nil, "true")
	if o := c.outcome(t, 1); o.End != model.EndStartFailed || !strings.Contains(o.Reason, "acquire does not respond") {
		t.Errorf("outcome %+v", o)
	}
	c.want(2, func(s *wire.StartJob) { s.Devices = []string{"box:gpu1"} }, "true") // the agent itself goes on
	if o := c.outcome(t, 2); o.End != model.EndExited {
		t.Errorf("a job on another device: %+v", o)
	}
}

func TestAStartOnADataDirectoryThatHangsEndsAndNeverRunsLater(t *testing.T) {
	c, dir := newControl(t), dataDir(t)
	startAgent(t, testConfig(dir, c))
	c.want(9, nil, "true")
	await.True(t, "nothing is left to write", func() bool {
		_, err := os.Stat(filepath.Join(dir, jobsDir, "9-9", ackedFile))
		return err == nil
	})
	ran := filepath.Join(t.TempDir(), "ran")
	release := hangfs.Mount(t, dir)
	c.want(10, nil, "touch", ran)
	o := c.outcome(t, 10)
	if o.End != model.EndStartFailed || o.Origin != model.OriginHost ||
		!strings.Contains(o.Reason, "data directory "+dir+" does not respond") || len(o.Faults) == 0 {
		t.Errorf("outcome %+v", o)
	}
	release()
	c.want(11, nil, "true")
	c.outcome(t, 11)
	if _, err := os.Stat(ran); err == nil {
		t.Error("the job ran after its end was reported")
	}
}

func TestAConfigurationWhoseDataDirectoryHangsIsRefused(t *testing.T) {
	share, path := t.TempDir(), filepath.Join(t.TempDir(), "agent.yaml")
	text := "controllers: [127.0.0.1:1]\ntoken: x\nhost: box\ndevices: [gpu0]\ndata_dir: " + share + "\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	hangfs.Mount(t, share)
	if _, err := config.Load(path); !errors.Is(err, proc.ErrNoResponse) {
		t.Errorf("%v", err)
	}
}

func TestAHomeDirectoryThatHangsFailsTheJob(t *testing.T) {
	c, share := newControl(t), t.TempDir()
	a := newTestAgent(t, testConfig(dataDir(t), c))
	as := config.OwnAccount()
	as.Home = share
	a.accounts = map[string]config.Account{self: as}
	release := hangfs.Mount(t, share)
	ran := filepath.Join(t.TempDir(), "ran")
	a.Order(t.Context(), order(wire.OrderStart, 1, 1, "touch", ran))
	o := a.awaitOutcome(t, key{1, 1})
	if o.End != model.EndStartFailed || o.Origin != model.OriginHost || o.Reason != "start: home directory "+share+" does not respond" {
		t.Errorf("outcome %+v", o)
	}
	a.Order(t.Context(), order(wire.OrderStart, 2, 2, "touch", ran))
	if o := a.awaitOutcome(t, key{2, 2}); o.Refusal != model.RefusalNoResponse || exists(a.dirOf(key{2, 2}), "process.cbor") {
		t.Errorf("outcome of the next job: %+v; want a refusal without a shim", o)
	}
	release()
	a.Order(t.Context(), order(wire.OrderStart, 3, 3, "true"))
	a.awaitOutcome(t, key{3, 3})
	if _, err := os.Stat(ran); err == nil {
		t.Error("a job ran after its end was reported")
	}
}

func TestAKillCountsWhileTheWorkingDirectoryHangs(t *testing.T) {
	c, share := newControl(t), t.TempDir()
	a := newTestAgent(t, testConfig(dataDir(t), c))
	hangfs.Mount(t, share)
	script := filepath.Join(t.TempDir(), "script") // the agent does not check interpreters
	if err := exe.Write(script, "#!"+share+"/sh\n"); err != nil {
		t.Fatal(err)
	}
	a.Order(t.Context(), order(wire.OrderStart, 1, 1, script))
	await.True(t, "the shim", func() bool {
		_, err := os.Stat(filepath.Join(a.dirOf(key{1, 1}), "process.cbor"))
		return err == nil
	})
	a.Order(t.Context(), order(wire.OrderKill, 1, 1))
	if o := a.awaitOutcome(t, key{1, 1}); o.End != model.EndKilled || len(o.Faults) > 0 {
		t.Errorf("outcome %+v", o)
	}

	start := order(wire.OrderStart, 2, 2, "true")
	start.Start.Cwd = share
	a.Order(t.Context(), start)
	await.True(t, "the preparation", func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.jobs[key{2, 2}].state == jobPreparing
	})
	a.Order(t.Context(), order(wire.OrderKill, 2, 2))
	if o := a.awaitOutcome(t, key{2, 2}); o.End != model.EndKilled || len(o.Faults) > 0 {
		t.Errorf("outcome without a shim: %+v", o)
	}
}

func TestAJobKilledWhileTheAgentPreparesItNeverStarts(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	at, goOn := make(chan struct{}), make(chan struct{})
	a.deps.reached = func(p point) {
		if p == atFenceRaised {
			at <- struct{}{}
			<-goOn
		}
	}
	a.Order(t.Context(), order(wire.OrderStart, 1, 1, "true"))
	<-at
	a.Order(t.Context(), order(wire.OrderKill, 1, 1))
	close(goOn)
	if o := a.awaitOutcome(t, key{1, 1}); o.End != model.EndKilled || exists(a.dirOf(key{1, 1}), "process.cbor") {
		t.Errorf("outcome %+v", o)
	}
}

func TestJobsThatNameAShareThatHangsLeaveTheDeviceInThePool(t *testing.T) {
	a, share := newTestAgent(t, testConfig(dataDir(t), newControl(t))), t.TempDir()
	hangfs.Mount(t, share)
	a.start1(t, holdOrder(1))
	for n := range uint64(maxStartFailures) {
		o := insideOrder(wire.OrderStart, n+2, "true")
		o.Start.Cwd = share
		a.Order(t.Context(), o)
	}
	for n := range uint64(maxStartFailures) {
		o := a.awaitOutcome(t, key{n + 2, 1})
		if o.End != model.EndStartFailed || o.Origin != model.OriginHost ||
			o.Reason != "start: working directory "+share+" does not respond" || len(o.Faults) > 0 {
			t.Errorf("outcome %+v", o)
		}
	}
}
