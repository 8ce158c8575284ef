package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var volumeRuns = flag.Int("bench.volume", 0, "how often to run a job with 100,000 local data files, and without; 0 measures nothing")

const (
	dataFiles = 100_000
	// dataProject creates incompressible files of 1,000 bytes in 100 directories.
	dataProject = `
for d in $(seq 100 199); do
	mkdir -p data/class$d
	head -c 1000000 /dev/urandom | split -d -a 3 -b 1000 --additional-suffix .jpg - data/class$d/image
done
echo data >.gitignore; git init -q
`
	editSize = 1_000_000
	// listedSize is the number of bytes allowed per file in a file listing, for its name, size,
	// times and framing. A sync sends two listings: one to plan the changes, and one to apply them.
	listedSize = 80
)

// TestChangesInALargeVolume measures what the check for local changes adds to a run, and what the
// sync of one edit transfers.
func TestChangesInALargeVolume(t *testing.T) {
	if *volumeRuns == 0 {
		t.Skip("measures only with -bench.volume N")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: 1})
	if !c.Separate() {
		t.Skip("the host needs its own home: run the benchmark as root")
	}
	leader := c.Leader().Addr
	l := &loop{t: t, project: localTree(t, dataProject), env: append(c.Env(e2e.AdminToken), "RC="+bin.RC, "RC_CA_PIN="+c.Pin())}
	timed := func(script string) (time.Duration, string) {
		begun := time.Now()
		out := l.run(leader, "("+script+") 2>&1")
		return time.Since(begun), out
	}
	took, _ := timed("$RC init; $RC volume add data --ro")
	t.Logf("machine: %s\nrc volume add: %v", machine(t), took)

	var with, without figures
	for range *volumeRuns {
		took, out := timed("$RC run true")
		with = append(with, took)
		if strings.Contains(out, "warning") {
			t.Errorf("a warning without a change: %s", out)
		}
		l.run(leader, "mv data ../away") // a missing directory is not checked
		took, _ = timed("$RC run true")
		without = append(without, took)
		l.run(leader, "mv ../away data")
	}
	slices.Sort(with)
	slices.Sort(without)
	t.Logf("with the check: %s\nwithout: %s", with.percentiles(), without.percentiles())
	t.Log(report.Goal("the added time in ms", report.MS(with[len(with)/2]-without[len(with)/2]), 1000))

	const edited = "data/class199/image999.jpg" // the last one to be checked
	_, out := timed(fmt.Sprintf("head -c %d /dev/urandom >%s; ! $RC run true", editSize, edited))
	if !strings.Contains(out, edited) {
		t.Errorf("the refusal does not name the edit: %s", out)
	}
	var result struct {
		Synced []struct {
			SentBytes int `json:"sent_bytes"`
		}
	}
	took, traffic := overSlowLink(t, shape{rate: 1_000_000_000 / 8}, []string{leader}, func(address string) {
		err = json.Unmarshal([]byte(l.run(address, "$RC volume sync -o json")), &result)
	})
	if err != nil || len(result.Synced) != 1 {
		t.Fatalf("got %+v and %v", result, err)
	}
	t.Logf("syncing one edit: %v, %d bytes of contents, %d bytes in all", took, result.Synced[0].SentBytes, traffic)
	if most := editSize + 2*dataFiles*listedSize; result.Synced[0].SentBytes != editSize || traffic < editSize || traffic > most {
		t.Errorf("want %d bytes of contents, and at most %d in all", editSize, most)
	}
	if there, here := l.run(leader, "$RC run cksum "+edited), l.run(leader, "cksum "+edited); there != here {
		t.Errorf("the job reads %q, want %q", there, here)
	}
}
