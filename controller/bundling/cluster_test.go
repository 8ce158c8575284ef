package bundling

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/copies"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/jepsen/alarmtext"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// unit is the size of each object in these tests.
const unit = 64 << 10

// tree is a test bundle, described by a string in which each letter stands for one object.
type tree struct {
	user, owner string
	id          bundle.Sum
	manifest    []byte
	objects     map[bundle.Sum][]byte
}

func contents(letter rune) []byte { return bytes.Repeat([]byte{byte(letter)}, unit) }

func sumOf(letter rune) bundle.Sum { return bundle.SumOf(contents(letter)) }

func treeOf(user, letters string) tree { return treeWith(bundle.Manifest{}, user, letters) }

func treeWith(m bundle.Manifest, user, letters string) tree {
	b := tree{user: user, owner: model.OwnerKey(user, user), objects: map[bundle.Sum][]byte{}}
	for _, letter := range letters {
		b.objects[sumOf(letter)], m.Data = contents(letter), append(m.Data, bundle.Ref{Sum: sumOf(letter), Size: unit})
	}
	b.manifest = m.Encode()
	b.id = bundle.SumOf(b.manifest)
	return b
}

// table is an immutable fake of the replicated cluster state. It implements Table.
type table struct {
	jobs     []model.Job
	settings model.Settings
	retained []fsm.KeptBundle
}

func (t table) NeededBundles() (list []fsm.NeededBundle) {
	for i := range t.jobs {
		j := &t.jobs[i]
		if j.State.Terminal() {
			continue
		}
		list = append(list, fsm.NeededBundle{Owner: j.OwnerKey(), ID: j.Bundle.ID, Job: j})
		if j.Work != nil {
			list = append(list, fsm.NeededBundle{Owner: j.OwnerKey(), ID: j.Work.Stored.Bundle.ID, Job: j, Results: true})
			if rest := j.Work.SavedRest(); rest != nil {
				list = append(list, fsm.NeededBundle{Owner: j.OwnerKey(), ID: rest.Bundle.ID, Job: j, Results: true, Spare: true})
			}
		}
	}
	return list
}

func (t table) Job(number uint64) *model.Job {
	if number > t.LastJob() {
		return nil
	}
	return &t.jobs[number-1]
}

func (t table) LastJob() uint64          { return uint64(len(t.jobs)) }
func (t table) Settings() model.Settings { return t.settings }

// cluster is a set of Keepers with real directories. The test stands in for Raft and the API.
type cluster struct {
	t *testing.T

	mu      sync.Mutex // guards the fields below, and the conditions and alarms of the nodes
	nodes   map[string]*node
	table   table
	leading string
}

// condition describes a controller's simulated faults and its role.
type condition struct {
	down     bool // refuses connections
	frozen   bool // never responds
	behind   bool // has an empty cluster state, and cannot reach a leader
	full     bool // has no free space
	old      bool // runs an old version that cannot copy objects from a peer on request
	nonVoter bool
	tie      bool          // votes, but is the last choice for storing files
	delay    time.Duration // added to each response
}

type node struct {
	*Keeper
	condition
	cluster *cluster
	id, dir string
	alarms  map[string]string
	ctx     context.Context
	cancel  context.CancelFunc
	wait    sync.WaitGroup
	sent    atomic.Int64 // number of objects sent to other controllers
}

// inCluster runs a test with three voters: c1 (the leader), c2 and c3.
func inCluster(t *testing.T, test func(t *testing.T, c *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, nodes: map[string]*node{}, leading: "c1"}
		for _, id := range []string{"c1", "c2", "c3"} {
			c.start(id, t.TempDir(), condition{})
		}
		defer func() {
			for _, id := range c.ids() {
				c.stop(id)
			}
		}()
		test(t, c)
	})
}

