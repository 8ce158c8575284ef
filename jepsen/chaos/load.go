package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/client"
	"rcd/internal/net/pki"
	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
	"rcd/model"
	"rcd/wire"
)

// load uses a cluster with many clients and records what they observe.
type load struct {
	c     *e2e.Cluster
	nodes []*e2e.Node // of the start; faults change those of c
	rc    string      // the program
	env   []string    // of rc
	locks string      // directory in which jobs write about their devices
	start time.Time
	log   func(format string, args ...any)
	ctx   context.Context // ends when the clients must end, even if they wait
	stop  chan struct{}   // closed when they must not begin anything new
	wait  sync.WaitGroup
	done  []atomic.Int64 // completed operations of each task
	reads atomic.Int64

	divided *faults.Divided // nil in a scenario

	mu   sync.Mutex // guards h
	h    history.History
	name map[string]string // interned texts of reads
}

// task is a kind of client that repeats an operation. do returns false if nothing was possible.
type task struct {
	name    string
	clients int
	do      func(*load, *user) bool
}

// tasks are the kinds of clients that change something.
var tasks = []task{
	{"hold", 3, (*load).hold},
	{"job", 2, (*load).job},
	{"set", 1, (*load).set},
	{"rc", 1, (*load).program},
	{"sync", 1, (*load).sync},
	{"background", 2, (*load).background},
	{"requeue", 1, (*load).requeue},
	{"keep", 1, (*load).keep},
	{"pipeline", 2, (*load).pipeline},
	{"array", 1, (*load).array},
	{"ranks", 1, (*load).ranks},
	{"slurm", 1, (*load).slurm},
	{"service", 1, (*load).service},
	{"member", 1, (*load).member},
	{"outsider", 1, (*load).outsider},
	{"setup", 1, (*load).setup},
	{"mirror", 1, (*load).mirror},
	{"volume", 2, (*load).volume},
	{"part", 2, (*load).part},
}

// user is one client.
type user struct {
	number  int
	round   int
	api     *client.Client
	second  *client.Client // sends requests again
	rand    *rand.Rand
	members []string // of its last array
	volumes []volumeProject
}

// submitter returns the person whose job is next. One of them has a quota.
func (u *user) submitter() string { return []string{"ann", "bob", limited}[u.rand.IntN(3)] }

// exit returns the exit code of the next job. Few jobs fail, because a device rests for minutes after three quick failures in a
// row.
func (u *user) exit() int {
	if u.rand.IntN(12) > 0 {
		return 0
	}
	return 1 + u.rand.IntN(60)
}

// limited is the person with a quota of one device.
const limited = "eve"

func (u *user) mark() string { return fmt.Sprintf("m-%d-%d", u.number, u.round) }

