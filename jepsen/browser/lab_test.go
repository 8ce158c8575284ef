package browser

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/controller/api"
	"rcd/controller/api/audit"
	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/web"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/relay"
	"rcd/wire"
)

// lab is a cluster with a history of many hours, for pictures and measurements of the pages. Its lease table,
// API and dashboard are those of a controller. Only Raft, the hosts and the time are simulated.
type lab struct {
	api.Backend // panics for what the pages do not use

	machine   *fsm.Machine
	events    *eventlog.Log
	decisions audit.Decisions
	random    *rand.Rand
	memory    map[string]uint64 // of each GPU of a host, in bytes
	hosts     []string
	down      string               // an unreachable controller, or ""
	alarms    []wire.Alarm         // the alarms that the leader reports
	ends      map[uint64]time.Time // of running jobs, without those that run until the present
	runtime   func(*model.Job) time.Duration
	fails     func(*model.Job) bool

	requests, open atomic.Int64 // of pages and their sockets: all so far, and those in progress

	mu      sync.Mutex // guards the next fields
	now     time.Time
	index   uint64
	entries []inspect.Entry // the last ones
}

const (
	labTerm  = 3
	labLevel = 3
	labStep  = 2 * time.Minute
	labToken = "lab-token"
	keptLog  = 2000
)

// labHost is a host with its GPUs.
type labHost struct {
	name      string
	gpus      int
	model     string
	mebibytes uint64 // of each GPU
}

var people = []string{"ann", "bob", "ci", "nlp-research", "speech", "vision"}

var programs = [][]string{
	{"python", "train.py", "--config", "configs/large.yaml", "--seed", "7"},
	{"torchrun", "--nproc-per-node=4", "pretrain.py", "--data", "/data/corpus"},
	{"python", "evaluate.py", "--checkpoint", "runs/0418/last.pt"},
	{"./sweep.sh", "lr=3e-4", "batch=64"},
	{"python", "-m", "segment.train", "--epochs", "40"},
}

// emptyLab returns hosts that have registered some time ago. Nothing has happened since.
func emptyLab(t testing.TB, hosts []labHost, past time.Duration) *lab {
	t.Helper()
	l := &lab{machine: fsm.New(fsm.Options{}), events: api.NewEventLog(), random: rand.New(rand.NewPCG(2, 0)), ends: map[uint64]time.Time{}, memory: map[string]uint64{}}
	l.now = time.Now().Add(-past)
	l.must(t, &command.EpochBegin{Node: "c1", WallMS: l.now.UnixMilli()})
	for _, id := range []string{"c1", "c2", "c3"} {
		l.must(t, &command.MemberPut{ID: id, Incarnation: "of-" + id, Supports: labLevel, Build: "v1.4.0"})
	}
	for _, h := range hosts {
		l.hosts, l.memory[h.name] = append(l.hosts, h.name), h.mebibytes<<20
		r := &command.AgentRegister{Host: h.name, MachineID: "m-" + h.name, BootID: "b", Instance: "i-" + h.name, Proof: model.Proof{SurvivorsChecked: true}, Protocol: wire.AgentProtocol}
		for i := range h.gpus {
			r.Devices = append(r.Devices, model.DeviceSpec{Name: fmt.Sprintf("gpu%d", i), Detected: h.labels()})
		}
		l.must(t, r)
	}
	return l
}

// enableFeatures permits names and arrays.
func (l *lab) enableFeatures(t testing.TB) {
	for level := uint32(2); level <= labLevel; level++ {
		l.must(t, &command.FeatureRaise{Level: level})
	}
}

func (h labHost) labels() []model.KV {
	return []model.KV{{Key: "cuda", Value: "13.0"}, {Key: "model", Value: h.model}, {Key: "vendor", Value: "nvidia"}, {Key: "vram", Value: fmt.Sprintf("%dM", h.mebibytes)}}
}

// step lets labStep pass: jobs end, more can be submitted, and those that have a device start.
func (l *lab) step(t testing.TB, submit func()) {
	l.mu.Lock()
	l.now = l.now.Add(labStep)
	l.mu.Unlock()
	l.finishDue(t)
	submit()
	l.startPlaced(t)
}

// newLab simulates hosts from a time until now, with a number of random jobs whose runtimes have a median.
func newLab(t testing.TB, hosts []labHost, past time.Duration, jobs int, median time.Duration) *lab {
	t.Helper()
	l := emptyLab(t, hosts, past)
	l.runtime = func(*model.Job) time.Duration {
		return time.Duration(min(math.Exp(l.random.NormFloat64()*0.8), 3.9) * float64(median))
	}
	l.fails = func(*model.Job) bool { return l.random.IntN(12) == 0 }
	steps := int(past / labStep)
	for step := range steps {
		l.step(t, func() {
			var enqueue command.JobEnqueue
			for range (step+1)*jobs/steps - step*jobs/steps {
				enqueue.Jobs = append(enqueue.Jobs, l.newJob(median))
			}
			if len(enqueue.Jobs) > 0 {
				l.must(t, &enqueue)
			}
		})
	}
	return l
}

