package bubble

import (
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/controller/api"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/codec"
	"rcd/jepsen/rig"
	"rcd/model"
)

var years = flag.Bool("bubble.long", false, "simulate years instead of months")

// dayTakes is the virtual time of a simulated day. The lease table measures time in days, while connections and
// timeouts use the virtual time.
const dayTakes = 30 * time.Second

// fastClock is a clock on which a day takes dayTakes.
type fastClock struct{ start time.Time }

func (c fastClock) Now() time.Time {
	return c.start.Add(time.Since(c.start) * time.Duration(24*time.Hour/dayTakes))
}

// season is a cluster of one controller in which names do not repeat: people, hosts and tokens come and go.
type season struct {
	*fleet
	day   int
	hosts []*rig.Host
	sizes map[string][]int // by what is measured, for each day
}

func (s *season) startHost(name string) *rig.Host {
	return s.addHost(rig.HostConfig{Name: name, Instance: fmt.Sprintf("%s-%d", name, s.day), Devices: 2, Addresses: []string{"c1:7001"}})
}

func (s *season) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("day %d: %v", s.day, err)
	}
}

// work lets a new person use the cluster with a new token.
func (s *season) work() {
	ctx, person := s.t.Context(), fmt.Sprintf("person-%d", s.day)
	secret, _, err := s.rc.CreateToken(ctx, client.TokenOptions{Name: person, Role: "client", TTL: 24 * time.Hour})
	s.must(err)
	_, _, err = s.rc.CreateToken(ctx, client.TokenOptions{Name: person, Role: "client", Join: true}) // it is never used
	s.must(err)
	s.must(s.rc.SetQuota(ctx, person, new(int64(3))))
	rc, err := client.New(client.Options{Controllers: []string{"http://c1:8080"}, Token: secret, Dial: s.net.Dialer("desk")})
	s.must(err)
	defer rc.Close()
	events, stop := context.WithCancel(ctx)
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = rc.Events(events, client.EventsOptions{Cluster: true}, func(client.Event) error { return nil })
	}()
	var jobs []uint64
	for i := range 8 {
		job, err := rc.Submit(ctx, client.SubmitOptions{Selector: "vram>=40G", Command: []string{"train", person, fmt.Sprint(i)}, Notify: []string{person},
			Env: map[string]string{"RUN": fmt.Sprintf("%0500d", i)}})
		s.must(err)
		number, _ := model.ParseJobID(job.ID)
		jobs = append(jobs, number)
	}
	hold, err := rc.Submit(ctx, client.SubmitOptions{Selector: "vram>=40G", Kind: "hold", Reason: "debug", MaxRuntime: time.Hour})
	s.must(err)
	s.must(rc.Kill(ctx, model.JobID(jobs[7]), ""))
	s.finish(jobs)
	s.must(rc.Logs(ctx, model.JobID(jobs[0]), io.Discard, true))
	_, err = rc.Release(ctx, hold.ID, "", false)
	s.must(err)
	s.must(s.rc.SetQuota(ctx, person, nil))
	stop()
	<-read
}

// finish lets the hosts run jobs until all have ended.
func (s *season) finish(jobs []uint64) {
	polling.True(s.t, "end of all jobs", func() bool {
		for _, h := range s.hosts {
			for _, job := range h.Running() {
				if slices.Contains(jobs, job) {
					h.Print(job, "epoch 1\n")
					h.Exit(job, int32(job%2))
				}
			}
		}
		view := s.view()
		return !slices.ContainsFunc(jobs, func(job uint64) bool { return !view.Job(job).State.Terminal() })
	})
}

func (s *season) view() *fsm.View {
	view, _, err := s.nodes[0].Controller.Read(s.t.Context(), api.ReadOptions{})
	s.must(err)
	return view
}

// maintain replaces a host, restarts agents, and repairs devices.
func (s *season) maintain() {
	ctx, at := s.t.Context(), s.day%len(s.hosts)
	old := s.hosts[at]
	if s.day%3 == 0 {
		device := old.Name + ":gpu0"
		s.must(s.rc.Fault(ctx, device, fmt.Sprintf("XID %d", s.day)))
		s.must(s.rc.Clear(ctx, device))
		s.must(s.rc.Drain(ctx, old.Name, client.DrainOptions{By: "ops", Reason: fmt.Sprintf("kernel %d", s.day)}))
		s.must(s.rc.Undrain(ctx, old.Name))
	}
	old.Stop()
	name := old.Name
	if s.day%4 == 0 {
		name = fmt.Sprintf("host-%d", s.day)
		polling.True(s.t, "silence of "+old.Name, func() bool { return s.view().Agent(old.Name).Silent })
		_, err := s.rc.RetireHost(ctx, old.Name)
		s.must(err)
	}
	s.hosts[at] = s.startHost(name)
	polling.True(s.t, "ready devices of "+name, func() bool { return s.state(name+":gpu0") == "ready" && s.state(name+":gpu1") == "ready" })
}