func newLoad(ctx context.Context, bin e2e.Binaries, c *e2e.Cluster, divided *faults.Divided, o options) (*load, error) {
	l := &load{c: c, nodes: slices.Clone(c.Nodes), rc: bin.RC, env: append(c.Env(e2e.AdminToken), secretName+"="+secret), locks: c.SharedDir(), start: time.Now(), ctx: ctx, stop: make(chan struct{}), done: make([]atomic.Int64, len(tasks)), name: map[string]string{}}
	l.h.Began, l.divided = l.start, divided
	l.h.Seed, l.h.Quotas, l.log = o.Seed, map[string]int{limited: 1}, o.Log
	if err := cmp.Or(os.WriteFile(filepath.Join(l.locks, "job.sh"), []byte(batchScript), 0o644), l.linkTools()); err != nil {
		return nil, err
	}
	var memberToken string
	if o.usesGroup() {
		memberToken = l.setUpGroup()
	}
	first, ok := l.readOnce(c.Nodes[0])
	if !ok {
		return nil, errors.New("the state of the cluster could not be read")
	}
	for _, d := range first.Devices {
		l.h.Devices = append(l.h.Devices, d.ID)
	}
	if divided != nil {
		l.h.Devices = slices.Compact(slices.Sorted(slices.Values(append(l.h.Devices, dividedDevices()...))))
	}
	for _, n := range c.Nodes {
		l.h.Nodes = append(l.h.Nodes, n.ID)
		l.wait.Go(func() { l.sampleDigests(n) })
		for range 2 {
			l.wait.Go(func() { l.read(n) })
		}
	}
	number := 0
	for i, t := range tasks {
		if s := o.Scenario; s != nil && s.task != "" && s.task != t.name {
			continue
		}
		token := e2e.AdminToken
		switch {
		case !o.usesGroup() && (t.name == "member" || t.name == "outsider"):
			continue
		case l.skips(t, o):
			continue
		case t.name == "member":
			token = memberToken
		}
		for range t.clients {
			u := &user{number: number, rand: rand.New(rand.NewPCG(o.Seed, uint64(number)))}
			number++
			var err error
			if u.api, err = l.client(u.rand, token); err == nil {
				u.second, err = l.client(u.rand, token)
			}
			if err != nil {
				return nil, err
			}
			l.wait.Go(func() {
				for !l.stopped() {
					u.round++
					if t.do(l, u) {
						l.done[i].Add(1)
					} else {
						l.pause(20 * time.Millisecond)
					}
				}
			})
		}
	}
	return l, nil
}

// client returns a client that uses TLS and knows all controllers, in a random order.
func (l *load) client(r *rand.Rand, token string) (*client.Client, error) {
	var addrs []string
	for _, n := range l.c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	r.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	pin, err := pki.ParsePin(l.c.Pin())
	if err != nil {
		return nil, err
	}
	return client.New(client.Options{Controllers: addrs, Pin: pin, Token: token})
}

func (l *load) stopped() bool {
	select {
	case <-l.stop:
		return true
	default:
		return l.ctx.Err() != nil
	}
}

func (l *load) pause(d time.Duration) {
	select {
	case <-l.ctx.Done():
	case <-time.After(d):
	}
}

func (l *load) now() time.Duration { return time.Since(l.start) }

func (l *load) record(add func(*history.History)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	add(&l.h)
}

// operations returns the number of completed operations.
func (l *load) operations() int64 { return l.reads.Load() + l.changes() }

// changes returns the number of completed operations of the tasks.
func (l *load) changes() (n int64) {
	for i := range l.done {
		n += l.done[i].Load()
	}
	return n
}

// read reads the state from one controller again and again.
func (l *load) read(n *e2e.Node) {
	for !l.stopped() {
		r, ok := l.readOnce(n)
		if !ok {
			l.pause(50 * time.Millisecond)
			continue
		}
		l.reads.Add(1)
		l.record(func(h *history.History) { h.Reads = append(h.Reads, r) })
		l.pause(15 * time.Millisecond)
	}
}

// get sends one request to one controller, and reports whether v contains the response.
func (l *load) get(n *e2e.Node, path string, v any) bool {
	ctx, cancel := context.WithTimeout(l.ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL+path, nil)
	if err != nil {
		return false
	}
	request.Header.Set("Authorization", "Bearer "+e2e.AdminToken)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	l.search("the response to "+path, body)
	return err == nil && response.StatusCode == http.StatusOK && json.Unmarshal(body, v) == nil
}

