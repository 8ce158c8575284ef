package stored

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/agent/state"
	"rcd/fsm/command"
	"rcd/internal/testing/base"
	"rcd/internal/testing/exe"
	"rcd/internal/version"
	"rcd/jepsen/e2e"
	"rcd/model"
	"rcd/wire"
)

var write = flag.String("stored.write", "", "write the data of this commit with its own programs, and then test it")

// TestStoredDataOpensWhole opens the data of the newest release, or of the commit in -stored.write.
func TestStoredDataOpensWhole(t *testing.T) {
	if programs := os.Getenv(programsVariable); programs != "" {
		writeArchive(t, *write, programs)
		return
	}
	commits := storedCommits(t)
	if *write != "" {
		i := slices.IndexFunc(commits, func(commit string) bool { return strings.HasPrefix(commit, *write) })
		if i < 0 {
			t.Fatalf("the commit %q is not released; add it to scripts/released", *write)
		}
		programs, err := base.Programs(commits[i])
		must(t, err)
		must(t, isolate(programs, "-test.run=^"+t.Name()+"$", "-stored.write="+commits[i]))
		commits = commits[i : i+1]
	}
	testArchives(t, commits[len(commits)-1:])
}

func TestStoredDataOfOlderReleasesOpensWhole(t *testing.T) {
	commits := storedCommits(t)
	testArchives(t, commits[:len(commits)-1])
}

// storedCommits returns the base and the released commits, oldest first.
func storedCommits(t *testing.T) []string {
	oldest, err := base.Oldest()
	must(t, err)
	released, err := base.Released()
	must(t, err)
	return append([]string{oldest}, released...)
}

func testArchives(t *testing.T, commits []string) {
	bin := currentPrograms(t)
	for _, commit := range commits {
		for name, test := range map[string]func(*opened){
			"controllers": (*opened).testControllers,
			"agent":       (*opened).testAgent,
			"backup":      (*opened).testBackup,
			"login":       (*opened).testLogin,
		} {
			t.Run(commit[:8]+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(open(t, bin, commit))
			})
		}
	}
}

// currentPrograms builds rc and rcd, and patches rcd so that it cannot find these files:
//
//   - /etc/machine-id. A cluster rejects a known host that connects from another machine. Without
//     this file, the agent uses the machine ID in its archived data directory.
//   - /etc/passwd. Volumes are stored in the home directory of the account that runs jobs. Without
//     this file, the agent takes that directory from $HOME.
//
// Hiding the real files would require root on some systems, so the patch changes their paths in a
// copy of the binary instead.
func currentPrograms(t *testing.T) e2e.Binaries {
	bin, err := e2e.Build(t.TempDir())
	must(t, err)
	data, err := os.ReadFile(bin.RCD)
	must(t, err)
	program := string(data)
	// Each replacement has the same length as the original, so that the binary stays valid.
	for path, missing := range map[string]string{"/etc/machine-id": "/dev/null/no-id", "/etc/passwd": "/proc/no/db"} {
		if !strings.Contains(program, path) {
			t.Fatalf("rcd does not contain %q; find another way to hide that file from the agent", path)
		}
		program = strings.ReplaceAll(program, path, missing)
	}
	bin.RCD = filepath.Join(t.TempDir(), "rcd")
	must(t, exe.Write(bin.RCD, program))
	return bin
}

// opened is a copy of the data of a commit, with the current programs.
type opened struct {
	*site
	old   shown
	moved *strings.Replacer // from storedAddresses to those of the site
}

func open(t *testing.T, bin e2e.Binaries, commit string) *opened {
	o := &opened{site: newSite(t, bin, t.TempDir())}
	var pairs []string
	for id, address := range storedAddresses {
		pairs = append(pairs, address, o.listen[id])
	}
	o.moved = strings.NewReplacer(pairs...)
	unpack(t, commit, o.dir, o.moved)
	text, err := os.ReadFile(o.path(shownFile))
	must(t, err)
	o.old = decode[shown](t, string(text))
	if list, found := o.old.API[fewerJobs]; found {
		o.old.API[allJobs] = list
		delete(o.old.API, fewerJobs)
	}
	const levelPrivateOutput = command.LevelUmask
	if o.oldLevel() < levelPrivateOutput {
		o.old.makePrivate()
	}
	o.token = o.old.AdminToken
	return o
}

// upgradeControllers starts the controllers, and waits until they have raised the feature level.
func (o *opened) upgradeControllers() {
	o.t.Helper()
	o.startControllers()
	poll.True(o.t, "the new feature level", func() bool {
		return read[wire.Members](o.site, "/v1/members").FeatureLevel > version.PreviousLevel
	})
}

