package e2e

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rcd/wire"
)

// TestEachJobOfAnArrayRunsOnceThroughAKilledLeaderAndAgent: every tenth member fails the first time. The
// leader is killed while members start and end, and the agent while each device has a job.
func TestEachJobOfAnArrayRunsOnceThroughAKilledLeaderAndAgent(t *testing.T) {
	t.Parallel()
	const size, devices, heldFrom = 200, 4, 120
	c := Start(t, bin, Options{Controllers: 3, Devices: devices})
	dir := c.SharedDir()
	runs, gate, fixed := filepath.Join(dir, "runs"), filepath.Join(dir, "gate"), filepath.Join(dir, "fixed")
	touch(t, runs)
	started := func() []string {
		text, err := os.ReadFile(runs)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(text))
	}
	waitStarts := func(n int) {
		c.Eventually(fmt.Sprintf("%d starts", n), func() error {
			if got := len(started()); got < n {
				return fmt.Errorf("%d", got)
			}
			return nil
		})
	}
	leader := c.Leader()
	run := c.follower(t.Context(), t, "run", "--name", "search", "--each", "i=0-199", "-o", "csv", "--", "sh", "-c",
		fmt.Sprintf("echo {i} >>%s; [ {i} -lt %d ] || %s; echo result {i}; [ $(({i} %% 10)) != 7 ] || [ -e %s ]", runs, heldFrom, waitForFile(gate), fixed))
	waitStarts(30)
	leader.End(syscall.SIGKILL)
	waitStarts(heldFrom + devices)
	leader.Start(t)
	c.Agent.End(syscall.SIGKILL)
	touch(t, gate) // these jobs end without an agent
	c.Agent.Start(t)

	if code := run.exit(t); code != 1 {
		t.Fatalf("exit code %d, stderr %s", code, run.stderr)
	}
	rows, err := csv.NewReader(strings.NewReader(run.text(t))).ReadAll()
	if err != nil || len(rows) != size+1 {
		t.Fatalf("%d rows, %v", len(rows), err)
	}
	var all, failed []string
	for i, row := range rows[1:] {
		value, result := strconv.Itoa(i), "succeeded"
		all = append(all, value)
		if i%10 == 7 {
			failed, result = append(failed, value), "failed"
		}
		if row[2] != value || row[3] != result || row[len(row)-1] != "result "+value {
			t.Errorf("row %d: %q", i, row)
		}
	}
	wantStarts := func(want []string) {
		t.Helper()
		if got := started(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Fatalf("%d starts instead of %d: %q", len(got), len(want), got)
		}
	}
	wantStarts(all)

	// The second attempts wait at the gate, so that the dependent job is submitted before their end.
	touch(t, fixed)
	if err := os.Remove(gate); err != nil {
		t.Fatal(err)
	}
	again := strings.TrimSpace(c.MustRC("again", "a-1", "--failed", "--detach"))
	report := strings.TrimSpace(c.MustRC("run", "--after", again, "--detach", "--", "sh", "-c", "wc -l <"+runs))
	touch(t, gate)
	c.MustRC("wait", again, report)
	wantStarts(slices.Concat(all, failed))
	if saw := strings.TrimSpace(c.MustRC("logs", report)); saw != strconv.Itoa(size+len(failed)) {
		t.Errorf("the dependent job saw %s starts", saw)
	}
	var second wire.ArrayMembers
	if err := json.Unmarshal([]byte(c.MustRC("describe", again, "-o", "json")), &second); err != nil || second.Array.Succeeded != len(failed) || second.Members[1].Index != 17 {
		t.Errorf("%+v, %v", second, err)
	}
}