func (l *lab) newJob(median time.Duration) model.JobSpec {
	who := l.random.IntN(len(people))
	job := model.JobSpec{Submitter: people[who], Selector: "vram", Command: programs[l.random.IntN(len(programs))], Env: map[string]string{"WANDB_MODE": "offline"},
		Cwd: "/home/" + people[who] + "/project", MaxRuntimeS: int64(4 * median / time.Second)}
	switch n := l.random.IntN(20); {
	case n == 0:
		return model.JobSpec{Kind: model.KindHold, Submitter: job.Submitter, Selector: job.Selector, MaxRuntimeS: job.MaxRuntimeS, Note: "debugging the data loader"}
	case n < 3:
		job.Count = 2
	case n == 3:
		job.Count, job.Priority = 4, 1
	}
	return job
}

// startPlaced starts the jobs that have a device.
func (l *lab) startPlaced(t testing.TB) {
	for _, j := range l.machine.View().Active() {
		if j.State == model.JobAssigned {
			l.must(t, &command.JobStart{JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, Host: j.Host, Instance: "i-" + j.Host, MasterAddress: j.Host, MasterPort: 29500})
			l.ends[j.Number] = l.now.Add(l.runtime(j))
		}
	}
}

func (l *lab) finishDue(t testing.TB) {
	for _, j := range l.machine.View().Active() {
		at, running := l.ends[j.Number]
		if !running || at.After(l.now) {
			continue
		}
		delete(l.ends, j.Number)
		if j.Kind == model.KindHold {
			l.must(t, &command.LeaseRelease{Job: j.Number, By: j.Submitter})
		}
		outcome := model.Outcome{JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, ExitCode: new(int32(0)), OutputKnown: true, OutputLength: uint64(len(trainingLog))}
		measured := (l.now.UnixMilli() - j.StartedAtMS) * int64(len(j.Devices))
		use := model.GPUUse{MeasuredMS: measured, IdleMS: measured / 12}
		switch {
		case j.Kind == model.KindHold:
			outcome.End, outcome.OutputLength, use.IdleMS = model.EndReleased, 0, measured*2/3
		case l.fails(j):
			*outcome.ExitCode = 1
		}
		outcome.GPU = &use
		l.must(t, &command.JobFinish{Host: j.Host, Instance: "i-" + j.Host, Outcome: outcome})
	}
}

// must applies a command that has to be accepted.
func (l *lab) must(t testing.TB, body any) {
	t.Helper()
	cmd, err := command.Encode(command.Request{}, body)
	if err != nil {
		t.Fatal(err)
	}
	if r, _, err := l.Propose(t.Context(), cmd); err != nil || r.Code != command.OK {
		t.Fatalf("%T: %v %v %s", body, err, r.Code, r.Message)
	}
}

// Propose and the next methods implement api.Backend.
func (l *lab) Propose(_ context.Context, cmd []byte) (command.Result, uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	entry, err := command.EncodeEntry(labTerm, l.now.UnixNano(), [][]byte{cmd})
	if err != nil {
		return command.Result{}, 0, err
	}
	l.index++
	results, events, err := l.machine.Apply(l.index, labTerm, entry)
	if err != nil {
		return command.Result{}, 0, err
	}
	if l.entries = append(l.entries, inspect.Entry{Index: l.index, Term: labTerm, Appended: l.now, Kind: inspect.Command, Data: entry}); len(l.entries) > 2*keptLog {
		l.entries = append([]inspect.Entry(nil), l.entries[keptLog:]...)
	}
	l.events.Applied(l.machine.View(), events)
	l.decisions.Applied(l.index, results)
	return results[0], l.index, nil
}

func (l *lab) Leader() api.Leader {
	return api.Leader{ID: "c1", Term: labTerm, Self: true, Changed: make(chan struct{})}
}
func (l *lab) Halted() string              { return "" }
func (l *lab) Events() *eventlog.Log       { return l.events }
func (l *lab) Decisions() *audit.Decisions { return &l.decisions }
func (l *lab) Attached(string) bool        { return true }
func (l *lab) Copied(*model.Job) int64     { return 0 }

func (l *lab) Removed() bool                            { return false }
func (l *lab) Replaying() (string, *wire.Replay)        { return "", nil }
func (l *lab) DiskWarning(string) string                { return "" }
func (l *lab) SilentMembers() ([]string, time.Duration) { return nil, time.Minute }

func (l *lab) GPULoads(context.Context, []string) map[string]map[string]wire.GPULoad { return nil }

func (l *lab) BackupHeader() fsm.BackupHeader { return fsm.BackupHeader{Cluster: "lab"} }