func (l *load) readOnce(n *e2e.Node) (r history.Read, ok bool) {
	r.Node, r.Call = n.ID, l.now()
	var s wire.State
	if !l.get(n, "/v1/state", &s) {
		return r, false
	}
	r.Return = l.now()
	leases, counts := map[string]uint64{}, map[string]int{}
	preemptible, unlimited, claimed := map[string]bool{}, map[string]bool{}, map[string]string{}
	yields := map[string]bool{}
	for _, j := range s.Jobs {
		yields[j.ID] = j.Service != "" // each one here has --yield-after
		leases[j.ID], counts[j.ID], preemptible[j.ID] = leaseNumber(j.Lease), j.Count, j.Preemptible
		unlimited[j.ID] = j.MaxRuntimeSeconds == 0 && !j.Preemptible && !yields[j.ID]
	}
	for _, j := range s.Queued {
		for _, device := range j.Claim {
			claimed[device] = l.intern(j.ID)
		}
	}
	for _, d := range s.Devices {
		open := d.Drain == nil && !d.NotDeclared && d.BlockedBy == "" && d.Suspect == "" && !d.AwaitsRanks && claimed[d.Device.ID] == ""
		r.Devices = append(r.Devices, history.Device{
			ID: l.intern(d.Device.ID), State: l.intern(d.Device.State), Quarantine: l.intern(d.QuarantineCategory), Job: l.intern(d.JobID), Lease: leases[d.JobID],
			User: l.intern(d.Holder), Count: counts[d.JobID], Reserved: l.intern(d.ReservedFor), Suspect: l.intern(d.Suspect),
			Usable:      d.Device.State == "ready" && d.JobID == "" && open,
			Claimable:   d.Device.State == "busy" && preemptible[d.JobID] && open,
			Preemptible: preemptible[d.JobID], Claimed: claimed[d.Device.ID],
			Yields: yields[d.JobID], Unlimited: unlimited[d.JobID] && open, BlockedBy: l.intern(d.BlockedBy),
		})
	}
	for _, j := range s.Queued {
		if j.NoGPU { // the read has no slots
			continue
		}
		r.Waiting = append(r.Waiting, history.Waiting{
			Directory: j.Bundle != nil || len(j.Results)+len(j.From) > 0, Refused: len(j.RefusedBy) > 0, Fetches: j.Work != nil && j.Work.FetchFrom != "",
			Job: l.intern(j.ID), Device: l.intern(j.DeviceID), User: l.intern(j.Submitter), Count: j.Count, Hosts: j.Hosts, Shares: j.VRAMBytes != 0 && j.DeviceID == "",
			Preemptible: j.Preemptible, Claims: len(j.Claim) > 0 || len(j.Gates) > 0 || j.Work != nil && j.Work.BoundTo != "", Kept: j.HeldAfter != "" || j.TakesOver != "",
		})
	}
	return r, true
}

// intern returns the same memory for the same text. An hour has millions of texts.
func (l *load) intern(s string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if known, ok := l.name[s]; ok {
		return known
	}
	l.name[s] = s
	return s
}

func leaseNumber(id string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimPrefix(id, "l-"), 10, 64)
	return n
}

// hold reserves a device for a moment.
func (l *load) hold(u *user) bool {
	devices, who := l.devices(), u.submitter()
	device := devices[u.rand.IntN(len(devices))]
	if strings.HasPrefix(device, groupHost+":") || slices.Contains(dividedDevices(), device) {
		return false
	}
	// Each rejected request stays in the lease table as a finished job. With too many of them, the
	// snapshots of an hour do not fit on the disks of the controllers.
	if !l.seenFree(device) && u.rand.IntN(50) > 0 {
		return false
	}
	o := client.SubmitOptions{DeviceID: device, Kind: "hold", Reason: u.mark(), Submitter: who, NoWait: true, MaxRuntime: time.Hour}
	o.NoWait = u.rand.IntN(30) > 0 // with so many clients, a device is hardly ever free
	id, ok := l.submit(u, "hold", o, 0)
	if !ok {
		return false
	}
	if !o.NoWait {
		_ = l.persist(func() error { _, err := u.api.WaitScheduled(l.ctx, id, nil); return err }) // ended reports an error
	}
	l.pause(time.Duration(u.rand.IntN(50)) * time.Millisecond)
	l.release(u, id, who)
	return l.ended(u, id)
}

