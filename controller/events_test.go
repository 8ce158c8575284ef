package controller_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/client"
	"rcd/controller"
	"rcd/controller/api"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// eventReader reads events from any running controller, as a script would. When a stream ends, it
// continues from the last ID on the next controller.
type eventReader struct {
	c      *cluster
	lastID string
	asked  int
	// events contains the events read so far by ID; resets counts the reported gaps.
	events map[string]string
	order  []string
	resets int
	kinds  string // the query
}

// read reads until enough returns true.
func (r *eventReader) read(ctx context.Context, enough func(wire.Event) bool) error {
	for ctx.Err() == nil {
		node := r.c.nodes[r.asked%len(r.c.nodes)]
		r.asked++
		req, err := http.NewRequestWithContext(ctx, "GET", "http://"+node.HTTP+"/v1/events"+r.kinds, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+rig.AdminToken)
		if r.lastID != "" {
			req.Header.Set("Last-Event-ID", r.lastID)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			continue // not running
		}
		if resp.StatusCode == http.StatusOK {
			done, err := r.take(bufio.NewScanner(resp.Body), enough)
			if done || err != nil {
				resp.Body.Close()
				return err
			}
		}
		resp.Body.Close()
	}
	return ctx.Err()
}

func (r *eventReader) take(lines *bufio.Scanner, enough func(wire.Event) bool) (bool, error) {
	id := ""
	for lines.Scan() {
		field, value, _ := strings.Cut(lines.Text(), ": ")
		switch field {
		case "id":
			id = value
		case "data":
			var event wire.Event
			if err := json.Unmarshal([]byte(value), &event); err != nil {
				return false, err
			}
			if event.Kind == wire.EventResets {
				r.resets++
			}
			if _, twice := r.events[event.ID]; twice {
				return false, fmt.Errorf("event %s was sent twice", event.ID)
			}
			r.events[event.ID] = value
			r.order = append(r.order, event.ID)
			if enough(event) {
				return true, nil
			}
		case "":
			r.lastID = id
		}
	}
	return false, nil // aborted: the last complete message counts
}

// TestEventsHaveNoGapAcrossDeadLeaders reads the events of twenty jobs from different controllers
// while each leader is stopped in turn, and compares them with the complete list of every
// controller.
func TestEventsHaveNoGapAcrossDeadLeaders(t *testing.T) {
	c := start(t)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	r := &eventReader{c: c, events: map[string]string{}}
	ended := make(chan error, 1)
	const jobs = 20
	go func() {
		ended <- r.read(ctx, func(e wire.Event) bool {
			return e.Event == "job.ended" && strings.Contains(string(e.Payload), `"`+model.JobID(jobs)+`"`)
		})
	}()
	for i := range jobs {
		job := c.submit("box:gpu0")
		c.waitRunning(job)
		if leader := rig.Leader(c.nodes); i%5 == 2 && leader != nil {
			if err := leader.Stop(); err != nil {
				t.Fatal(err)
			}
			c.host.Exit(job, 0)
			polling.NoError(c.t, "the end of the job", func() error {
				row, err := c.rc.Job(ctx, model.JobID(job))
				if err == nil && row.State != "succeeded" {
					err = fmt.Errorf("it is %s", row.State)
				}
				return err
			})
			if err := leader.Start(); err != nil {
				t.Fatal(err)
			}
		} else {
			c.host.Exit(job, 0)
		}
	}
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if r.resets != 0 {
		t.Errorf("%d resets, but every controller has the complete log", r.resets)
	}
	last := r.order[len(r.order)-1]
	for i := range c.nodes {
		again := &eventReader{c: c, events: map[string]string{}, lastID: "1-1", asked: i}
		if err := again.read(ctx, func(e wire.Event) bool { return e.ID == last || e.Kind == wire.EventResets }); err != nil {
			t.Fatal(err)
		}
		// On an overloaded machine, slow applies trigger a snapshot. A controller that restarts from
		// it lacks the early events, and must report that.
		if again.resets > 0 {
			if snapshots, _ := filepath.Glob(filepath.Join(c.nodes[i].Dir(), "raft/snapshots/*")); snapshots == nil {
				t.Errorf("controller %d reports a gap, but has the complete log", i)
			}
			continue
		}
		from := slices.Index(again.order, r.order[0])
		if from < 0 || !slices.Equal(again.order[from:], r.order) {
			t.Errorf("controller %d returns\n%q\nthe reader got\n%q", i, again.order, r.order)
		}
		for id, text := range r.events {
			if again.events[id] != text {
				t.Errorf("event %s is\n%s\non node %d, and was\n%s", id, again.events[id], i, text)
			}
		}
	}
}

// TestAControllerRestoredFromASnapshotReportsWhatIsMissing: a snapshot contains neither events nor the
// decisions about changes.
func TestAControllerRestoredFromASnapshotReportsWhatIsMissing(t *testing.T) {
	var table raftnode.StateMachine
	nodes := rig.Start(t, rig.Config{
		Controllers: 1,
		Change: func(_ string, _ *controller.Config, deps *controller.Deps) {
			deps.Replica = func(inner raftnode.StateMachine) raftnode.StateMachine {
				table = inner
				return inner
			}
			// Otherwise the journal would have the decision, from its next write on.
			deps.Disk = func(string) (size, free int64, err error) { return 100 << 30, 0, nil }
		},
	})
	c := &cluster{t: t, nodes: nodes}
	first := func() (got wire.Event) {
		r := &eventReader{c: c, events: map[string]string{}, lastID: "1-1", kinds: "?kinds=cluster"}
		if err := r.read(t.Context(), func(e wire.Event) bool { got = e; return true }); err != nil {
			t.Fatal(err)
		}
		return got
	}
	if e := first(); e.Kind != wire.EventCluster || e.Event != "cluster.epoch" {
		t.Errorf("before: %+v", e)
	}
	rc, err := client.New(client.Options{Controllers: []string{"http://" + nodes[0].HTTP}, Token: rig.AdminToken})
	if err != nil {
		t.Fatal(err)
	}
	defer rc.Close()
	if err := rc.Clear(t.Context(), "box:gpu0"); err == nil {
		t.Error("an unknown device was cleared")
	}
	decided := func(want string) {
		t.Helper()
		if audit, err := rc.Audit(t.Context(), "", client.AuditOptions{}); err != nil || len(audit.Changes) != 1 || audit.Changes[0].Decision != want {
			t.Errorf("%+v, %v, want %s", audit, err, want)
		}
	}
	decided("device_not_cleared")
	polling.NoError(c.t, "an idle log", func() error { // otherwise the machine is restored by its own goroutine
		view, _, err := nodes[0].Controller.Read(t.Context(), api.ReadOptions{})
		if err == nil && len(view.Members()) == 0 {
			err = errors.New("the controller has not reported its version")
		}
		return err
	})
	snapshot, err := table.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	var raw bytes.Buffer
	if _, err := snapshot.WriteTo(&raw); err != nil {
		t.Fatal(err)
	}
	if err := table.Restore(&raw); err != nil {
		t.Fatal(err)
	}
	if e := first(); e.Kind != wire.EventResets {
		t.Errorf("after the snapshot: %+v", e)
	}
	decided(wire.DecisionUnknown)
}