func (c *cluster) start(id, dir string, state condition) {
	n := &node{cluster: c, id: id, dir: dir, condition: state, alarms: map[string]string{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.Keeper = New(n, Config{
		NodeID: id, DataDir: dir, Limit: copies.Limit{Percent: 20}, Logger: slog.New(slog.DiscardHandler),
		Disk: func(string) (size, free int64, err error) {
			if n.state().full {
				return 1 << 30, 100 << 20, nil
			}
			return 1 << 30, 1 << 30, nil
		},
	})
	c.change(func() { c.nodes[id] = n })
	n.Spawn(n.Run)
}

func (c *cluster) stop(id string) {
	n := c.node(id)
	c.change(func() {
		n.down = true
		n.cancel()
	})
	n.wait.Wait()
}

// wipe replaces a controller by one with an empty data directory.
func (c *cluster) wipe(id string, state condition) {
	c.stop(id)
	c.start(id, c.t.TempDir(), state)
}

func (c *cluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) node(id string) (n *node) {
	c.change(func() { n = c.nodes[id] })
	return n
}

func (c *cluster) ids() (ids []string) {
	c.change(func() { ids = slices.Sorted(maps.Keys(c.nodes)) })
	return ids
}

func (c *cluster) leader() (n *node) {
	c.change(func() { n = c.nodes[c.leading] })
	return n
}

func (c *cluster) set(id string, state condition) { c.change(func() { c.nodes[id].condition = state }) }

func (c *cluster) limit(units int64) {
	for _, id := range c.ids() {
		c.node(id).SetLimit(copies.Limit{Bytes: units * unit})
	}
}

func (c *cluster) alarm(id, code string) (message string) {
	c.change(func() { message = c.nodes[id].alarms[code] })
	return message
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) wantError(err, want error) {
	c.t.Helper()
	if !errors.Is(err, want) {
		c.t.Fatalf("got %v, want %v", err, want)
	}
}

// send uploads b's manifest and missing objects to the leader, without waiting for replication.
func (c *cluster) send(b tree) error {
	missing, err := c.leader().BeginBundle(c.t.Context(), b.owner, b.manifest)
	for _, sum := range missing {
		if err == nil {
			err = c.leader().PutBundleObject(c.t.Context(), b.owner, b.id, sum, b.objects[sum])
		}
	}
	return err
}

// upload sends a bundle and waits until a quorum has stored it.
func (c *cluster) upload(b tree) error {
	err := c.send(b)
	for i := 0; err == nil && i < 10; i++ {
		progress, err := c.leader().StoreBundle(c.t.Context(), b.owner, b.id)
		if err != nil || progress.Stored {
			return err
		}
	}
	return errors.Join(err, errors.New("not stored"))
}

func (c *cluster) confirm(b tree) error {
	_, err := c.leader().ConfirmBundle(c.t.Context(), b.owner, b.id)
	return err
}

// submit uploads a bundle and creates a job with it.
func (c *cluster) submit(b tree) (job uint64) {
	c.t.Helper()
	c.must(c.upload(b))
	return c.enqueue(b)
}

// enqueue creates a queued job that uses b, which a quorum must already store.
func (c *cluster) enqueue(b tree) (job uint64) {
	c.t.Helper()
	c.must(c.confirm(b))
	c.change(func() {
		var j model.Job
		j.Number, j.State, j.Identity, j.Submitter, j.Bundle = c.table.LastJob()+1, model.JobQueued, b.user, b.user, &model.Bundle{ID: b.id.String()}
		c.table.jobs, job = append(slices.Clone(c.table.jobs), j), j.Number
	})
	c.apply(command.EventJobQueued, job)
	return job
}

func (c *cluster) end(job uint64) {
	c.change(func() {
		c.table.jobs = slices.Clone(c.table.jobs)
		c.table.jobs[job-1].State = model.JobSucceeded
	})
	c.apply(command.EventJobEnded, job)
}

func (c *cluster) apply(kind command.EventKind, job uint64) {
	synctest.Wait()
	for _, id := range c.ids() {
		c.node(id).Applied([]command.Event{{Kind: kind, Job: job}})
	}
}

func (c *cluster) path(id string, b tree, name string) string {
	return filepath.Join(c.node(id).dir, "bundles", b.owner, name)
}

// on checks that exactly the controllers in want have all of a bundle's files on disk.
func (c *cluster) on(b tree, want ...string) {
	c.t.Helper()
	synctest.Wait()
	files := map[string][]byte{b.id.String() + ".bundle": b.manifest}
	for sum, data := range b.objects {
		files[sum.String()] = data
	}
	got := slices.DeleteFunc(c.ids(), func(id string) bool {
		for name, data := range files {
			if stored, _ := os.ReadFile(c.path(id, b, name)); !bytes.Equal(stored, data) {
				return true
			}
		}
		return false
	})
	if !slices.Equal(got, want) {
		c.t.Fatalf("the bundle is on %v, want %v", got, want)
	}
}

func (n *node) state() (state condition) {
	n.cluster.change(func() { state = n.condition })
	return state
}

func (n *node) Table() Table {
	var t table
	if !n.state().behind {
		n.cluster.change(func() { t = n.cluster.table })
	}
	return t
}

func (n *node) CurrentTable(context.Context) (Table, error) {
	if n.state().behind {
		return nil, raftnode.ErrNotLeader
	}
	return n.Table(), nil
}

func (n *node) Now() time.Time    { return time.Now() }
func (n *node) IsLeader() bool    { return n.cluster.leader() == n }
func (n *node) Members() []string { return n.cluster.ids() }

func (n *node) Voters() []string {
	return slices.DeleteFunc(n.Members(), func(id string) bool { return n.cluster.node(id).state().nonVoter })
}

func (n *node) IsTieBreaker(id string) bool { return n.cluster.node(id).state().tie }

func (n *node) Spawn(f func(context.Context)) (started bool) {
	n.cluster.change(func() {
		if started = n.ctx.Err() == nil; started {
			n.wait.Go(func() { f(n.ctx) })
		}
	})
	return started
}

func (n *node) RaiseAlarm(code string, _ time.Time, title, rest string) {
	alarmtext.CheckAlarms(n.cluster.t, wire.Alarm{Code: code, Headline: title, Message: title + rest})
	n.cluster.change(func() { n.alarms[code] = title + rest })
}

func (n *node) ClearAlarm(code string) { n.cluster.change(func() { delete(n.alarms, code) }) }

func (n *node) Peer(id string) http.RoundTripper { return link{n, n.cluster.node(id)} }

type link struct{ from, to *node }

func (l link) RoundTrip(r *http.Request) (*http.Response, error) {
	from, to := l.from.state(), l.to.state()
	if from.down || to.down {
		return nil, errors.New("connection refused")
	}
	if from.frozen || to.frozen {
		to.delay = time.Hour
	}
	select {
	case <-time.After(to.delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	r.Header.Del("Connection") // disables progress signals, which the recorder would take for the response
	w := httptest.NewRecorder()
	switch path.Base(r.URL.Path) {
	case "put":
		l.from.sent.Add(1)
	case "get":
		l.to.sent.Add(1)
	case "copy":
		if to.old {
			r.URL.Path = "/unknown"
		}
	}
	l.to.Handler(http.NotFoundHandler()).ServeHTTP(w, r)
	return w.Result(), nil
}
