package doctor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/internal/disk/room"
	"rcd/internal/testing/exe"
)

// want fails unless a line has the status and contains the text, in its text or its fix.
func want(t *testing.T, what string, got Line, status Status, text string) {
	t.Helper()
	if got.Status != status || !strings.Contains(got.Text+" "+got.Fix, text) {
		t.Errorf("%s: got %+v, want %s with %q", what, got, status, text)
	}
}

func card(index int, err error) probe.GPU {
	return probe.GPU{
		Index: index, UUID: fmt.Sprint("GPU-", index), PCI: fmt.Sprintf("0000:1%d:00.0", index), Err: err,
		Facts: probe.Facts{"vendor": "nvidia", "driver": "570.86", "model": "H100", "nvlink": "a"},
	}
}

func hostWith(t *testing.T, c config.Config, err error, gpus ...probe.GPU) *host {
	c.DataDir = t.TempDir()
	return newHost(t.Context(), c, scanned(func() ([]probe.GPU, error) { return gpus, err }), t.TempDir())
}

func TestOneCauseIsOneError(t *testing.T) {
	auto, board := config.Config{Auto: true}, config.Config{Devices: []config.Device{{Name: "fpga0"}}}
	for name, tt := range map[string]struct {
		host                 *host
		driver, gpus, fabric Status
		text                 string
	}{
		"healthy":      {hostWith(t, auto, nil, card(0, nil), card(1, nil)), OK, OK, OK, "2 x H100"},
		"no driver":    {hostWith(t, auto, probe.ErrNotInstalled), Error, Skipped, Skipped, "no NVIDIA driver"},
		"hung driver":  {hostWith(t, auto, probe.ErrHung), Error, Skipped, Skipped, "dmesg"},
		"only a board": {hostWith(t, board, probe.ErrNotInstalled), OK, OK, OK, "not needed"},
		"no GPU":       {hostWith(t, auto, nil), OK, Error, OK, "lspci"},
		"a lost GPU":   {hostWith(t, auto, nil, card(0, nil), card(1, probe.ErrLost)), OK, Error, OK, "gpu1 cannot run jobs"},
		"no fabric":    {hostWith(t, auto, nil, card(0, probe.ErrFabric)), OK, OK, Error, "nvidia-fabricmanager"},
	} {
		driver, gpus, fabric := tt.host.driver(t.Context()), tt.host.gpus(t.Context()), tt.host.fabric(t.Context())
		all := fmt.Sprint(driver, gpus, fabric)
		if driver.Status != tt.driver || gpus.Status != tt.gpus || fabric.Status != tt.fabric || !strings.Contains(all, tt.text) {
			t.Errorf("%s: %s", name, all)
		}
	}
}

func TestACheckThatHangsDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		lines := runAll(t.Context(), []check{
			{"disk", func(context.Context) Line { <-release; return ok("late") }, "check the mount"},
			{"driver", func(context.Context) Line { return ok("fine") }, ""},
		})
		want(t, lines[0].Check, lines[0], Error, "check the mount")
		want(t, lines[1].Check, lines[1], OK, "fine")
	})
}

func TestAnEngineNeedsTheToolkitForNVIDIA(t *testing.T) {
	path := t.TempDir()
	t.Setenv("PATH", path)
	h := hostWith(t, config.Config{Auto: true}, nil, card(0, nil))
	install := func(name string) {
		t.Helper()
		if err := exe.Write(filepath.Join(path, name), "#!/bin/sh\necho NAMES\n"); err != nil {
			t.Fatal(err)
		}
	}
	want(t, "no engine", h.containers(t.Context()), Warning, "neither docker nor podman")
	install("podman")
	want(t, "podman", h.containers(t.Context()), Warning, "cdi generate")
	cdi := filepath.Join(h.root, "etc/cdi")
	if err := os.MkdirAll(cdi, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(cdi, "any.yaml"), []byte("kind: nvidia.com/gpu\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	want(t, "podman with CDI", h.containers(t.Context()), OK, "podman")
	install("docker")
	want(t, "docker", h.containers(t.Context()), Warning, "Toolkit")
	install("nvidia-container-runtime-hook")
	want(t, "docker with its hook", h.containers(t.Context()), OK, "docker")
}

func TestTheLineOfTheDiskNamesWhatFails(t *testing.T) {
	disk := func(mib, inodes int64) room.Disk {
		return room.Disk{Dir: "/d", Free: room.Space{Bytes: mib << 20, Files: inodes}}
	}
	const ext4 = unix.EXT4_SUPER_MAGIC
	want(t, "large", diskLine(disk(10240, 9), ext4), OK, "10.0 GiB")
	want(t, "small", diskLine(disk(500, 9), ext4), Warning, "data_dir")
	want(t, "full", diskLine(disk(3, 9), ext4), Error, "data_dir")
	want(t, "no inodes", diskLine(disk(9000, 0), ext4), Error, "inode")
	want(t, "tmpfs", diskLine(disk(9000, 9), unix.TMPFS_MAGIC), Warning, "reboot")

	h := hostWith(t, config.Config{}, nil)
	h.config.DataDir = filepath.Join(h.config.DataDir, "not/yet")
	if line := h.disk(t.Context()); !strings.Contains(line.Text, "not/yet") {
		t.Errorf("a directory that the agent will create: %+v", line)
	}
	if _, err := os.Stat(filepath.Dir(h.config.DataDir)); err == nil {
		t.Error("the check has created a directory")
	}
}

func TestSharesThatAreNotEnforcedAreAWarning(t *testing.T) {
	want(t, "all", sharesLine(proc.Enforcement{Resources: []string{"cpu", "memory", "pids"}}), OK, "memory")
	want(t, "some", sharesLine(proc.Enforcement{Resources: []string{"cpu"}, Problem: "no memory", Fix: "enable it"}), Warning, "enable it")
	want(t, "none", sharesLine(proc.Enforcement{Problem: "v1", Fix: "boot"}), Warning, "v1")
}
