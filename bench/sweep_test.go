package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
	"rcd/model"
	"rcd/wire"
)

var (
	sweepRuns  = flag.Int("bench.sweep", 0, "how often to fetch the results of each sweep; 0 measures nothing")
	sweepSmall = flag.Bool("bench.sweep.small", false, "with -bench.sweep, use a tenth of the members, only to check that the rows work")
)

// distantLink has a round trip of 60 ms, and a rate that no tool reaches.
var distantLink = shape{rate: 10_000_000_000 / 8, delay: 30 * time.Millisecond}

const (
	oneLine       = 40 // bytes
	maxRoundTrips = 12 // the goal for 200 results of one line
)

type sweepRow struct {
	name           string
	members, bytes int
	// distant and nearby are the goals, as multiples of rsync's speed.
	distant, nearby float64
}

var sweepRows = []sweepRow{
	{"200 of one line", 200, oneLine, 2, 1},
	{"200 of 200 kB", 200, 200_000, 1.5, 1},
	{"2000 of one line", 2000, oneLine, 1, 0.5},
}

// TestASweepsResults compares rc fetch of an array with rsync from both of its hosts at once.
func TestASweepsResults(t *testing.T) {
	if *sweepRuns == 0 {
		t.Skip("measures only with -bench.sweep N")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("machine: %s", machine(t))
	for _, row := range sweepRows {
		t.Run(row.name, func(t *testing.T) {
			t.Run("on hosts", func(t *testing.T) { measureSweep(t, bin, row) })
			t.Run("stored", func(t *testing.T) { measureSweep(t, bin, row, "--results", "out") })
		})
	}
	t.Run("four users", func(t *testing.T) { measureFourUsers(t, bin, sweepRows[1]) })
}

func measureSweep(t *testing.T, bin e2e.Binaries, row sweepRow, flags ...string) {
	c := startSweepCluster(t, bin)
	s := c.runSweep(e2e.AdminToken, row, flags...)
	if hosts := s.hosts(); len(hosts) != 2 {
		t.Fatalf("the members ran on %v, want two hosts", hosts)
	}
	rsync := startRsyncOfSweep(s)
	leaderBefore := c.resetLeaderMemory()
	var rcMemory, fetchTrips int64
	for _, place := range []struct {
		name    string
		distant bool
		goal    float64
	}{{"60 ms away", true, row.distant}, {"nearby", false, row.nearby}} {
		var ours, theirs []float64
		for range *sweepRuns {
			dir := t.TempDir()
			took, trips := s.over(place.distant, c.controllers, s.bytes, func(at string) {
				memory, err := s.rc(at, dir, "fetch", s.id)
				if err != nil {
					t.Fatal(err)
				}
				rcMemory = max(rcMemory, memory)
			})
			s.verifyFetch(dir)
			ours, fetchTrips = append(ours, took.Seconds()), max(fetchTrips, trips)
			theirs = append(theirs, rsync(place.distant).Seconds())
		}
		relative := report.Median(ours) / report.Median(theirs)
		t.Logf("%s: rc %.2f s, rsync %.2f s, %.2f times rsync's speed", place.name, ours, theirs, 1/relative)
		t.Log(report.Goal("the time relative to rsync "+place.name, relative, 1/place.goal))
	}
	t.Logf("peak memory: rc fetch %d MiB, the leader %d MiB (%d MiB before)", rcMemory>>10, c.leaderMemory()>>10, leaderBefore>>10)
	s.awaitReceipts()

	trips := map[string]int64{"fetch": fetchTrips, "list": s.timeFiles()}
	if left := c.directories(); left != len(s.members) {
		t.Fatalf("the hosts have %d directories, want %d", left, len(s.members))
	}
	trips["delete"] = s.timeFiles("--delete")
	if left := c.directories(); left != 0 {
		t.Errorf("%d directories remain after the deletion", left)
	}
	for _, action := range []string{"fetch", "list", "delete"} {
		if row == sweepRows[0] {
			t.Log(report.Goal("the number of round trips to "+action, float64(trips[action]), maxRoundTrips))
		} else {
			t.Logf("%d round trips to %s", trips[action], action)
		}
	}
}

// measureFourUsers fetches four users' arrays from one host, first one alone and then all at once.
func measureFourUsers(t *testing.T, bin e2e.Binaries, row sweepRow) {
	c := startSweepCluster(t, bin)
	var sweeps []*sweep
	for _, name := range []string{"amy", "bob", "cat", "dan"} {
		token := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", name, "--secret"))
		sweeps = append(sweeps, c.runSweep(token, row, "--select", "host=box"))
	}
	for _, users := range []int{1, len(sweeps)} {
		before := c.resetLeaderMemory()
		var seconds []float64
		for range *sweepRuns {
			dirs, errs := make([]string, users), make([]error, users)
			for i := range dirs {
				dirs[i] = t.TempDir()
			}
			took, _ := c.over(true, c.controllers, users*sweeps[0].bytes, func(at string) {
				var fetches sync.WaitGroup
				for i, s := range sweeps[:users] {
					fetches.Go(func() { _, errs[i] = s.rc(at, dirs[i], "fetch", s.id) })
				}
				fetches.Wait()
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			})
			for i, dir := range dirs {
				sweeps[i].verifyFetch(dir)
			}
			seconds = append(seconds, took.Seconds())
		}
		t.Logf("%d at once, 60 ms away: %.2f s; the leader's peak memory is %d MiB (%d MiB before)", users, seconds, c.leaderMemory()>>10, before>>10)
	}
}

// sweepCluster has three controllers and two hosts.
type sweepCluster struct {
	*e2e.Cluster
	t           *testing.T
	program     string
	controllers []string
}

func startSweepCluster(t *testing.T, bin e2e.Binaries) *sweepCluster {
	const devices = 4 // of each host
	c := &sweepCluster{t: t, program: bin.RC, Cluster: e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: devices, OneFileSystem: true})}
	c.Timeout = 10 * time.Minute
	c.AddHost("other", 2*devices)
	c.WaitHosts()
	c.controllers = followersFirst(c.Cluster)
	return c
}

