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

func TestIncidentsAreExplainedAfterARollingRestart(t *testing.T) {
	t.Parallel()
	explainsIncidents(t, 10)
}

func TestIncidentsAreExplained50000EntriesLater(t *testing.T) {
	explainsIncidents(t, 50_000)
}

func explainsIncidents(t *testing.T, entries int) {
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	job := c.submit("run", "--detach", "--as", "ann", "--device", "box:gpu0", "--", "sleep", "1000")
	c.state(job, "running")
	c.MustRC("kill", "--as", "olga", job)
	c.state(job, "killed")
	if status, body, err := c.Do(c.Leader(), "POST", "/v1/devices/box:gpu1/fault", "fault", []byte(`{"reason":"fell off the bus"}`)); err != nil || status >= 300 {
		t.Fatalf("fault: %d %s %v", status, body, err)
	}
	c.MustRC("clear", "box:gpu1")
	killed := c.Leader()
	killed.End(syscall.SIGKILL)
	c.UntilRC("ps")
	leader := c.Leader()
	killed.Start(t)
	c.ready(killed)
	var failover wire.RaftLog
	if err := c.read(leader, "/v1/raft/log?kind=epoch&newest=true&n=1", &failover); err != nil || len(failover.Entries) != 1 {
		t.Fatalf("%+v, %v", failover, err)
	}
	epoch := failover.Entries[0]

	c.appendEntries(leader, entries)
	for _, n := range c.Nodes {
		c.Eventually("the failover in the journal of "+n.ID, func() error { return n.hasInJournal(epoch.Index) })
		c.restartFromSnapshot(t, n)
	}
	for _, n := range c.Nodes {
		c.wantWords([]string{"why", job, "--node", n.ID}, "was assigned to box:gpu0", "is being stopped: killed by olga (administrator)")
		c.wantWords([]string{"audit", "--who", "olga", "--node", n.ID}, "kill "+job+" accepted")
		c.wantWords([]string{"why", "box:gpu1", "--node", n.ID}, "out of service: fell off the bus", "cleared by")
		c.wantWords([]string{"raft", "log", "--kind", "epoch", "-o", "json", "--node", n.ID}, append(epoch.Effects, epoch.Text, epoch.Time)...)
	}

	// Without its files, a controller names what it lacks.
	killed.End(syscall.SIGTERM)
	if err := os.RemoveAll(killed.journalDir()); err != nil {
		t.Fatal(err)
	}
	killed.Start(t)
	c.ready(killed)
	c.wantWords([]string{"why", "box:gpu1", "--node", killed.ID}, killed.ID+" lacks entries 1 to")
	c.wantWords([]string{"raft", "log", "--job", job, "--node", killed.ID}, killed.ID+" lacks the effects of entries")
	if entries > 4096 { // the Raft log keeps that many
		c.wantWords([]string{"audit", "--who", "olga", "--node", killed.ID}, killed.ID+" lacks entries 1 to")
	}
}

// appendEntries submits and cancels jobs behind a busy device, one entry at a time.
func (c *Cluster) appendEntries(n *Node, entries int) {
	c.occupy("box:gpu0")
	post := func(path, key, body string) (response []byte) {
		c.Eventually(path, func() error {
			status, text, err := c.Do(n, "POST", path, key, []byte(body))
			if err == nil && status >= 300 {
				err = fmt.Errorf("%d %s", status, text)
			}
			response = text
			return err
		})
		return response
	}
	for i := range entries / 2 {
		var job wire.Job
		response := post("/v1/jobs", fmt.Sprint("submit-", i), `{"submitter":"bob","device_id":"box:gpu0","command":["true"]}`)
		if err := json.Unmarshal(response, &job); err != nil {
			c.t.Fatal(err)
		}
		post("/v1/jobs/"+job.ID+"/kill", fmt.Sprint("kill-", i), `{"submitter":"bob"}`)
	}
}

func (c *Cluster) restartFromSnapshot(t *testing.T, n *Node) {
	c.UntilRC("raft", "snapshot", "now", "--node", n.ID)
	n.End(syscall.SIGTERM)
	n.Start(t)
	c.ready(n)
}

func (n *Node) journalDir() string { return filepath.Join(n.DataDir, "journal") }

func (n *Node) hasInJournal(index uint64) error {
	files, _ := filepath.Glob(filepath.Join(n.journalDir(), "*.log"))
	for _, file := range files {
		data, _ := os.ReadFile(file)
		for line := range strings.Lines(string(data)) {
			if _, rest, _ := strings.Cut(line, " "); strings.HasPrefix(rest, fmt.Sprint(index, " ")) {
				return nil
			}
		}
	}
	return fmt.Errorf("entry %d is not in %v", index, files)
}
