package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
	"rcd/jepsen/loopfs"
	"rcd/wire"
)

// options are those of a run.
type options struct {
	Time        time.Duration // of the random faults
	Overtime    time.Duration // how much longer they can last, until the run has exercised enough
	Seed        uint64
	Controllers int
	Distant     bool    // see e2e.Options; a Scenario ignores it
	Rate        float64 // operations per second before the first fault below which the run is void, or 0
	Faults      []faults.Fault
	Evidence    string // directory for the Raft data of a cluster that does not recover, or ""
	// Scenario, if not nil, replaces the random faults, for example to test a build with a
	// deliberate defect.
	Scenario *scenario
	Log      func(format string, args ...any)
}

const (
	// racks is the number of racks. Each has a device host with two devices, and one or two controllers. The first also
	// has groupHost.
	racks = 3
	// scenarioHosts is the number of device hosts for a scenario. Some defects show only while jobs wait.
	scenarioHosts = 2
	// diskSize is the size in MiB of the disk of each controller, and of the first host.
	diskSize = 512
	// diskPerMinute is added for each minute of a run. In a minute, the output copies grow by 6 MiB and
	// 1,500 inodes, and the lease table by 1 MiB. The log and three snapshots can also contain a backup.
	diskPerMinute = 40
	// oldReaders is the number of clients that read old output at the end.
	oldReaders = 8
	// warmUp is how long the cluster is used before the first fault.
	warmUp = 5 * time.Second
	// progressLimit is the time within which every kind of client must complete an operation after the last fault. The
	// machine may be busy.
	progressLimit = 2 * time.Minute
)

// errVoid means that the run shows nothing.
var errVoid = errors.New("the run is void")