// over times use, which receives the addresses that lead to servers. If distant is set, it also
// returns the round trips, and fails unless at least minBytes were downloaded over the link.
func (c *sweepCluster) over(distant bool, servers []string, minBytes int, use func(addresses string)) (time.Duration, int64) {
	syscall.Sync()
	if !distant {
		begun := time.Now()
		use(strings.Join(servers, ","))
		return time.Since(begun), 0
	}
	l := newLink(distantLink)
	took := l.serve(c.t, servers, use)
	if l.down.bytes < minBytes {
		c.t.Fatalf("the link carried %d bytes, want at least %d", l.down.bytes, minBytes)
	}
	return took, l.client.Load()
}

// leaderMemory returns the leader's peak resident memory in KiB.
func (c *sweepCluster) leaderMemory() int64 { return counter(c.t, c.Leader().Proc, "status", "VmHWM") }

// resetLeaderMemory lowers leaderMemory to the current use, and returns that.
func (c *sweepCluster) resetLeaderMemory() int64 {
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pidOf(c.t, c.Leader().DataDir)), []byte("5"), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return c.leaderMemory()
}

// directories counts the job directories on all hosts.
func (c *sweepCluster) directories() (n int) {
	for _, host := range c.Hosts {
		for _, root := range []string{"/files", "-files"} {
			found, _ := filepath.Glob(host.DataDir + root + "/j-*") // the pattern is valid
			n += len(found)
		}
	}
	return n
}

// sweep is an array that has ended. Each member has written the file out/result.
type sweep struct {
	*sweepCluster
	token, id string
	members   []wire.ArrayMember
	source    string // has each member's result, named after its index
	bytes     int    // of all results
}

// runSweep runs an array as the owner of token. With --results, it also waits for the uploads.
func (c *sweepCluster) runSweep(token string, row sweepRow, flags ...string) *sweep {
	if *sweepSmall {
		row.members /= 10
	}
	s := &sweep{sweepCluster: c, token: token, source: c.SharedDir(), bytes: row.members * row.bytes}
	random := rand.NewChaCha8(sha256.Sum256([]byte(token))) // so that users have different results
	for i := range row.members {
		data := make([]byte, row.bytes)
		_, _ = random.Read(data) // never fails
		if row.bytes == oneLine {
			data = fmt.Appendf(nil, "loss %x\n", data[:(oneLine-len("loss \n"))/2])
			s.bytes = 0 // text may be compressed
		}
		writeWithParents(c.t, filepath.Join(s.source, strconv.Itoa(i)), data)
	}
	run := slices.Concat([]string{"run", "--detach", "--sync", localTree(c.t, "touch code"), "--each", fmt.Sprint("i=0-", row.members-1)},
		flags, []string{"--", "sh", "-ec", "mkdir out; cp " + s.source + "/{i} out/result"})
	s.id = strings.TrimSpace(s.output(run...))
	s.output("wait", s.id)
	c.Eventually("the stored results", func() error {
		var list wire.ArrayMembers
		_, body, err := c.Get(c.Leader(), "/v1/arrays/"+s.id+"/members")
		if err := errors.Join(err, json.Unmarshal(body, &list)); err != nil {
			return err
		}
		s.members = list.Members
		for _, m := range s.members {
			if stored := m.Work.StoredVersion(); slices.Contains(flags, "--results") && (stored == nil || !stored.Complete) {
				return fmt.Errorf("%s has not stored its results", m.JobID)
			}
		}
		return nil
	})
	if len(s.members) != row.members {
		c.t.Fatalf("the array has %d members, want %d", len(s.members), row.members)
	}
	return s
}