// testControllers: each controller has the complete lease table and the output of jobs, without any host.
func (o *opened) testControllers() {
	for args, old := range o.old.Offline {
		for _, job := range o.oldJobs() {
			if job.Kind == model.KindCopy.String() { // the old programs have shown it on a device, which it never had
				assigned := job.ID + " of ann was assigned to "
				old = strings.ReplaceAll(old, assigned+"box:gpu0", assigned+"box")
			}
		}
		compare(o.t, "rcd "+args, old, o.rcd(strings.Fields(args)...), "file")
	}
	o.webhooks.open()
	o.upgradeControllers()
	for _, o.asked = range controllers {
		for path, old := range o.old.API {
			switch {
			case strings.HasPrefix(path, "/v1/audit") && o.asked != "c2": // each controller has its own part of the log
			case path == "/v1/members": // upgraded controllers report again
				compare(o.t, o.asked+": "+path, old, o.get(path), "supports", "build", "since", "feature_level")
			case path == "/v1/tokens":
				compare(o.t, o.asked+": "+path, o.withoutSignIns(old), o.withoutSignIns(o.get(path)), "last_used")
			case path == "/v1/people":
				o.comparePeople(old)
			default:
				compare(o.t, o.asked+": "+path, old, o.get(path))
			}
		}
		o.compareOutput()
		o.expectUnfinished()
		o.expectPipelines()
		o.expectTeams()
	}
	o.expectJournal()
	o.expectSeparation()
	for id, old := range o.old.Webhooks {
		poll.True(o.t, "the webhook "+id, func() bool { return o.webhooks.received()[id] != "" })
		if len(o.old.Pipelines) > 0 && len(o.old.Projects) == 0 { // at feature levels 4 and 5, the kept jobs have results, which the old advice has dropped
			old = regexp.MustCompile(`without queueing: rc again j-\d+`).ReplaceAllString(old, "$0 --resume")
		}
		compare(o.t, "webhook "+id, old, o.webhooks.received()[id])
	}
	// The request ID is known, so this returns the same jobs.
	compare(o.t, "a repeated submit", o.old.Batch.Response, o.post(batchPath, o.old.Batch.Request))
	o.undoDeletion()
	o.usePipelinesWithoutHosts()
	o.runOnNewHost()
	o.expectStillBound()
}

// undoDeletion deletes the history and changes a quota, and gets both back from the backup.
func (o *opened) undoDeletion() {
	o.admin("quota", "unset", "*")
	o.admin("settings", "max_finished", "0")
	o.createToken("viewer", "brief", "--secret", "--ttl", "1s") // when it expires, the leader prunes without waiting for its interval
	poll.True(o.t, "the deletion of the history", func() bool {
		return !slices.ContainsFunc(read[wire.JobList](o.site, allJobs).Jobs, func(job wire.Job) bool {
			return job.FinishedAt != nil && !o.isSource(job.ID) && job.Kind != "copy" // a recent one stays for its client
		})
	})
	o.admin("raft", "snapshot", "restore", backupFile, "--yes")
	for _, path := range []string{allJobs, "/v1/settings", "/v1/quotas"} {
		compare(o.t, "after a restore: "+path, o.old.API[path], o.get(path))
	}
}

func (o *opened) compareOutput() {
	o.t.Helper()
	defer func(admin string) { o.token = admin }(o.token)
	o.token = o.annsToken()
	for path, old := range o.old.Output {
		if current := o.get(path); !sameOutput(old, current) {
			o.t.Errorf("%s: %s is %q, was %q", o.asked, path, current, old)
		}
	}
}

// oldJobs returns all jobs, newest first.
func (o *opened) oldJobs() []wire.Job { return decode[wire.JobList](o.t, o.old.API[allJobs]).Jobs }

// runOnNewHost adds a host whose device has some labels, and runs a job there.
func (o *opened) runOnNewHost(labels ...string) {
	o.t.Helper()
	host := fmt.Sprintf("new-%d-%d", os.Getpid(), newHosts.Add(1)) // see lockHost
	o.addHost(host, "[{name: gpu0, kind: simulated, labels: {"+strings.Join(labels, ", ")+"}}]")
	o.runNewJob(host + ":gpu0")
}

var newHosts atomic.Int32