// run runs a cluster with clients and faults, and returns what the clients have observed. Once the
// clients have started, each error except errVoid is a violation in the history.
func run(t *program, bin e2e.Binaries, o options) (h *history.History, err error) {
	if o.Scenario != nil && o.Scenario.drill != nil {
		h = &history.History{Seed: o.Seed}
		runDrills(t, bin, h, o.Scenario.drill)
		return h, nil
	}
	var disks map[string]*loopfs.FS
	if o.Scenario == nil && slices.ContainsFunc(o.Faults, func(f faults.Fault) bool { return strings.HasPrefix(f.Name, "disk-") }) && t.canMount() {
		disks = map[string]*loopfs.FS{}
	}
	size := diskSize + diskPerMinute*int64(o.Time/time.Minute)
	prepare := func(id, dir string) {
		if disks != nil {
			disks[id] = loopfs.Mount(t, dir, size)
		}
		t.Cleanup(func() { // after the controller has ended, and before its disk is removed
			if t.Failed() && o.Evidence != "" {
				t.keepRaft(filepath.Join(o.Evidence, id), dir)
			}
		})
	}
	hostDisks := map[string]int64{}
	if disks != nil {
		hostDisks["box"] = size
	}
	distant := o.Distant && o.Scenario == nil && o.Controllers > 1
	c := e2e.Start(t, bin, e2e.Options{Controllers: o.Controllers, Devices: 2, Slots: 1, Disks: hostDisks, Racks: racks, Proxied: true, Data: prepare,
		Distant: distant})
	t.Cleanup(func() { // before the processes end
		for _, disk := range disks {
			disk.Thaw()
		}
	})
	if err := c.CheckSources(); err != nil {
		o.Log("cuts of the network are incomplete: %v", err)
	}
	hosts := racks
	if o.Scenario != nil {
		hosts = scenarioHosts
	}
	for i := 1; i < hosts; i++ {
		c.AddHost(fmt.Sprintf("host%d", i+1), 2*(i+1))
	}
	if o.usesGroup() {
		c.AddHost(groupHost, 2*(hosts+1))
	}
	var divided *faults.Divided
	if o.Scenario == nil {
		divided = addDividedGPU(c, t, 2*len(c.Hosts))
	}
	settings := map[string]int64{
		"holdoff_ms":       10_000, // the shortest one
		"preempt_after_ms": preemptAfter.Milliseconds(),
		// The highest limits, because a deleted job would count as lost.
		"max_finished": 10_000_000, "max_finished_bytes": 64 << 30,
	}
	if o.Scenario != nil {
		maps.Copy(settings, o.Scenario.settings)
	} else {
		settings["unknown_silence_ms"] = 5_000 // a host waits for it after a loss of power
	}
	if o.long() {
		c.Timeout = 4 * time.Minute           // with 50,000 jobs on two cores, a new controller needs 25 s
		maps.Copy(settings, map[string]int64{ // see loseHost
			"write_off_after_ms": 20_000, "lost_after_ms": 20_000, "flap_limit": 1000,
		})
	}
	if err := configure(c, settings); err != nil {
		return nil, err
	}
	c.MustRC("quota", "set", limited, "--devices", "1")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l, err := newLoad(ctx, bin, c, divided, o)
	if err != nil {
		return nil, err
	}
	l.record(func(h *history.History) {
		h.Holdoff, h.PreemptAfter = time.Duration(settings["holdoff_ms"])*time.Millisecond, preemptAfter
	})
	defer func() {
		cancel()
		l.wait.Wait()
		if t.recover(recover()) {
			err = errors.New("the cluster did not recover: " + t.reason)
		}
		if err != nil && !errors.Is(err, errVoid) {
			l.abort(err)
			h, err = &l.h, nil
		}
	}()

	target := &faults.Target{Cluster: c, T: t, Rand: rand.New(rand.NewPCG(o.Seed, 1)), Disks: disks, Divided: divided}
	if distant {
		target.RoundTrip = e2e.DistantRoundTrip
	}
	if disks != nil {
		target.SmallHost = c.Agent
	}
	l.record(func(h *history.History) { h.Racks = target.Racks() })
	if o.Scenario != nil {
		o.Scenario.inject(l, target)
		cancel()
		l.wait.Wait()
		return &l.h, l.final()
	}
	if err := l.startProbes(); err != nil {
		return nil, err
	}
	l.pause(warmUp)
	rate := float64(l.operations()) / l.now().Seconds()
	o.Log("%.0f operations per second before the first fault", rate)
	l.record(func(h *history.History) { h.Rate = rate })
	if rate < o.Rate {
		return nil, fmt.Errorf("%w: %.0f operations per second before the first fault, and --rate requires %.0f; leave it out, or use a less busy machine", errVoid, rate, o.Rate)
	}
	l.loseLeaders(target, o.leaderFaults())
	l.injectFaults(target, o)
	l.overload(target, o.overloads())
	if ctx.Err() != nil {
		return nil, errors.New("interrupted")
	}
	if err := l.progress(o); err != nil {
		return nil, err
	}
	close(l.stop)
	finished := make(chan struct{})
	go func() { defer close(finished); l.wait.Wait() }()
	for limit := time.After(progressLimit); ; {
		select {
		case <-finished:
			err := l.collect(t, bin)
			if err == nil {
				l.h.Lacks = o.lacks(&l.h)
			}
			return &l.h, err
		case <-time.After(time.Second):
			l.clearSuspects()
		case <-limit:
			return nil, errors.New("operations of clients did not end")
		}
	}
}

// abort records why a run ends early, and completes the history as far as possible. The clients must
// have ended.
func (l *load) abort(cause error) {
	if errors.Is(cause, errReplay) {
		l.h.Other = append(l.h.Other, history.Violation{Law: 5, Text: cause.Error()})
	} else {
		l.problem(cause.Error())
	}
	l.h.Other = append(l.h.Other, damagedTables(l.c.Dir)...)
	if l.h.Jobs == nil {
		if err := l.final(); err != nil {
			l.problem("the history is incomplete: " + err.Error())
		}
	}
	l.h.Length = l.now()
	for i, f := range l.h.Faults {
		l.h.Faults[i].End = cmp.Or(f.End, l.h.Length)
	}
}

// configure changes settings of the cluster together, because some depend on others.
func configure(c *e2e.Cluster, settings map[string]int64) error {
	body, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	status, text, err := c.Do(c.Nodes[0], http.MethodPatch, "/v1/settings", "", body)
	if err != nil || status != http.StatusOK {
		return fmt.Errorf("change the settings: status %d: %s: %w", status, text, cmp.Or(err, errors.New("rejected")))
	}
	return nil
}