// release requests the end of a hold.
func (l *load) release(u *user, id, who string) {
	l.record(func(h *history.History) { h.Releases = append(h.Releases, history.Release{Job: id, Call: l.now()}) })
	err := l.persist(func() error {
		_, err := u.api.Release(l.ctx, id, who, false)
		return err
	})
	if refusal, ok := errors.AsType[*client.APIError](err); err != nil && (!ok || refusal.Code != "not_releasable") { // a request without a response may have ended it
		l.unlessEnded("release of "+id, err)
	}
}

// seenFree reports whether a device was free in the last read.
func (l *load) seenFree(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.h.Reads)
	return n > 0 && slices.ContainsFunc(l.h.Reads[n-1].Devices, func(d history.Device) bool { return d.ID == id && d.State == "ready" })
}

// job runs a job on any device and follows its output.
func (l *load) job(u *user) bool {
	lines, exit := 1+u.rand.IntN(500), u.exit()
	id, ok := l.submit(u, "job", client.SubmitOptions{Selector: "vram>=1G", Command: l.command(u, lines, exit), Submitter: u.submitter()}, exit)
	return ok && l.watch(u, id, u.mark(), lines)
}

// watch records the output of a job, and waits until the job has ended.
func (l *load) watch(u *user, id, mark string, lines int) bool {
	out, err := l.follow(l.ctx, u.api, id, mark, lines)
	if err != nil {
		l.unlessEnded("output of "+id, err)
		return false
	}
	l.record(func(h *history.History) { h.Outputs = append(h.Outputs, out) })
	return l.ended(u, id)
}

// follow reads the output of a job, which prints its mark with the numbers from 1 to lines.
func (l *load) follow(ctx context.Context, api *client.Client, id, mark string, lines int) (history.Output, error) {
	out := &numbers{o: history.Output{Job: id, Want: lines}, mark: mark}
	var all bytes.Buffer
	o := client.StreamOptions{Stdout: io.MultiWriter(out, &all), Stderr: &all, Gap: func(client.Gap) error { out.o.Gaps++; out.rest = nil; return nil }}
	var end client.StreamEnd
	err := l.persist(func() (err error) {
		o.From, end, err = api.Stream(ctx, id, o)
		return err
	})
	out.o.Masked = l.search("the output of "+id, all.Bytes())
	for _, line := range lostLine.FindAllSubmatch(all.Bytes(), -1) {
		out.o.Lost, _ = strconv.Atoi(string(line[1])) // digits
	}
	out.o.Complete, out.o.Return = end.Complete, l.now()
	return out.o, err
}

// set runs a job on two devices, sometimes on each of two hosts. It would be above the quota, and then wait until no other job
// needs a device.
func (l *load) set(u *user) bool {
	o := client.SubmitOptions{Selector: "vram>=1G", Count: 2, Hosts: 1 + u.rand.IntN(2), Command: l.command(u, 1, 0), Submitter: "ann"}
	id, ok := l.submit(u, "set", o, 0)
	return ok && l.ended(u, id)
}

// program runs a job with the program rc.
func (l *load) program(u *user) bool {
	lines, exit := 1+u.rand.IntN(100), u.exit()
	args := append([]string{"run", "--gpus", "1", "--secret", secretName, "--"}, l.command(u, lines, exit)...)
	cmd, stderr := exec.CommandContext(l.ctx, l.rc, args...), new(bytes.Buffer)
	cmd.Env, cmd.Stderr = l.env, stderr
	out := &numbers{o: history.Output{Job: u.mark(), Want: lines}, mark: u.mark()}
	var stdout bytes.Buffer
	cmd.Stdout = io.MultiWriter(out, &stdout)
	s := history.Submit{Client: u.number, Mark: u.mark(), Kind: "rc", Call: l.now(), Exit: exit}
	_ = cmd.Run()
	if l.ctx.Err() != nil {
		return false
	}
	code := cmd.ProcessState.ExitCode()
	out.o.Masked = l.search("the output of rc run for "+s.Mark, append(stdout.Bytes(), stderr.Bytes()...))
	s.Result, s.Message = &code, strings.ReplaceAll(stderr.String(), maskedLine+"\n", "")
	s.Return, out.o.Return = l.now(), l.now()
	out.o.Gaps = strings.Count(stderr.String(), "bytes of output are missing")
	out.o.Complete = code != history.Unreachable
	l.record(func(h *history.History) {
		h.Submits, h.Outputs = append(h.Submits, s), append(h.Outputs, out.o)
	})
	return true
}