// runNewJob runs a job, which must get higher numbers than all stored ones.
func (o *opened) runNewJob(device string) {
	o.t.Helper()
	id := strings.TrimSpace(o.admin("run", "-d", device, "--detach", "--", "sh", "-c", "echo new"))
	job := o.expectEnd(id, "succeeded", "new\n")
	for _, old := range o.oldJobs() {
		if number(job.ID) <= number(old.ID) || number(job.Lease) <= number(old.Lease) {
			o.t.Errorf("the new job %s with the lease %s does not follow %s with %s", job.ID, job.Lease, old.ID, old.Lease)
		}
	}
}

// number returns the number in the ID of a job or a lease, or 0 for "".
func number(id string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimLeft(id, "jl-"), 10, 64)
	return n
}

func (o *opened) expectEnd(id, state, output string) wire.Job {
	o.t.Helper()
	job := o.waitJob(id, state)
	if got := o.logsOf(job); got != output {
		o.t.Errorf("the output of %s is %q, want %q", id, got, output)
	}
	return job
}

// logsOf reads a job's logs as its owner, who is ann or the administrator.
func (o *opened) logsOf(job wire.Job) string {
	o.t.Helper()
	if job.Submitter == "ann" {
		return o.ann("logs", job.ID)
	}
	return o.admin("logs", job.ID)
}

// testAgent: the agent starts as after a power cut. It reports what has happened to its jobs, and has their output
// and files.
func (o *opened) testAgent() {
	o.checkFence()
	o.relocate()
	for _, id := range controllers { // so that only the agent has the output
		must(o.t, os.Rename(o.path(id, "output"), o.path(id+"-output")))
	}
	o.lockHost()
	o.upgradeControllers()
	// Take over the kept devices before shortening the timeouts, which make the host unreachable.
	repeated := o.takeOverKept()
	// A host with leases is admitted from another boot only after both timeouts expire.
	o.admin("settings", "unknown_silence_ms", "5s")
	o.admin("settings", "holdoff_ms", "10s")
	o.startAgent(agentDir, o.old.Devices)

	jobs := o.old.Jobs
	if job := o.expectEnd(jobs.Unacknowledged, "failed", "begin\nend\n"); job.ExitCode == nil || *job.ExitCode != 5 {
		o.t.Errorf("the unacknowledged result is %q, want exit code 5", job.Message)
	}
	o.admin("settings", "unknown_silence_ms", "1h") // so that a late heartbeat does not fail rc cp
	o.expectEnd(jobs.Interrupted, "lost", "step 1\n")
	o.waitJob(jobs.Hold, "lost")
	o.expectEnd(jobs.Queued, "succeeded", "fold 7\n")
	for _, u := range o.old.Unfinished {
		o.expectContinued(u)
	}
	for _, p := range o.old.Pipelines {
		o.expectPipelineContinued(p)
	}
	for _, id := range repeated {
		o.expectEnd(id, "succeeded", "corrected\n")
	}
	for _, job := range o.oldJobs() {
		if job.Host() != agentDir {
			delete(o.old.Output, outputPath(job.ID))
		}
	}
	o.compareOutput()
	o.expectUnfetched()
	o.ann("cp", jobs.Synced+":result", "result")
	if text, err := os.ReadFile(o.path("result")); string(text) != "uploaded and changed\n" {
		o.t.Errorf("the file of %s contains %q: %v", jobs.Synced, text, err)
	}
	o.useTeams()
	defer o.makeRemovable()
	o.useProjects()
	o.useMirrors()
	o.useVolumes()
	o.useCheckpoint()
	o.useFetchRecords()
	o.runNewJob("box:gpu0")
	defer func() {
		if log := o.log(agentDir); strings.Contains(log, "level=ERROR") {
			o.t.Errorf("the agent has logged an error:\n%s", log)
		}
	}()
	o.runWithVolumes()
}

// checkFence reads the agent's state as the agent does, because no command shows it. It must not let a stored
// job start again, and must know the cluster.
func (o *opened) checkFence() {
	store, _, problems, err := state.Open(o.path(agentDir), "")
	must(o.t, errors.Join(append(problems, err)...))
	highest := map[string]uint64{}
	for _, job := range o.oldJobs() {
		if job.Host() != agentDir || job.StartedAt == nil || job.Kind == model.KindCopy.String() {
			continue
		}
		for id := range strings.SplitSeq(job.DeviceID, ",") {
			_, device := model.SplitDeviceID(id)
			highest[device] = max(highest[device], number(job.Lease))
			claim := state.Claim{Lease: number(job.Lease)}
			if job.Hold != "" {
				claim.Inside = number(job.ID)
			}
			if store.Fence().Check([]string{device}, claim) == state.FenceOpen {
				o.t.Errorf("the fence lets %s start again on %s", job.ID, device)
			}
		}
	}
	if begun := store.Fence().Begun; !maps.Equal(begun, highest) {
		o.t.Errorf("the fence has the leases %v, want %v", begun, highest)
	}
	if c := store.Cluster(); c.ClusterID != o.old.ClusterID || c.Generation == 0 || c.Term == 0 || len(c.Controllers) == 0 {
		o.t.Errorf("the agent knows the cluster as %+v, want %s", c, o.old.ClusterID)
	}
}