// Attach responds with the use of the GPUs of a job.
func (l *lab) Attach(_ context.Context, job *model.Job, _ int64, open wire.StreamOpen) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _ = wire.WriteFrame(far, labGPUs(job, l.memory[job.Host], open, time.Now())) }()
	return near, nil
}

func (l *lab) Read(context.Context, api.ReadOptions) (*fsm.View, api.ReadInfo, error) {
	info := api.ReadInfo{Leader: "c1", Now: time.Now(), Contacts: map[string]time.Duration{}}
	for _, host := range l.hosts {
		info.Contacts[host] = time.Second
	}
	return l.machine.View(), info, nil
}

func (l *lab) RaftStatus(context.Context) wire.RaftStatus {
	return wire.RaftStatus{Node: "c1", State: "leader", Term: labTerm, Leader: "c1", Voters: []string{"c1", "c2", "c3"}, LastLog: l.index, Commit: l.index, Applied: l.index, FSMIndex: l.index}
}

func (l *lab) RaftPeers(context.Context) (peers []wire.RaftPeer) {
	for i, id := range []string{"c1", "c2", "c3"} {
		peers = append(peers, wire.RaftPeer{ID: id, Leader: i == 0, Self: i == 0, Voter: true, Reachable: id != l.down, Address: fmt.Sprintf("10.0.0.%d:7400", i+1),
			LastLog: l.index, Applied: l.index - uint64(i), Term: labTerm, Build: "v1.4.0", Rack: fmt.Sprintf("r%d", i+1)})
	}
	peers[0].Alarms = l.alarms
	return peers
}

func (l *lab) RaftLog(since uint64, n int) (api.LogPage, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.entries[0].Index
	from := max(len(l.entries)-n, 0)
	if since != 0 {
		from = int(min(max(since, first)-first, uint64(len(l.entries))))
	}
	return api.LogPage{First: first, Last: l.index, Commit: l.index, Entries: l.entries[from:min(from+n, len(l.entries))]}, nil
}

// trainingLog is the output of every job.
var trainingLog = func() string {
	var out strings.Builder
	out.WriteString("\x1b[1mloading configs/large.yaml\x1b[0m\n\x1b[33mwarning:\x1b[0m 12 samples without a label are skipped\n")
	for epoch := range 12 {
		fmt.Fprintf(&out, "epoch \x1b[36m%2d\x1b[0m  loss %.4f  accuracy \x1b[32m%.1f %%\x1b[0m  1,842 samples/s\n", epoch+1, 2.3*math.Exp(-float64(epoch)/6), 95-60*math.Exp(-float64(epoch)/5))
	}
	for percent := range 63 {
		fmt.Fprintf(&out, "\repoch 13 %3d %% |%s%s|", percent, strings.Repeat("█", percent/3), strings.Repeat(" ", 33-percent/3))
	}
	return out.String()
}()

type labOutput struct {
	offset              int64
	sent, follow, ended bool
}

func (l *lab) Output(_ context.Context, job *model.Job, offset int64, follow bool) (relay.Source, error) {
	return &labOutput{offset: offset, sent: offset >= int64(len(trainingLog)), follow: follow, ended: job.State.Terminal()}, nil
}

// Next implements relay.Source.
func (o *labOutput) Next(ctx context.Context) (relay.Record, error) {
	switch {
	case !o.sent:
		o.sent = true
		return relay.Data{Offset: o.offset, Stream: wire.StreamStdout, Bytes: []byte(trainingLog[o.offset:])}, nil
	case o.follow && !o.ended:
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	return relay.End{Length: max(o.offset, int64(len(trainingLog))), StreamEnd: wire.StreamEnd{Complete: o.ended, Reason: "the job is still running"}}, nil
}

// serve serves the API and the dashboard for ann until the test ends, and returns the address.
func (l *lab) serve(t testing.TB) string {
	t.Helper()
	tokens, err := auth.ParseTokens(labToken + ":admin")
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	t.Cleanup(cancel)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	origin := "http://" + listener.Addr().String()
	access := auth.NewAccess(tokens, l.machine.View, logger)
	serving.Go(func() { access.Run(ctx) })
	handler := api.New(api.Config{NodeID: "c1", Instance: "lab", Access: access, Logger: logger, Streams: new(api.Streams)}, l)
	pages := web.New(web.Config{Submitter: "ann", Logger: logger, Connect: func(_ *http.Request, o client.Options) (*client.Client, error) {
		o.Controllers, o.Token = []string{origin}, labToken
		return client.New(o)
	}})
	serving.Go(func() {
		err := api.Serve(ctx, listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if web.IsAPI(r.URL.Path) {
				handler.ServeHTTP(w, r)
			} else {
				l.requests.Add(1)
				l.open.Add(1)
				defer l.open.Add(-1)
				pages.ServeHTTP(w, r)
			}
		}), logger)
		if err != nil {
			t.Error(err)
		}
	})
	return origin
}
