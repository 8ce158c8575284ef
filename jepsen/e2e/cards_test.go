package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/wire"
)

func TestAJobThatFailsOnItsCardGetsACommandForAnother(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Labels: map[string]string{
		"box": `vram: 24G, model: NVIDIA GeForce RTX 4090, compute_cap: "8.9"`,
		"old": `vram: 32G, model: Tesla V100, compute_cap: "7.0"`,
		"big": `vram: 80G, model: NVIDIA H100, compute_cap: "9.0"`,
	}})
	const oom = `echo 'torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.00 GiB' >&2; exit 1`
	contains := func(text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("%q is missing in:\n%s", part, text)
			}
		}
	}
	silent := func(when string) {
		t.Helper()
		if text := c.MustRC("why", "j-1"); strings.Contains(text, "rc again") {
			t.Errorf("advice %s:\n%s", when, text)
		}
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "train.sh"), []byte("test -f checkpoint && exit; echo 1 >checkpoint; "+oom), 0o600); err != nil {
		t.Fatal(err)
	}
	_, stderr := c.exits(t, 1, "run", "-n", "--select", "model=4090", "--sync", dir, "--", "sh", "train.sh")
	contains(stderr, "rc: job j-1 assigned to box:gpu0 (RTX 4090, 24G)\n")
	contains(c.MustRC("describe", "j-1"), " RTX 4090, 24G\n")
	silent("without another card")
	c.AddHost("old", 1)
	silent("for a card that current wheels lack")
	c.AddHost("big", 1)
	c.MustRC("drain", "big")
	silent("for a drained host")
	c.MustRC("undrain", "big")

	const advice = "job j-1 ran out of GPU memory (RTX 4090, 24G). Use a larger GPU: rc again j-1 --select 'vram>24G,compute_cap>=7.5' --resume"
	why := c.MustRC("why", "j-1")
	contains(why, advice+"\n")
	contains(oneLine(why), "box:gpu0 (RTX 4090, 24G)")
	contains(c.MustRC("why", "j-1", "-o", "json"), `"hint": "job j-1 ran out`)
	_, stderr = c.exits(t, 1, "wait", "j-1")
	contains(stderr, advice+"\n")
	startAgentAs(t, c, AdminToken).must(`again {"job":"j-1","select":"vram>24G,compute_cap>=7.5","resume":true}`, "output", `{"job":"j-1"}`)
	_, stderr = c.exits(t, 0, "again", "j-1", "--select", "vram>24G,compute_cap>=7.5", "--resume")
	contains(stderr, "rc: job j-2 assigned to big:gpu0 (H100, 80G)\n")

	_, stderr = c.exits(t, 1, "run", "-n", "-d", "old:gpu0", "--", "sh", "-c", "echo 'CUDA error: no kernel image is available for execution on the device'; exit 1")
	contains(stderr, "Use a newer GPU: rc again j-3 --select 'compute_cap>=7.5'\n")
	if _, stderr = c.exits(t, 1, "run", "-n", "--select", "host=box", "--", "sh", "-c", oom); strings.Contains(stderr, "rc again") {
		t.Errorf("advice against the selector of the job: %s", stderr)
	}
	_, stderr = c.exits(t, 1, "run", "-d", "old:gpu0", "--each", "n=1,2", "--", "sh", "-c", "echo {n}; "+oom)
	contains(stderr, "Use a larger GPU: rc again --failed a-5 --select 'vram>32G'\n")
	c.MustRC("again", "--failed", "a-5", "--select", "vram>32G", "--", "echo", "{n}")

	_, stderr = c.exits(t, 1, "run", "-n", "--hosts", "2", "--select", "vram<40G", "--", "sh", "-c", oom)
	contains(stderr, " +1 (RTX 4090, 24G; V100, 32G)\n")
}

func TestDevicesShowTheirLoadThroughEachControllerWhileTheHostReportsIt(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	// await returns when each controller has this utilisation of the first GPU; -1: none.
	await := func(want int) {
		t.Helper()
		for _, n := range c.Nodes {
			c.Eventually(fmt.Sprint("a utilisation of ", want, " on ", n.ID), func() error {
				_, body, err := c.Get(n, "/v1/devices")
				var devices []wire.DeviceView
				if err != nil || json.Unmarshal(body, &devices) != nil {
					return fmt.Errorf("%s: %w", body, err)
				}
				got := -1
				if load := devices[0].Load; load != nil {
					got = *load.Utilization
				}
				if got != want || devices[1].Load != nil {
					return fmt.Errorf("%s", body)
				}
				return nil
			})
		}
	}
	c.use("gpu0", "97 62464 81559")
	await(97)
	wantLines(t, c.MustRC("devices"), `DEVICE +STATE +VRAM +USED +UTIL +HOLDER`, `box:gpu0 +free +80G +61G +97% `, `box:gpu1 +free +80G +- +- `)
	watch := c.start("devices", "--watch")
	watch.prints("97%")
	c.use("gpu0", "12 400 81559")
	watch.prints("0.4G  12%")

	dead := c.Leader()
	dead.End(syscall.SIGKILL)
	dead.Start(t)
	c.use("gpu0", "55 400 81559")
	await(55)
	c.Agent.End(syscall.SIGKILL)
	await(-1)
	c.Agent.Start(t)
	await(55)
}
