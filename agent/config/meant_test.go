package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/agent/spool"
	"rcd/agent/state"
)

const joined = "controllers: [a:1]\n"

func TestOrdinarySpellingsAreReadAsMeant(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	const token = "rc_abcdefghijklmnopqrstuvwxyz"
	t.Setenv("RC_TOKEN", "`"+token+"`.")
	c, err := load(t, joined+`host: 007
data_dir: ~/rc
verify_gpu: no
keep_bytes: 2GB
gpu_ids: UUID
xid: {31: Ignore}
devices:
  - {name: 01, kind: Simulated, max_runtime: 7d, on_release: ~/hook, labels: {cuda: 12.10, rack: 010}}
`)
	if err != nil {
		t.Fatal(err)
	}
	d := c.Devices[0]
	got := fmt.Sprintln(c.Host, c.DataDir, c.NoVerifyGPU, c.KeepBytes, c.GPUIDs, c.XIDs, c.Token, d.Name, d.Simulated, d.MaxRuntime, d.Hooks.OnRelease, d.Labels, c.Notices)
	want := fmt.Sprintln("007", home+"/rc", true, 2<<30, "uuid", "map[31:ignore]", token, "01", true, 7*24*time.Hour, home+"/hook", "map[cuda:12.10 rack:010]", "[]")
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestDoubtfulValuesStartWithANoticeAndItsLine(t *testing.T) {
	const device = "devices: [gpu0]\n"
	for text, want := range map[string]string{
		"devices: all":                            `:2: this is one device with the name "all"`,
		"devices: 4":                              `:2: this is one device with the name "4"`,
		"devices:\n- a\n- gpu[0-3]":               `:4: this is one device with the name "gpu[0-3]"`,
		"devices: [0, {name: all}]":               "",
		"devices:\n- name: a\n  max_runtime: -1h": `:4: max_runtime is -1h0m0s, so device "a" has no limit`,
		"devices:\n- name: a\n  timeout: -1s":     ":4: devices[0].timeout is -1s, so the default 1m0s applies",
		device + "kill_grace: -1s":                ":3: kill_grace is -1s, so the default 10s applies",
		device + "keep_jobs: 0":                   ":3: keep_jobs is 0, so the default 1000 applies",
		device + "keep_directories: 0s":           ":3: keep_directories is 0s, so unfetched results stay",
		device + "spool_bound: 100":               fmt.Sprintf(":3: spool_bound is 100 bytes, so the minimum %dK applies", spool.MinBound>>10),
		device + "probe_dir: $HOME/p":             ":3: probe_dir contains $HOME",
		device + "metrics: 9100":                  ":3: metrics is read as :9100",
	} {
		c, err := load(t, joined+text)
		if got := strings.Join(c.Notices, "\n"); err != nil || !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, %v; want %s", text, got, err, want)
		}
	}
}

func TestAnUpgradeKeepsTheDirectoryAndTheNameOfAHost(t *testing.T) {
	t.Chdir(t.TempDir())
	dir, _ := filepath.Abs("~/rc")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := state.WriteHostName(dir, "7"); err != nil {
		t.Fatal(err)
	}
	c, err := load(t, joined+"devices: [gpu0]\ndata_dir: ~/rc\nhost: 007\n")
	if err != nil || c.DataDir != dir || c.Host != "7" || len(c.Notices) != 2 {
		t.Errorf("got %s, %s, %q, %v", c.DataDir, c.Host, c.Notices, err)
	}
}
