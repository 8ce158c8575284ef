package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/testing/await"
	"rcd/jepsen/e2e"
	"rcd/wire"
)

// These faults keep a controller too busy to respond. Whether they succeed depends on the machine's
// speed, so each one reports Evidence.
var (
	FloodLeader  = Fault{"flood-leader", floodLeader}
	StarveLeader = Fault{"starve-leader", starveLeader}
	KillInReplay = Fault{"kill-in-replay", killInReplay}
)

const (
	// heldJobs is the size of the array that makes reads and replays expensive. The other clients
	// also read these jobs, in part through the slow link of a distant controller.
	heldJobs = 1000
	// heldOwner is the user who submits the array. This user submits no other jobs.
	heldOwner = "flo"

	// floodLoops is the number of polling loops, and floodPause their pause between two requests.
	floodLoops, floodPause = 200, 50 * time.Millisecond

	// A starved process alternates between running for starvedRun and being stopped for
	// starvedStop. It thus runs for a seventh of each cycle, and a cycle is about as long as the
	// period of a cgroup's CPU quota.
	starvedRun, starvedStop = 15 * time.Millisecond, 90 * time.Millisecond

	// replayWork is how long the array's priority keeps changing, and so roughly how long a replay
	// takes on any machine. replayWriters are enough to keep the leader busy between round trips.
	replayWork, replayWriters = 1500 * time.Millisecond, 24
	// replayPoll is the polling interval. It is much shorter than the replay, so that the leader is
	// killed before the replay ends.
	replayPoll = 10 * time.Millisecond
)

// floodPaths are the reads whose cost grows with the queue.
var floodPaths = []string{"/v1/state", "/v1/ps"}

// flood counts the outcomes of its requests. Requests that are open at its end have no outcome.
type flood struct{ served, overloaded, failed atomic.Int64 }

// floodLeader polls the leader in many loops. Unlike rc, the loops never back off or change the
// controller. They share a token that no other client uses.
func floodLeader(t *Target) Effect {
	array := t.holdArray()
	leader := t.Leader()
	term := t.raftStatus(leader).Term
	ctx, cancel := context.WithCancel(t.T.Context())
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: floodLoops}}
	var f flood
	var loops sync.WaitGroup
	for i := range floodLoops {
		loops.Go(func() {
			for clock.Sleep(ctx, floodPause) == nil {
				f.request(ctx, web, leader.URL+floodPaths[i%len(floodPaths)])
			}
		})
	}
	stop := func() {
		cancel()
		loops.Wait()
		web.CloseIdleConnections()
	}
	t.T.Cleanup(stop)
	return Effect{
		On:   leader.ID,
		Heal: func() { stop(); array.kill() },
		Evidence: func() (string, bool) {
			served, overloaded := f.served.Load(), f.overloaded.Load()
			return fmt.Sprintf("%d loops: %d reads served, %d overloaded, %d failed; %s",
				floodLoops, served, overloaded, f.failed.Load(), t.electionsSince(term)), served > 0 && served+overloaded >= floodLoops
		},
	}
}

// request sends one read and counts its outcome.
func (f *flood) request(ctx context.Context, web *http.Client, url string) {
	status, code, err := poll(ctx, web, url)
	switch {
	case err == nil && status == http.StatusOK:
		f.served.Add(1)
	case status == http.StatusServiceUnavailable && code == wire.CodeOverloaded:
		f.overloaded.Add(1)
	case ctx.Err() == nil:
		f.failed.Add(1)
	}
}

// poll reads a whole response, and returns its status and the code of a rejection.
func poll(ctx context.Context, web *http.Client, url string) (status int, code string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, "", err
	}
	request.Header.Set("Authorization", "Bearer "+e2e.ClientToken)
	response, err := web.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = response.Body.Close() }()
	var rejection wire.Error
	if response.StatusCode != http.StatusOK {
		_ = json.NewDecoder(response.Body).Decode(&rejection) // any other body has no code
	}
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, rejection.Code, err
}

// starveLeader suspends the leader again and again, as a CPU quota does. It requires no root, and
// continues if the controller loses its leadership.
func starveLeader(t *Target) Effect {
	leader := t.Leader()
	term := t.raftStatus(leader).Term
	ctx, cancel := context.WithCancel(t.T.Context())
	var stops int
	var stopped, total time.Duration
	var cycle sync.WaitGroup
	cycle.Go(func() {
		began := time.Now()
		for clock.Sleep(ctx, starvedRun) == nil && leader.Signal(syscall.SIGSTOP) == nil {
			since := time.Now()
			time.Sleep(starvedStop)
			stops++
			stopped += time.Since(since)
			_ = leader.Signal(syscall.SIGCONT) // fails only if the process has ended
		}
		total = time.Since(began)
	})
	stop := func() { cancel(); cycle.Wait() }
	t.T.Cleanup(stop)
	return Effect{
		On:   leader.ID,
		Heal: stop,
		Evidence: func() (string, bool) {
			return fmt.Sprintf("suspended %d times, for %.1f s of %.1f s; %s",
				stops, stopped.Seconds(), total.Seconds(), t.electionsSince(term)), stopped > total/2
		},
	}
}