// submit submits a job, sometimes with two requests at once, and returns its ID.
func (l *load) submit(u *user, kind string, o client.SubmitOptions, exit int) (id string, ok bool) {
	o.RequestID = client.NewRequestID()
	s := history.Submit{Client: u.number, Mark: u.mark(), Kind: kind, Exit: exit, Killed: kind == "hold", Call: l.now()}
	s.Preemptible, s.Requeue, s.Keep = o.Preemptible, o.Requeue, o.Keep > 0
	s.Retries, s.After = o.Retries, u.jobsOf(o.After)
	s.Shares = o.VRAMBytes != 0
	if history.IsPart(o.DeviceID) {
		s.Part = o.DeviceID
	}
	if sources := u.jobsOf(o.From); len(sources) == 1 {
		s.From = sources[0]
	} else {
		s.Members = sources
	}
	if kind != "hold" && !s.Keep { // rc again would need the value
		o = withSecret(o)
	}
	var again sync.WaitGroup
	var repeated *wire.Job
	if u.rand.IntN(4) == 0 {
		again.Go(func() { repeated, _ = u.second.Submit(l.ctx, o) })
	}
	var job *wire.Job
	err := l.persist(func() (err error) {
		job, err = u.api.Submit(l.ctx, o)
		return err
	})
	again.Wait()
	if err == nil {
		s.Return = l.now()
		s.IDs = append(s.IDs, job.ID)
		id = job.ID
		if len(job.Devices) == 0 && job.Lease != "" {
			s.Lease, s.Device = leaseNumber(job.Lease), job.DeviceID
		}
	}
	if repeated != nil {
		s.IDs = append(s.IDs, repeated.ID)
		id = repeated.ID
	}
	if id == "" && errors.Is(err, client.ErrNoDevice) {
		l.record(func(h *history.History) { h.Rejected = append(h.Rejected, s.Mark) })
		return "", false
	}
	l.record(func(h *history.History) { h.Submits = append(h.Submits, s) })
	refusal, refused := errors.AsType[*client.APIError](err)
	sourceGone := refused && refusal.Code == wire.CodeSourceGone // with its host
	partGone := refused && refusal.Code == "unknown_device" && s.Part != ""
	if id == "" && !sourceGone && !partGone {
		l.unlessEnded("submit of "+s.Mark, err)
	}
	return id, id != ""
}

// persist repeats a request while no controller responds. How long that takes is not an error: only the progress after the last
// fault has a limit.
func (l *load) persist(request func() error) error {
	for {
		err := request()
		if !errors.Is(err, client.ErrUnreachable) || l.ctx.Err() != nil {
			return err
		}
		l.pause(100 * time.Millisecond)
	}
}

// ended waits until a job has ended.
func (l *load) ended(u *user, id string) bool {
	err := l.persist(func() error {
		_, err := u.api.WaitTerminal(l.ctx, id, 0)
		return err
	})
	if err != nil {
		l.unlessEnded("wait for "+id, err)
		return false
	}
	l.record(func(h *history.History) { h.Ends = append(h.Ends, history.End{Job: id, Return: l.now()}) })
	return true
}

// unlessEnded records an error that a client must not see, unless the clients have been ended.
func (l *load) unlessEnded(what string, err error) {
	if l.ctx.Err() == nil {
		l.problem(fmt.Sprintf("%s: %v", what, err))
	}
}

func (l *load) problem(text string) {
	l.record(func(h *history.History) {
		h.Other = append(h.Other, history.Violation{Text: text, Steps: []history.Step{{From: l.now(), Text: "reported to the client"}}})
	})
}