// lockHost waits for other runs of this test on the machine, because an agent does not start beside another one for
// the same host of the same cluster. The kernel releases an abstract socket with its process.
func (o *opened) lockHost() {
	poll.NoError(o.t, "the end of another run of this test", func() error {
		lock, err := net.Listen("unix", "@rc-stored-"+o.old.ClusterID)
		if err == nil {
			o.t.Cleanup(func() {
				o.close()
				must(o.t, lock.Close())
			})
		}
		return err
	})
}

// testBackup: the backup replaces a lost cluster.
func (o *opened) testBackup() {
	compare(o.t, "rc raft snapshot inspect", o.old.Backup, o.admin("raft", "snapshot", "inspect", backupFile, "-o", "json"))
	must(o.t, os.RemoveAll(o.path("c1")))
	must(o.t, os.RemoveAll(o.path("c1.member")))
	o.token = "token-of-the-new-cluster"
	o.startController("c1", "RC_TOKENS="+o.token+":admin")
	o.waitServing("c1")
	poll.True(o.t, "the feature level of the controller", func() bool {
		m := read[wire.Members](o.site, "/v1/members")
		return len(m.Members) == 1 && m.Members[0].Supports == m.FeatureLevel
	})
	o.admin("raft", "snapshot", "restore", backupFile, "--yes", "--queue")
	o.token = o.old.AdminToken

	// Lifetimes include the time since the backup, so the history ends after finished_age_ms, which is at its maximum.
	retention := time.Duration(decode[wire.Settings](o.t, o.old.API["/v1/settings"]).Settings["finished_age_ms"]) * time.Millisecond
	expired := time.Since(o.old.Written) > retention-24*time.Hour
	for path, old := range o.old.API {
		switch {
		case path == "/v1/members" || strings.HasPrefix(path, "/v1/audit"): // they belong to the new cluster
		case path == "/v1/tokens":
			o.compareLastingTokens(decode[[]wire.Token](o.t, old))
		case path == "/v1/people":
			o.comparePeople(old)
		case expired && (strings.HasPrefix(path, "/v1/jobs") || strings.HasSuffix(path, "/describe")): // undoDeletion still restores them
		case strings.HasPrefix(path, "/v1/services/"): // a restore stops a service without a running job
			current := o.get(path)
			if service := decode[wire.Service](o.t, current); service.State != "stopped" {
				o.t.Errorf("the restored service is not stopped: %+v", service)
			}
			if !expired { // else its last job is deleted
				compare(o.t, path, old, current, "state", "reason", "since")
			}
		case path == "/v1/hosts": // they have not registered with the new cluster
			compare(o.t, path, old, o.get(path), "state")
		default:
			compare(o.t, path, queueByUser(o.t, path, o.withoutHosts(path, old)), queueByUser(o.t, path, o.get(path)), "device.state", "waiting", "expected_starts", "queue_position")
		}
	}
	o.expectWaitsForFiles()
	o.runOnNewHost()
}

// compareLastingTokens requires the tokens that never expire.
func (o *opened) compareLastingTokens(old []wire.Token) {
	current := read[[]wire.Token](o.site, "/v1/tokens")
	for _, token := range old {
		same := func(other wire.Token) bool {
			other.LastUsed = min(other.LastUsed, token.LastUsed) // this test may have used it since
			return other == token
		}
		if token.ExpiresAt == nil && !slices.ContainsFunc(current, same) {
			o.t.Errorf("the token %+v is missing in %+v", token, current)
		}
	}
}

// testLogin: rc finds and trusts the cluster, and is the same user.
func (o *opened) testLogin() {
	o.upgradeControllers()
	// "context list" comes first, because each request updates the addresses in the login.
	for _, args := range slices.Sorted(maps.Keys(o.old.Login)) {
		compare(o.t, "rc "+args, o.moved.Replace(o.old.Login[args]), o.ann(strings.Fields(args)...))
	}
	o.ann("kill", o.old.Jobs.Queued) // only its owner may
	o.waitJob(o.old.Jobs.Queued, "killed")
	o.useSignIns()
}