// killInReplay restarts a follower with an expensive log, and kills the leader during the replay. The
// follower is down while the entries are written, so that no snapshot of its own can cover them.
func killInReplay(t *Target) Effect {
	began := time.Now()
	array := t.holdArray()
	follower := t.successor()
	follower.End(syscall.SIGKILL)
	changes := array.changePriority(replayWork)
	leader := t.Leader()
	last := t.raftStatus(leader).FSMIndex

	follower.Start(t.T)
	// The replay begins only once the follower knows that the entries are committed.
	await.Poll{Interval: replayPoll, Timeout: t.Timeout}.NoError(t.T, "the replay of "+follower.ID, func() error {
		s, err := t.tryRaftStatus(follower)
		if err == nil && s.Commit < last {
			err = fmt.Errorf("its commit index is %d, want %d", s.Commit, last)
		}
		return err
	})
	led := t.raftStatus(leader).State == "leader"
	leader.End(syscall.SIGKILL)
	prepared := time.Since(began)
	// This is read after the kill, so it is an upper bound for the index at the time of the kill.
	applied := t.raftStatus(follower).FSMIndex
	return Effect{
		On: leader.ID, Leader: led, Prepared: prepared,
		Heal: func() { leader.Start(t.T); array.kill() },
		Evidence: func() (string, bool) {
			return fmt.Sprintf("after %d changes of %d jobs, %s had applied entry %d of %d when %s was killed",
				changes, heldJobs, follower.ID, applied, last, leader.ID), led && applied < last
		},
	}
}

// successor returns a random follower that could become the leader, which excludes tie-breakers.
func (t *Target) successor() *e2e.Node {
	var list wire.RaftPeers
	t.Eventually("the peers of the leader", func() error { return t.read(t.Leader(), "/v1/raft/peers", &list) })
	eligible := slices.DeleteFunc(slices.Clone(t.Nodes), func(n *e2e.Node) bool {
		return slices.ContainsFunc(list.Peers, func(p wire.RaftPeer) bool { return p.ID == n.ID && (p.Leader || p.TieBreaker) })
	})
	return eligible[t.Rand.IntN(len(eligible))]
}

// raftStatus waits for the status of a running controller.
func (t *Target) raftStatus(n *e2e.Node) (s wire.RaftStatus) {
	t.Eventually("the status of "+n.ID, func() (err error) {
		s, err = t.tryRaftStatus(n)
		return err
	})
	return s
}

func (t *Target) tryRaftStatus(n *e2e.Node) (s wire.RaftStatus, err error) {
	err = t.read(n, "/v1/raft/status", &s)
	return s, err
}

// read decodes the response to one request into v.
func (t *Target) read(n *e2e.Node, path string, v any) error {
	status, text, err := t.Get(n, path)
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		return fmt.Errorf("status %d: %s", status, text)
	}
	return json.Unmarshal(text, v)
}

// electionsSince returns a text with the number of Raft terms that have begun after term.
func (t *Target) electionsSince(term uint64) string {
	return fmt.Sprintf("elections: %d", t.raftStatus(t.Leader()).Term-term)
}

// heldArray is a large array that stays queued, because it depends on a job that never finishes.
// Neither the array nor that job needs a GPU, so they do not delay other clients' jobs.
type heldArray struct {
	t          *Target
	api        *client.Client
	id, parent string
}

func (t *Target) holdArray() *heldArray {
	var urls []string
	for _, n := range t.Nodes {
		urls = append(urls, n.URL)
	}
	api, err := client.New(client.Options{Controllers: urls, Token: e2e.ClientToken, Submitter: heldOwner})
	if err != nil {
		t.T.Fatal(err)
	}
	t.T.Cleanup(api.Close)
	parent, err := api.Submit(t.T.Context(), client.SubmitOptions{NoGPU: true, Command: []string{"sleep", "3600"}})
	if err != nil {
		t.T.Fatalf("submit the job that holds the array: %v", err)
	}
	each := wire.Axis{Name: "n"}
	for n := range heldJobs {
		each.Values = append(each.Values, strconv.Itoa(n))
	}
	member := client.SubmitOptions{NoGPU: true, Command: []string{"echo", "{n}"}, After: []string{parent.ID}}
	array, err := api.SubmitArray(t.T.Context(), member, client.ArrayOptions{Each: []wire.Axis{each}})
	if err != nil {
		t.T.Fatalf("submit the held array: %v", err)
	}
	return &heldArray{t: t, api: api, id: array.ID, parent: parent.ID}
}

// changePriority changes the priority for some time, and returns how often. Each change is a small
// log entry that rewrites every member.
func (a *heldArray) changePriority(d time.Duration) int64 {
	var changes atomic.Int64
	var writers errgroup.Group
	end := time.Now().Add(d)
	for range replayWriters {
		writers.Go(func() (err error) {
			for err == nil && time.Now().Before(end) {
				priority := -int(changes.Add(1) % 10)
				_, err = a.api.ChangeArray(a.t.T.Context(), a.id, client.ChangeOptions{Priority: &priority})
			}
			return err
		})
	}
	if err := writers.Wait(); err != nil {
		a.t.T.Fatalf("change the priority of %s: %v", a.id, err)
	}
	return changes.Load()
}

// kill ends the array and its parent.
func (a *heldArray) kill() {
	defer a.api.Close()
	array, err := a.api.KillArray(a.t.T.Context(), a.id, heldOwner)
	if err != nil {
		a.t.T.Fatalf("kill the held array %s: %v", a.id, err)
	}
	if array.Cancelled != heldJobs {
		a.t.T.Fatalf("only %d of the %d jobs of %s were still held", array.Cancelled, heldJobs, a.id)
	}
	if err := a.api.Kill(a.t.T.Context(), a.parent, heldOwner); err != nil {
		a.t.T.Fatalf("kill the parent %s of the held array: %v", a.parent, err)
	}
}