func (l *load) devices() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.h.Devices
}

// script locks its devices, records in a file and in its output when it has them and when it ends, and prints numbers. The locks
// last until the last process of the job has ended. It prints its secret to stdout, and in two pieces to stderr.
// With SUMS, it also records the checksums of the files in its directory, and of what --setup has built. With OUTPUT, it writes files.
// With VOLUMES, it tries to write to the read-only volume, and writes the outputs of a history.VolumeJob.
// With STEPS, it works in steps that later attempts do not repeat, and exits with 0 at its grace signal.
// With COUNT, its steps increase a counter in its directory, and it calls the rc in SAVE after the second. The
// counter starts at the sum of those of an array. With SERVER, it becomes that program.
const script = `write() { echo "attempt $RC_ATTEMPT $1"; echo "$1 $RC_JOB_ID $RC_LEASE_TOKEN $RC_ATTEMPT $RC_DEVICE" >>"$USES/uses"; }
case $RC_DEVICE in */*) mkdir -p "$USES/${RC_DEVICE%/*}"; esac
exec 8>"$USES/${RC_DEVICE%,*}.lock" 9>"$USES/${RC_DEVICE#*,}.lock"
flock -n 8 && { [ "$RC_DEVICE" = "${RC_DEVICE#*,}" ] || flock -n 9; } || { write conflict; exit 99; }
write begin
s=$CHAOS_SECRET; [ -z "$s" ] || { echo "secret $s"; printf 'secret %s' "${s%-*}" >&2; echo "-${s##*-}" >&2; }
[ -z "$SERVER" ] || exec "$SERVER"
[ -z "$SUMS" ] || find . -type f -exec sha256sum {} + >"$USES/$RC_JOB_ID.sums"
[ -z "$RC_ENV" ] || (cd "$RC_ENV" && sha256sum built) >>"$USES/$RC_JOB_ID.sums"
[ -z "$OUTPUT" ] || { mkdir -p out && cp data/large out/model && echo "$1" >>out/model && echo "$1" >out/last && : >"$USES/$RC_JOB_ID.wrote"; } 2>/dev/null
if [ -n "$VOLUMES" ]; then
	put() { echo $1 | cat data/sample - >out/$1.tmp && sleep 0.1 && mv out/$1.tmp out/$2; }
	touch data/forbidden; put $1 $1 && put $1 latest && : >"$USES/$RC_JOB_ID.wrote"
fi 2>/dev/null
if [ -n "$STEPS" ]; then
	trap 'write signal; exit 0' USR1; done="$USES/$RC_JOB_ID.steps"; : >>"$done"
	while [ "$(wc -l <"$done")" -lt $STEPS ]; do sleep 0.1; echo >>"$done"; done 2>/dev/null
fi
if [ -n "$COUNT" ]; then
	count() { echo "$1 $RC_ATTEMPT $n" >>"$USES/$RC_JOB_ID.counter"; }
	n=0; file=out/counter$NODE_RANK
	for f in from/*/$file; do [ ! -e $f ] || { read v <$f; n=$((n+v)); }; done
	[ ! -e $file ] || read n <$file; count found; mkdir -p out; trap 'write signal; exit 0' USR1
	for _ in $(seq $((COUNT - n))); do
		sleep 0.1; n=$((n+1)); echo $n >next && mv next $file && count wrote || continue
		[ -z "$SAVE" ] || [ $n != 2 ] || ! "$SAVE" save >/dev/null || count saved
	done 2>/dev/null
fi
i=0; while [ $i -lt $2 ]; do i=$((i+1)); echo "$1 $i"; [ $((i % 100)) != 0 ] || sleep 0.1; done
write finish; exit $3`

func (l *load) command(u *user, lines, exit int) []string {
	return []string{"env", "USES=" + l.locks, "sh", "-c", script, "sh", u.mark(), strconv.Itoa(lines), strconv.Itoa(exit)}
}