// injectFaults begins and heals faults until the time is over and the run has exercised enough.
// Each kind occurs before any occurs again.
func (l *load) injectFaults(t *faults.Target, o options) {
	begin := time.Now()
	var next []faults.Fault
	needs := func() ([]need, error) { return l.needsNow(o) }
	for losses, injected := 0, 0; l.ctx.Err() == nil && o.continues(time.Since(begin), needs); {
		if o.long() && time.Since(begin) >= time.Duration(losses)*lossEvery {
			losses++
			l.loseAttempts(t, losses)
		}
		if len(next) == 0 {
			if o.long() {
				l.loseHost(t)
			}
			next = o.round(t.Rand)
		}
		fault := next[0]
		if next = next[1:]; !fault.Possible(t) {
			l.pause(100 * time.Millisecond) // --nemesis may name no other
			continue
		}
		length := time.Second + time.Duration(t.Rand.IntN(7000))*time.Millisecond
		if left := o.Time - time.Since(begin); left > 0 {
			length = min(length, max(left, time.Second))
		}
		if fault.Name != faults.Divide.Name && slices.ContainsFunc(o.Faults, func(f faults.Fault) bool { return f.Name == faults.Divide.Name }) {
			l.inject(t, faults.Divide, 0) // so that each fault meets the jobs of two divisions
		}
		injected++
		resumeUpload := l.beginUpload(injected)
		heal := l.begin(t, fault)
		resumeUpload()
		end := time.Now().Add(length)
		l.awaitNamed()
		l.pause(time.Until(end))
		heal()
		l.record(func(h *history.History) {
			h.HostCallFaults, h.FollowerCallFaults = int(t.HostCalls.Load()), int(t.FollowerCalls.Load())
		})
		l.awaitControllers()
		l.awaitHealthy()
		l.pause(time.Second)
	}
}

// clearSuspects ends the pause of devices on which several jobs have failed. Otherwise a job that needs all devices
// reserves the others for five minutes, and the next faults affect an idle cluster. It also returns those that a full disk
// has taken out of service, as docs/operate/repair-host.md tells an operator.
func (l *load) clearSuspects() {
	var devices, slots []wire.DeviceView
	l.get(l.c.Nodes[0], "/v1/devices", &devices)
	l.get(l.c.Nodes[0], "/v1/devices?slots=true", &slots)
	for _, view := range slices.Concat(devices, slots) {
		d := view.Device
		if view.Suspect != "" && d.State == "ready" || strings.Contains(view.QuarantineReason, "free space on the host's disk") {
			cmd, _, _ := l.c.RC(l.ctx, "clear", d.ID)
			if cmd.Run() == nil { // else again after the next fault
				l.log("%6.1f s  cleared %s", l.now().Seconds(), d.ID)
			}
		}
	}
}

// long reports whether a run has time for the loss of hosts.
func (o options) long() bool { return o.Scenario == nil && o.Time >= 5*time.Minute }

// loseHost stops the agent of a host for so long that its jobs are lost, and kills the leader shortly before: the next one must
// wait for the host again.
func (l *load) loseHost(t *faults.Target) {
	agent := l.begin(t, faults.KillAgent)
	l.pause(18 * time.Second)
	l.inject(t, faults.KillLeader, 20*time.Second)
	agent()
	l.awaitControllers()
}

// awaitControllers waits until all controllers have caught up after the last fault, and records when that was.
func (l *load) awaitControllers() {
	l.c.WaitVoters()
	for _, n := range l.c.Nodes {
		l.c.Eventually("readiness of "+n.ID, func() error {
			status, text, err := l.c.Get(n, "/readyz")
			if err == nil && status != http.StatusOK {
				err = errors.New(string(text))
			}
			return err
		})
	}
	l.record(func(h *history.History) { h.Faults[len(h.Faults)-1].Ready = l.now() })
}

