package api

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// newJournal returns a Journal (the on-disk history of Raft log entries) for the test controller n.
// It writes no files until runJournal is called.
func (n *node) newJournal() *Journal {
	return NewJournal(JournalConfig{
		Dir: filepath.Join(n.cluster.t.TempDir(), "journal"), LogID: n.id, RaftLog: n.RaftLog, Table: n.cluster.machine.View,
		Events: n.events, Decisions: &n.decisions, Logger: slog.New(slog.DiscardHandler),
	})
}

func (n *node) runJournal(freeBytes func() (int64, error)) {
	n.journal.config.Spare = freeBytes
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.journal.Run(ctx) })
	n.cluster.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

func emptyDisk() (int64, error) { return math.MaxInt64, nil }

func awaitJournal() {
	time.Sleep(2 * journalRetry)
	synctest.Wait()
}

// restartWith simulates a restart from a snapshot. The node forgets its events and which commands
// were accepted, and keeps only the given number of Raft log entries.
func (n *node) restartWith(entries int) {
	awaitJournal()
	c := n.cluster
	n.events.Restored(c.machine.View())
	n.decisions.Restored(c.index)
	retained := c.entries[len(c.entries)-entries:]
	n.log = LogPage{First: retained[0].Index, Last: c.index, Commit: c.index, Entries: retained}
}

func TestTheJournalGivesTheSameResponsesAfterARestart(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.runJournal(emptyDisk)
		n.submit(strings.Replace(submitLimited, "{", `{"env":{"KEY":"`+secret+`"},`, 1))
		n.submit(submitLimited)
		c.start(1)
		c.advance(time.Hour)
		c.request("k1", "bob", &command.JobKill{Job: 1, By: "bob"}) // rejected, because bob does not own j-1
		c.request("k2", "root", &command.JobKill{Job: 1, By: "root", Admin: true})
		c.finish(1, model.EndKilled, 143, "")
		c.request("f", "box", &command.DeviceFault{Device: "box:gpu1", Detail: "fan <stopped>"})
		c.request("d", "root", &command.HostDrain{Host: "box"})
		c.lead("c3")
		paths := []string{"why/j-1", "why/j-2", "why/j-1?n=1", "why/box:gpu0", "why/box:gpu1", "audit", "audit?who=root", "audit?index=7"}
		queries := []string{"n=3", "since=2&n=4", "index=5", "job=j-1", "device=box:gpu1", "host=box", "routine=false", "since=2026-03-01T12:30:00Z"}
		for _, kind := range logKinds() {
			queries = append(queries, "kind="+kind)
		}
		for _, query := range queries {
			paths = append(paths, "raft/log?"+query, "raft/log?newest=true&"+query)
		}
		want := map[string]string{}
		for _, path := range paths {
			_, want[path] = n.do("GET", "/v1/"+path, adminToken, "")
		}
		n.restartWith(1)
		for _, path := range paths {
			if resp, got := n.do("GET", "/v1/"+path, adminToken, ""); resp.StatusCode != 200 || got != want[path] {
				t.Errorf("%s:\ngot  %s\nwant %s", path, got, want[path])
			}
		}
		if _, log := n.do("GET", "/v1/raft/log?since=1", viewerToken, ""); strings.Contains(log, "10.0.0.7") {
			t.Errorf("a viewer gets an address from the audit list: %s", log)
		}
		stored, err := os.ReadFile(filepath.Join(n.journal.dir.Path, "000000000001-c2.log"))
		if err != nil || strings.Contains(string(stored), secret) {
			t.Errorf("want a file without the secret: %v\n%s", err, stored)
		}
	})
}

func TestTheJournalHasASubmitAsItWasBeforeTheTableChangedIt(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.runJournal(emptyDisk)
		n.submit(submitLimited)
		c.start(1)
		parent := []model.Dependency{{Job: 1}, {Job: 1}}
		for i, spec := range []model.JobSpec{
			{Pinned: "box:gpu1"},
			{Selector: "vram>=1G", MemoryBytes: 1 << 30}, // applying the command rewrites Selector
			{Of: 1}, // applying the command sets Hold
			{Pinned: "box:gpu1", After: parent},
			{Pinned: "box:gpu1", From: parent},
		} {
			spec.Kind, spec.Submitter, spec.Command = model.KindJob, "ann@box", []string{"true"}
			c.request(fmt.Sprint("s", i), "ann@box", &command.JobEnqueue{Jobs: []model.JobSpec{spec}})
		}
		c.lead("c3")
		_, log := n.do("GET", "/v1/raft/log", adminToken, "")
		_, audit := n.do("GET", "/v1/audit", adminToken, "")
		n.restartWith(1)
		for path, want := range map[string]string{"raft/log": log, "audit": audit} {
			if _, got := n.do("GET", "/v1/"+path, adminToken, ""); got != want || !strings.Contains(got, "vram") {
				t.Errorf("%s:\ngot  %s\nwant %s", path, got, want)
			}
		}
	})
}

