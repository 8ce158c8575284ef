package e2e

import (
	"strings"
	"syscall"
	"testing"
)

// A controller of the previous release would give parts to plain jobs.
func TestAGPUStaysWholeUntilTheControllersSupportParts(t *testing.T) {
	withPrevious(t, func(t *testing.T, old Binaries) {
		c := Start(t, old, Options{Controllers: 1, Devices: 1})
		c.bin = bin
		upgrade := func(p *Proc) {
			p.End(syscall.SIGTERM)
			p.argv[0] = bin.RCD
			p.Start(t)
		}
		c.SetParts(c.Agent, "gpu0", 2)
		upgrade(c.Agent)
		whole := c.submit("run", "--detach", "--", "sleep", "600")
		c.state(whole, "running")
		if device := c.job(whole).DeviceID; device != "box:gpu0" {
			t.Fatalf("with the old controller, a plain job has %s", device)
		}
		if _, stderr, code := c.exitOf("", "run", "--no-wait", "-d", "box:gpu0-1of2", "--", "true"); code == 0 || !strings.Contains(stderr, "gpu0-1of2") {
			t.Fatalf("with the old controller, a job for a part exits with %d\n%s", code, stderr)
		}

		upgrade(c.Nodes[0].Proc)
		c.WaitReady(2)
		small := c.submit("run", "--detach", "--vram", "10G", "--", "true")
		if states := c.job(whole).State + " " + c.job(small).State; states != "running queued" {
			t.Fatalf("the jobs for the whole GPU and for a part are %s, want running queued", states)
		}
		c.MustRC("kill", whole)
		c.MustRC("wait", small)
		if device := c.job(small).DeviceID; device != "box:gpu0-1of2" {
			t.Errorf("after the upgrade, a job with --vram has %s", device)
		}
	})
}