// progress waits until each kind of client and each controller has completed another operation.
func (l *load) progress(o options) error {
	before := make([]int64, len(tasks))
	for i := range tasks {
		before[i] = l.done[i].Load()
	}
	healed := time.Now()
	for i, t := range tasks {
		if l.skips(t, o) {
			continue
		}
		for l.done[i].Load() < before[i]+int64(t.clients) {
			if time.Since(healed) > progressLimit {
				return fmt.Errorf("no client completed the operation %q within %v after the last fault", t.name, progressLimit)
			}
			l.clearSuspects()
			l.pause(50 * time.Millisecond)
		}
	}
	o.Log("%6.1f s  progress of all clients %v after the last fault", l.now().Seconds(), time.Since(healed).Round(time.Millisecond))
	for i, t := range tasks {
		o.Log("%8d operations %q", l.done[i].Load(), t.name)
	}
	return nil
}

// final adds the jobs and the uses of the devices to the history.
func (l *load) final() (err error) {
	defer func() { // after the jobs, so that each one that has exited has its use
		uses, usesErr := l.uses()
		counters, countersErr := l.counters()
		l.h.Uses, l.h.Counters, err = uses, counters, errors.Join(err, usesErr, countersErr, l.countDeliveries())
	}()
	ctx, cancel := context.WithTimeout(context.Background(), progressLimit)
	defer cancel()
	api, err := l.client(rand.New(rand.NewPCG(l.h.Seed, 0)), e2e.AdminToken)
	if err != nil {
		return err
	}
	defer api.Close()
	jobs, err := l.jobs(ctx, api)
	if err != nil {
		return fmt.Errorf("list the jobs: %w", err) // the rest of a partial list would count as lost
	}
	l.h.Jobs, l.h.Length = jobs, l.now()
	return nil
}

// collect adds the final state of the cluster to the history, and stops the controllers.
func (l *load) collect(t *program, bin e2e.Binaries) error {
	l.c.WaitReady(l.presentDevices())
	if err := l.final(); err != nil {
		return err
	}
	if err := l.readOldOutput(); err != nil {
		return err
	}
	if err := l.restore(); err != nil {
		return err
	}
	l.c.WaitVoters()
	if err := l.finalDigests(t, bin); err != nil {
		return err
	}
	if err := l.searchLogs(); err != nil {
		return err
	}
	runDrills(t, bin, &l.h, missAttempt, restoreAttempts)
	return nil
}

// readOldOutput reads each output again that a client has received completely. In a long run, the
// hosts have deleted most of them.
func (l *load) readOldOutput() error {
	jobs := map[string]history.Job{} // by ID, and by mark for the clients that use rc
	for _, j := range l.h.Jobs {
		jobs[j.ID], jobs[j.Mark] = j, j
	}
	whole := slices.DeleteFunc(slices.Clone(l.h.Outputs), func(o history.Output) bool { return !o.Whole() || jobs[o.Job].ID == "" })
	began := l.now()
	readers, ctx := errgroup.WithContext(l.ctx)
	for first := range oldReaders {
		readers.Go(func() error {
			api, err := l.client(rand.New(rand.NewPCG(l.h.Seed, uint64(first))), e2e.AdminToken)
			if err != nil {
				return err
			}
			defer api.Close()
			for i := first; i < len(whole); i += oldReaders {
				job := jobs[whole[i].Job]
				within, cancel := context.WithTimeout(ctx, progressLimit)
				out, err := l.follow(within, api, job.ID, job.Mark, whole[i].Want)
				cancel()
				if err != nil {
					return fmt.Errorf("read the output of %s again: %w", job.ID, err)
				}
				l.record(func(h *history.History) { h.OldOutputs = append(h.OldOutputs, out) })
			}
			return nil
		})
	}
	err := readers.Wait()
	l.log("%6.1f s  read %d outputs again in %v", l.now().Seconds(), len(l.h.OldOutputs), (l.now() - began).Round(time.Millisecond))
	return err
}

// restore restores a backup of the cluster into itself, and requires the same jobs.
func (l *load) restore() error {
	before := l.h.Jobs
	file := filepath.Join(l.c.Dir, "backup")
	l.c.MustRC("raft", "snapshot", "save", file)
	l.c.MustRC("raft", "snapshot", "restore", file, "--yes")
	l.c.WaitReady(l.presentDevices())
	err := l.final()
	if !reflect.DeepEqual(before, l.h.Jobs) {
		l.problem(fmt.Sprintf("after the restore of a backup, there are other jobs: %d before, %d now", len(before), len(l.h.Jobs)))
	}
	return err
}
