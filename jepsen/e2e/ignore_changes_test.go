package e2e

import (
	"fmt"
	"testing"
)

func TestEveryInterfaceRefusesAndIgnoresTheSameChanges(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, Slots: 1})
	if !c.Separate() {
		t.Skip("the hosts need their own homes: run the tests as root")
	}
	u := c.inProject("ann")
	u.must("rc volume add data --on box; rc volume add out --outputs; rc run sh -c 'echo trained >out/model.pt'")
	edits := ""
	edit := func() {
		edits += "x"
		u.must(fmt.Sprintf("echo %s | tee out/model.pt >data/mine.csv", edits))
	}
	const both = `(?s)(data/mine.csv.*out/model.pt|out/model.pt.*data/mine.csv).*add --ignore-changes`

	for _, way := range []struct {
		command string // with a place for the flag
		refused int
	}{
		{"rc run %s true", 2},
		{"rc again last %s", 2},
		{"rc sbatch --wait --sync . %s --wrap true", 1},
	} {
		edit()
		u.says(way.refused, fmt.Sprintf(way.command, ""), both)
		u.says(0, fmt.Sprintf(way.command, "--ignore-changes"), "ignoring this change")
		u.wantsNoWarning("rc run true")
	}

	edit()
	a := startAgentWith(t, u.env)
	const run = `{"command":"true","sync":%q,"max_runtime":"1h","ignore_changes":%t}`
	a.refuses("out/model.pt", "run", run, u.home, false)
	job := a.must("ignoring this change", "run", run, u.home, true).Job
	edit()
	a.refuses(`"ignore_changes":true`, "again", `{"job":%q}`, job)
	a.must("ignoring this change", "again", `{"job":%q,"ignore_changes":true}`, job)
	u.wantsNoWarning("rc run true")

	// The refusal comes before the wait for a hold.
	edit()
	u.must("rc hold box:gpu0 --detach --ttl 1h --reason first")
	queued := u.must("rc hold box:gpu0 --detach --ttl 1h --reason second")
	u.says(2, "rc run --in "+queued+" true", both)
}