// markOf returns the mark of a job.
func markOf(j *wire.Job) string {
	if j.Hold != "" { // a task of srun
		return ""
	}
	if strings.HasPrefix(j.Name, "m-") {
		return j.Name
	}
	if n := len(j.Command); n > 3 {
		return j.Command[n-3]
	}
	return j.Reason
}

// lostLine follows the output of a lost attempt, on stderr.
var lostLine = regexp.MustCompile(`rc: attempt (\d+) was lost; the end of its output may be missing`)

// numbers records the lines that a job prints.
type numbers struct {
	o    history.Output
	mark string
	rest []byte // of an incomplete line
}

func (n *numbers) Write(b []byte) (int, error) {
	n.rest = append(n.rest, b...)
	for {
		line, rest, ok := bytes.Cut(n.rest, []byte("\n"))
		if !ok {
			return len(b), nil
		}
		n.rest = rest
		digits, ok := strings.CutPrefix(string(line), n.mark+" ")
		var record history.Use
		if number, err := strconv.Atoi(digits); ok && err == nil {
			n.o.Add(number)
		} else if _, err := fmt.Sscanf(string(line), "attempt %d %s", &record.Attempt, &record.What); err == nil {
			n.o.Records = append(n.o.Records, record)
		} else if n.o.Other == "" && n.o.Gaps == 0 && string(line) != maskedLine {
			n.o.Other = fmt.Sprintf("%.100q", line)
		}
	}
}

// uses reads what the jobs have written about their devices.
func (l *load) uses() (all []history.Use, err error) {
	text, err := os.ReadFile(filepath.Join(l.locks, "uses"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		var use history.Use
		var lease, devices string
		if _, err := fmt.Sscan(line, &use.What, &use.Job, &lease, &use.Attempt, &devices); err != nil {
			return nil, fmt.Errorf("invalid use %q: %w", line, err)
		}
		use.Lease = leaseNumber(lease)
		for use.Device = range strings.SplitSeq(devices, ",") {
			all = append(all, use)
		}
	}
	return all, nil
}

// jobs lists all jobs.
func (l *load) jobs(ctx context.Context, api *client.Client) (all []history.Job, err error) {
	all = []history.Job{}
	err = api.EachJob(ctx, client.JobsOptions{Limit: 200}, func(j *wire.Job) bool {
		job := history.Job{ID: j.ID, Mark: markOf(j), User: j.Submitter, State: j.State, Code: j.Code, Exit: j.ExitCode, Hosts: j.Hosts, Rank: j.Rank, Lease: leaseNumber(j.Lease), Ended: client.Terminal(j)}
		if job.Devices = slices.Clone(j.Devices); len(job.Devices) == 0 && j.DeviceID != "" && j.Kind != model.KindCopy.String() { // the device of a copy only names its host
			job.Devices = []string{j.DeviceID}
		}
		if j.SetupFailed { // the exit code is not that of its program, and only a full disk excuses it
			job.Code = "not_started"
		}
		job.Requeues, job.Preemptions, job.Limit = j.Requeues, j.Preemptions, time.Duration(j.MaxRuntimeSeconds)*time.Second
		job.Refusals, job.Unfetched, job.Member = j.Refusals, j.Unfetched, j.ArrayIndex != nil
		for _, a := range j.EarlierAttempts {
			if a.Code != "host_lost" {
				job.Reported = append(job.Reported, a.Number)
			} else {
				job.Lost++
			}
		}
		if text, err := json.Marshal(j); err == nil {
			l.search("the job "+j.ID, text)
		}
		job.KeptBy, job.NotKept, job.Inherits = j.KeptBy, j.NotKept, cmp.Or(j.HeldAfter, j.TakesOver)
		job.Serves = j.Service != ""
		job.Files, job.Noted = l.foundFiles(j.ID), notedAttempts(j)
		if j.FinishedAt != nil {
			job.Finished = j.FinishedAt.Sub(l.start)
		}
		all = append(all, job)
		return true
	})
	return all, err
}