func TestEachResponseNamesAGapInItsTime(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		var freeBytes atomic.Int64
		freeBytes.Store(math.MaxInt64)
		n.runJournal(func() (int64, error) { return freeBytes.Load(), nil })
		submit := func() time.Time {
			c.advance(time.Hour)
			n.submit(submitLimited)
			awaitJournal()
			return c.now
		}
		from := submit()
		freeBytes.Store(0)
		submit()
		second := submit()
		freeBytes.Store(math.MaxInt64)
		until := submit()
		late := submit().Format(time.RFC3339)
		check := func(want []wire.LogGap, paths ...string) {
			t.Helper()
			for _, path := range paths {
				_, raw := n.do("GET", "/v1/"+path, adminToken, "")
				if got := decode[struct{ Gaps []wire.LogGap }](t, raw).Gaps; !reflect.DeepEqual(got, want) {
					t.Errorf("%s: got the gaps %v, want %v", path, got, want)
				}
			}
		}
		all := []string{"raft/log", "raft/log?newest=true", "raft/log?job=j-1", "audit", "audit?who=bob", "why/j-1", "why/box:gpu1"}
		check(nil, all...) // no gaps yet: the Raft log and memory still have everything

		n.restartWith(3)
		check([]wire.LogGap{{First: 4, Last: 4, From: &from, Until: &second}, {First: 5, Last: 5, From: &second, Until: &second, OnlyEffects: true}}, all[:3]...)

		n.restartWith(1)
		check([]wire.LogGap{{First: 4, Last: 5, From: &from, Until: &until}}, append(all, "raft/log?since=3&n=1", "audit?since="+second.Format(time.RFC3339))...)
		check(nil, "raft/log?n=2", "raft/log?since=6", "raft/log?since="+late, "audit?since="+late, "why/j-4")
		if why, _ := n.reasons("j-1"); why.Complete || !why.From.Equal(until) {
			t.Errorf("%+v, want it complete only from %v", why, until)
		}
	})
}

func TestAFrozenJournalDelaysNothingAndCatchesUp(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		thawed := make(chan struct{})
		n.runJournal(func() (int64, error) {
			<-thawed
			return emptyDisk()
		})
		synctest.Wait()
		var got, want []string
		for i := range maxEntries + 1 {
			want = append(want, fmt.Sprint(i))
			c.request(want[i], "ann", &command.DeviceClear{Device: "box:gpu0"})
		}
		close(thawed)
		n.restartWith(1)
		for _, change := range n.allAudits("") {
			got = append(got, change.RequestID)
		}
		if lines := n.logLines("kind=device"); !slices.Equal(got, want) || len(lines) != len(want) {
			t.Errorf("got %d lines and the requests %q, want 0 to %d", len(lines), got, maxEntries)
		}
	})
}

func TestWhyExplainsADeletedJob(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n, without := c.nodes["c1"], c.nodes["c2"]
		n.runJournal(emptyDisk)
		n.submit(submitLimited)
		c.start(1)
		c.finish(1, model.EndExited, 3, "")
		c.must(&command.ConfigSet{Settings: []command.Setting{{Name: "max_finished"}}})
		c.must(&command.JobPrune{Limit: 10})
		n.restartWith(1)
		without.restartWith(1)
		if why, text := n.reasons("j-1"); c.jobCount() != 0 || !why.Complete || !strings.Contains(text, "exit code 3") {
			t.Errorf("%d jobs: %+v", c.jobCount(), why)
		}
		if refusal := without.ask("GET", "/v1/why/j-1", "", 404); !strings.Contains(refusal, "entries 1 to 7") {
			t.Errorf("the gap is not named: %s", refusal)
		}
	})
}