func writeWithParents(t *testing.T, path string, data []byte) {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644)); err != nil {
		t.Fatal(err)
	}
}

// output runs rc as the sweep's owner, and returns its stdout.
func (s *sweep) output(args ...string) string {
	cmd, stdout, stderr := s.RC(s.t.Context(), args...)
	cmd.Env = append(cmd.Env, "RC_TOKEN="+s.token)
	if err := cmd.Run(); err != nil {
		s.t.Fatalf("rc %q: %v\n%s", args, err, stderr)
	}
	return stdout.String()
}

// rc runs rc over TLS in dir, which is also its home, so that it has no cache. It returns the peak
// resident memory in KiB.
func (s *sweep) rc(controllers, dir string, args ...string) (memory int64, err error) {
	env := append(s.Env(s.token), "HOME="+dir, "RC_CONTROLLER="+controllers, "RC_CA_PIN="+s.Pin())
	_, memory, err = runWithPeakMemory(s.t.Context(), dir, env, s.program, args...)
	return memory, err
}

// runWithPeakMemory returns a program's stdout and its peak resident memory in KiB. The peak comes
// from GNU time, because a direct child inherits the test's peak.
func runWithPeakMemory(ctx context.Context, dir string, env []string, program string, args ...string) (stdout string, memory int64, _ error) {
	cmd := exec.CommandContext(ctx, "time", slices.Concat([]string{"-f", "\n%M", program}, args)...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stderr = dir, env, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", 0, fmt.Errorf("%s %q: %w\n%s", filepath.Base(program), args, err, &stderr)
	}
	words := strings.Fields(stderr.String())
	memory, err = strconv.ParseInt(words[len(words)-1], 10, 64)
	return string(out), memory, err
}

// timeFiles logs the time of rc files from 60 ms away, and returns its round trips.
func (s *sweep) timeFiles(flags ...string) int64 {
	args, dir := append([]string{"files", s.id}, flags...), s.t.TempDir()
	took, trips := s.over(true, s.controllers, 1, func(at string) {
		if _, err := s.rc(at, dir, args...); err != nil {
			s.t.Fatal(err)
		}
	})
	s.t.Logf("rc %s, 60 ms away: %.2f s", strings.Join(args, " "), took.Seconds())
	return trips
}

// awaitReceipts fails unless all members come to count as fetched.
func (s *sweep) awaitReceipts() {
	s.Eventually("the receipts", func() error {
		if left := s.output("files", "--unfetched", "-o", "name"); left != "" {
			return fmt.Errorf("%d results are unfetched", strings.Count(left, "\n"))
		}
		return nil
	})
}

func hostOf(m wire.ArrayMember) string {
	host, _ := model.SplitDeviceID(m.DeviceID)
	return host
}

func (s *sweep) hosts() (hosts []string) {
	for _, m := range s.members {
		if !slices.Contains(hosts, hostOf(m)) {
			hosts = append(hosts, hostOf(m))
		}
	}
	return hosts
}

func (s *sweep) resultOf(m wire.ArrayMember) []byte {
	data, err := os.ReadFile(filepath.Join(s.source, strconv.Itoa(m.Index)))
	if err != nil {
		s.t.Fatal(err)
	}
	return data
}

// verifyFetch compares the results in the array's directory below dir with their sources, and then
// empties dir.
func (s *sweep) verifyFetch(dir string) {
	for _, m := range s.members {
		got, err := os.ReadFile(filepath.Join(dir, s.id, m.JobID, "out/result"))
		if err != nil || !bytes.Equal(got, s.resultOf(m)) {
			s.t.Fatalf("the result of %s is wrong: %d bytes, error %v", m.JobID, len(got), err)
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		s.t.Fatal(err)
	}
}

// startRsyncOfSweep serves a copy of each host's results over SSH. It returns a function that times
// their download, with one rsync for each host.
func startRsyncOfSweep(s *sweep) func(distant bool) time.Duration {
	remote := s.t.TempDir()
	for _, m := range s.members {
		writeWithParents(s.t, filepath.Join(remote, hostOf(m), m.JobID, "out/result"), s.resultOf(m))
	}
	l := &loop{t: s.t, env: []string{"PATH=" + os.Getenv("PATH"), "REMOTE=" + remote}}
	sshd := l.startSSH(s.Cluster)
	script := `export RSYNC_RSH="` + sshWithAES + `"; mkdir ` + s.id + `
		for host in ` + strings.Join(s.hosts(), " ") + `; do rsync -a "${AT%:*}:$REMOTE/$host/" ` + s.id + ` & started="$started $!"; done
		for pid in $started; do wait $pid; done`
	return func(distant bool) time.Duration {
		l.project = s.t.TempDir()
		took, _ := s.over(distant, []string{sshd}, s.bytes, func(at string) { l.run(at, script) })
		s.verifyFetch(l.project)
		return took
	}
}
