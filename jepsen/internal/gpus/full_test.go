package gpus

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"rcd/wire"
)

func TestASweepAvoidsAFullGPUUntilItsProcessEnds(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	h := Start(t, d, Options{Config: "devices: [{name: gpu0}]"})
	h.WaitState("ready", "gpu0")
	first := startGated(h)
	array := h.MustRC("run", "--detach", "--each", "seed=1-3", "--env", "SEED={seed}", "--", "true")
	member := gated{h: h, id: "j-2"}
	pid := fmt.Sprint("pid ", os.Getpid())
	wantWaiting := func(when string) {
		t.Helper()
		if j := member.await("its state", func(wire.Job) bool { return true }); j.State != "queued" {
			t.Fatalf("%s, the first member is %s", when, j.State)
		}
		h.Eventually("the reason "+when, func() error {
			if why := h.MustRC("why", member.id); !strings.Contains(why, pid) {
				return fmt.Errorf("it is %q", why)
			}
			return nil
		})
	}

	d.SetProcesses(0, Process{PID: os.Getpid(), MiB: 23000})
	d.SetUsed(0, 23001)
	first.exit(1)
	wantWaiting("after the job that died of it")
	h.RestartAgent()
	h.MustRC("run", "-d", "box:gpu0", "--", "true")
	wantWaiting("after a job that names the GPU")

	d.SetProcesses(0)
	d.SetUsed(0, 0)
	h.MustRC("wait", array)
}
