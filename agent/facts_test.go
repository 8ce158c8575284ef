package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/testing/await"
	"rcd/model"
)

func TestRegistrationKeepsStoredLabelsWhileNoneAreKnown(t *testing.T) {
	c := newControl(t)
	a := newTestAgent(t, testConfig(dataDir(t), c))
	if d := a.Hello().Devices[0]; !d.KeepDetected || d.Detected != nil {
		t.Errorf("before any fact is known: %+v", d)
	}
	a.observe() // waits 1 s at most
	await.True(t, "facts", func() bool { return a.facts.Detected("gpu1") != nil })
	d := a.Hello().Devices[1]
	var keys []string
	for _, l := range d.Detected {
		if !strings.HasPrefix(l.Key, "python3.") { // these depend on the machine
			keys = append(keys, l.Key)
		}
	}
	if want := []string{"arch", "cpus", "disk_free_bytes", "host", "kernel", "mem_free", "mem_total", "mem_total_bytes", "os", "rcd_account", "shares"}; d.KeepDetected || !slices.Equal(keys, want) {
		t.Errorf("then: %+v", d)
	}
	if f := a.Facts(); len(f.Labels) != 2 || len(f.Sheets) != 0 {
		t.Errorf("facts %+v", f)
	}
}

func TestFactsOfThisMachineReachTheLeader(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.SheetDir = t.TempDir()
	if err := os.WriteFile(filepath.Join(config.SheetDir, "host.md"), []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	startAgent(t, config)
	await.True(t, "labels and sheet", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		labels, sheet := false, false
		for _, f := range c.facts {
			labels = labels || len(f.Labels) == 2 && len(f.Labels[0].Labels) >= 6
			sheet = sheet || slices.Contains(f.Sheets, model.SheetText{Body: "hello"})
		}
		return labels && sheet
	})
}