// look reads what a dashboard and its users read.
func (s *season) look() {
	ctx := s.t.Context()
	_, err := s.rc.Timeline(ctx, "12h", "")
	s.must(err)
	_, err = s.rc.Usage(ctx, "user", "30d", true)
	s.must(err)
	_, err = s.rc.Audit(ctx, "", client.AuditOptions{Since: "1d"})
	s.must(err)
	_, err = s.rc.Status(ctx, "")
	s.must(err)
}

// measure records what must not grow.
func (s *season) measure() {
	add := func(name string, size int) { s.sizes[name] = append(s.sizes[name], size) }
	view := s.view()
	table, err := s.rc.Backup(s.t.Context())
	s.must(err)
	add("bytes of the lease table", len(table)-s.auditBytes(view))
	counts := view.Counts()
	add("jobs", counts.Jobs)
	add("leases", counts.Leases)
	add("devices", counts.Devices)
	add("hosts", counts.Agents)
	add("request IDs", counts.Requests)
	add("tokens", len(view.Tokens()))
	add("quotas", len(view.Quotas()))
	add("webhooks", view.WebhookCount())
	files := 0
	s.must(filepath.WalkDir(s.nodes[0].Dir(), func(path string, _ fs.DirEntry, _ error) error {
		if filepath.Base(path) == "journal" { // it needs more years to reach its limit, which has its own test
			return fs.SkipDir
		}
		files++
		return nil
	}))
	add("files", files)
	var memory runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&memory)
	add("bytes of memory", int(memory.HeapAlloc))
	add("goroutines", runtime.NumGoroutine())
}

// auditBytes returns the size of the audit records in a backup. They grow for 90 days, so it checks their age instead.
func (s *season) auditBytes(view *fsm.View) (size int) {
	const lengthPrefix, kept = 4, 91 * 24 * time.Hour // with the day until the next prune
	for _, row := range view.AuditRecords() {
		size += lengthPrefix + codec.HeaderSize + len(codec.MustMarshal(row))
		if age := time.Duration(view.UptimeMS()-row.UptimeMS) * time.Millisecond; age > kept && view.Counts().Jobs > 0 { // an idle cluster prunes nothing
			s.t.Fatalf("day %d: an audit record is %s old", s.day, age)
		}
	}
	return size
}

// bounded compares the last third of the time with the second. In the first, tables fill up to their limits. Only
// the table of usage continues to grow, by a row per user, host and day, which is less than the tolerance.
func (s *season) bounded() {
	for name, sizes := range s.sizes {
		third := len(sizes) / 3
		before, after := slices.Max(sizes[third:2*third]), slices.Max(sizes[2*third:])
		s.t.Logf("%-26s %9d %9d %9d", name, slices.Max(sizes[:third]), before, after)
		if after > before+before/10+2 {
			s.t.Errorf("%s: grows from %d to %d: %d", name, before, after, sizes)
		}
	}
}

// crowd fills the log of events, which would otherwise grow for most of a year.
func (s *season) crowd() {
	specs := make([]model.JobSpec, 1000)
	for i := range specs {
		specs[i] = model.JobSpec{Command: []string{"true"}, Pinned: "box:gpu0", Submitter: "crowd", NoWait: true}
	}
	body, err := command.Encode(command.Request{}, &command.JobEnqueue{Jobs: specs})
	s.must(err)
	for range 10 {
		result, _, err := s.nodes[0].Controller.Propose(s.t.Context(), body)
		s.must(err)
		if result.Code != command.NotPlaced { // only one gets the device
			s.t.Fatalf("%+v", result)
		}
		s.finish([]uint64{result.Jobs[0].Number})
	}
}

// TestAControllerStaysBoundedFor90Days, idle and busy. With -bubble.long, these are more than three years, in which
// also the table of usage reaches its limit of 400 days. The log on disk has a test in raftnode.
func TestAControllerStaysBoundedFor90Days(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer receiver.Close()
	receiver.Config.SetKeepAlivesEnabled(false) // an idle connection outside of the bubble would stop its clock
	for _, busy := range []bool{false, true} {
		t.Run(map[bool]string{false: "idle", true: "busy"}[busy], func(t *testing.T) {
			var clock *fastClock
			inFleetFrom(t, 1, func(_ string, config *ctl.Config, deps *ctl.Deps) {
				clock = &fastClock{time.Now()}
				deps.Clock, config.WebhookURL = clock, receiver.URL
			}, func(t *testing.T, f *fleet) {
				s := &season{fleet: f, sizes: map[string][]int{}}
				_, err := f.rc.SetSettings(t.Context(), map[string]any{"finished_age_ms": 10 * 24 * time.Hour.Milliseconds(), "max_requests": 100})
				s.must(err)
				s.hosts = []*rig.Host{f.box, s.startHost("host-a"), s.startHost("host-b")}
				defer func() {
					for _, h := range s.hosts {
						h.Stop()
					}
				}()
				days := 90
				if *years {
					days = 1200
				}
				if busy {
					s.crowd()
				}
				for s.day = 1; s.day <= days; s.day++ {
					next := time.Now().Add(dayTakes)
					if busy {
						s.work()
						s.maintain()
						s.look()
					}
					time.Sleep(time.Until(next))
					s.measure()
				}
				s.bounded()
			})
		})
	}
}
