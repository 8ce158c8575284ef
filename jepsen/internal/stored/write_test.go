package stored

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/fsm/command"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/wire"
)

const boxDevices = `{name: gpu0, kind: simulated, max_runtime: 48h, labels: {vram: 80G, rack: r7}},
  {name: gpu1, kind: simulated, labels: {vram: 80G}}, {name: gpu2, kind: simulated, labels: {vram: 40G}},
  {name: gpu3, kind: simulated}, {name: gpu4, kind: simulated}`

const spareDevices = "[{name: gpu0, kind: simulated, labels: {vram: 80G}}, {name: gpu1, kind: simulated}]"

// storedDir is where the programs of a commit have written their files.
const storedDir = "/srv"

// writer lets the programs of a commit store some of everything.
type writer struct {
	*site
	shown
	filler string // the token that fills the log
}

// writeArchive writes the archive of a commit. It runs in the namespaces of isolate.
func writeArchive(t *testing.T, commit, programs string) {
	repository, err := os.OpenRoot(".") // the only way out of the new root directory
	must(t, err)
	w := &writer{site: newSite(t, enterMachine(t, programs), storedDir), shown: shown{Written: time.Now().UTC()}}
	w.listen = storedAddresses
	provider := startProvider(t)

	w.found()
	w.configure("1h")
	w.endJobs()
	w.startJobs()
	w.leaveUnfinished("snapshot", "box:gpu5", "box:gpu6")
	w.leavePipeline("snapshot")
	w.leaveTeam("snapshot")
	w.leaveProject("snapshot")
	w.leaveMirror("snapshot", smallFormat)
	w.leaveVolumes()
	w.leaveCheckpoint()
	w.leaveCheckout()
	w.leaveIssuer(provider, "snapshot")
	w.leaveParts("snapshot")
	w.admin("drain", "spare", "--reason", "new fans", "--deadline", "1h", "--detach")
	// A controller writes a snapshot after 8,192 entries. Those that join afterwards have no earlier ones.
	w.fillLog("a snapshot", 8200, func() bool { return w.status().LastSnapshot > 0 })
	w.addControllers()
	w.admin("undrain", "spare")
	w.configure("2h")
	w.endJobs()
	w.leavePipeline("log")
	w.leaveTeam("log")
	w.leaveProject("log")
	w.leaveMirror("log", largeFormat)
	w.leaveVolumeArray()
	w.leaveIssuer(provider, "log")
	w.leaveParts("log")
	w.admin("drain", "spare", "--reason", "new disks", "--deadline", "2h", "--detach")
	w.leaveUnfinished("log", "box:gpu7", "box:gpu8")
	w.leaveWork()
	// The next checkpoint has the digest of all this, which rcd log verify compares with its replay.
	checkpoint := (w.status().FSMIndex/1000 + 1) * 1000
	w.fillLog("a checkpoint", checkpoint+1, func() bool {
		return strings.Contains(w.get(fmt.Sprintf("/v1/raft/log?kind=checkpoint&since=%d", checkpoint)), `"checkpoint"`)
	})
	w.admin("raft", "snapshot", "save", backupFile)

	w.showJournal()
	w.showRunning()
	for _, id := range slices.Backward(controllers) {
		w.stop(id, syscall.SIGTERM)
	}
	w.showStopped()
	// The shims of running jobs are not stopped, so their files are as after a power cut.
	files := readFiles(t, w.dir, append([]string{agentDir, loginDir, backupFile}, controllers...)...)
	if len(w.Issuers) > 0 {
		files = append(files, readFiles(t, w.dir, peopleDir)...)
	}
	if w.Volumes != nil {
		files = append(files, readFiles(t, w.dir, managedVolumes, volumeRecords, existingVolume)...)
	}
	if w.Checkout != nil {
		files = append(files, readFiles(t, w.dir, sharedVolume)...)
	}
	w.showWebhooks()

	text, err := json.MarshalIndent(w.shown, "", " ")
	must(t, err)
	files = append(files, file{shownFile, 0o600, text})
	var system unix.Utsname
	must(t, unix.Uname(&system))
	for _, f := range files {
		if bytes.Contains(f.data, []byte(unix.ByteSliceToString(system.Release[:]))) {
			t.Fatalf("%s names the kernel of this machine, because a probe was late; try again on an idle machine", f.name)
		}
	}
	must(t, repository.WriteFile(archivePath(commit), pack(t, files), 0o644))
}

func (w *writer) status() wire.RaftStatus { return read[wire.RaftStatus](w.site, "/v1/raft/status") }

// found starts a cluster of one controller with two hosts, and logs in.
func (w *writer) found() {
	w.token = "token-of-the-installation"
	w.startController("c1", "RC_TOKENS="+w.token+":admin")
	w.waitServing("c1")
	w.AdminToken = w.createToken("admin", "operator", "--secret").Token
	w.token = w.AdminToken
	w.filler = w.createToken("admin", "script", "--secret").Token
	w.ClusterID = w.status().ClusterID
	// Without their agents, the devices keep their state for as long as a test takes.
	w.admin("settings", "write_off_after_ms", "2h")
	w.admin("settings", "unknown_after_ms", "1h")
	w.admin("settings", "unknown_silence_ms", "1h")
	w.admin("settings", "finished_age_ms", "3650d")

	for _, host := range []string{agentDir, "spare"} {
		w.describeHost(host)
	}
	devices := boxDevices
	if w.supports(command.LevelRequeue) {
		devices += moreDevices
	}
	if w.supports(command.LevelResults) {
		devices += pipelineDevices
	}
	w.Devices = "[" + devices + "]"
	w.addHost(agentDir, w.Devices)
	w.addHost("spare", spareDevices)
	must(w.t, os.Mkdir(w.path(loginDir), 0o700))
	w.ann("login", w.createToken("client", "ann").JoinCode, "--name", "lab")
}

// describeHost writes the notes of a host, and a probe that hides the kernel of this machine.
func (w *writer) describeHost(host string) {
	w.write("etc/"+host+"/host.md", "Data sets are in /data.\n")
	w.write("etc/"+host+"/host.d/gpu0.md", "This one is for short jobs.\n")
	must(w.t, os.Mkdir(w.path("etc", host, "probe.d"), 0o700))
	must(w.t, exe.Write(w.path("etc", host, "probe.d", "site"), "#!/bin/sh\necho '{\"kernel\": \"6.1.0\", \"gpu0.slot\": 3}'\n"))
}

// configure changes settings, quotas and tokens. Like endJobs, it runs before the snapshot and after it.
func (w *writer) configure(duration string) {
	w.admin("settings", "aging_ms", duration)
	w.admin("quota", "set", "*", "--devices", "6")
	w.admin("quota", "set", "user-"+duration, "--devices", "2")
	w.createToken("viewer", "monitor-"+duration, "--secret", "--ttl", duration)
	w.createToken("client", "invited-"+duration, "--ttl", duration)
	flags := []string{"--secret"}
	if w.supports(command.LevelRevokedNames) {
		flags = append(flags, "--same-user")
	}
	w.createToken("client", "revoked", flags...)
	w.admin("token", "revoke", "revoked")
}

// submit returns the ID of a job or hold of ann.
func (s *site) submit(verb string, args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(s.ann(append([]string{verb, "--detach"}, args...)...))
}

// endJobs runs jobs that end in different ways.
func (w *writer) endJobs() {
	w.ann("run", "--select", "rack=r7", "--env", "SEED=1", "--priority", "3", "--cwd", "/tmp", "--max-runtime", "1h", "--idle-timeout", "10m",
		"--grace-signal=USR1@2m", "--retries", "2", "--notify=ann,bob", "--", "sh", "-c", `echo "seed $SEED"; echo warning >&2; printf 'ü\0\033[1m'`)
	w.annExits(3, "run", "-d", "box:gpu0", "--", "sh", "-c", "echo failing; sleep 300 & exit 3")
	w.annExits(128+9, "run", "-d", "box:gpu1", "--", "sh", "-c", "kill -9 $$")
	w.annExits(127, "run", "-d", "box:gpu1", "--", "no-such-program")
	w.waitJob(strings.TrimSpace(w.admin("run", "--detach", "-d", "box:gpu0", "--max-runtime", "1s", "--", "sleep", "300")), "killed")
	w.ann("run", "--count", "2", "--select", "vram>=80G", "--", "sh", "-c", "echo two devices")
	w.ann("run", "--hosts", "2", "--count", "1", "--select", "vram>=80G", "--", "sh", "-c", "echo two hosts; sleep 1") // db499fbe cancels ranks that start after the end of rank 0
	w.write("project/input", "uploaded\n")
	w.Jobs.Synced = w.submit("run", "-d", "box:gpu0", "--sync", "project", "--", "sh", "-c", `read line < input; echo "$line and changed" > result`)
	w.waitJob(w.Jobs.Synced, "succeeded")

	hold := w.submit("hold", "box:gpu0", "--ttl", "1h", "--reason", "profiling")
	w.ann("exec", hold, "--", "sh", "-c", "echo inside")
	w.ann("kill", w.submit("run", "-d", "box:gpu0", "--", "sh", "-c", "echo cancelled"))
	w.ann("release", hold)

	killed := w.submit("run", "-d", "box:gpu0", "--", "sleep", "300")
	w.waitJob(killed, "running")
	w.admin("kill", killed)
	w.waitJob(killed, "killed")

	w.post("/v1/devices/box:gpu0/fault", `{"reason": "too hot"}`)
	w.admin("clear", "box:gpu0")
}

// startJobs adds what is unfinished in the snapshot.
func (w *writer) startJobs() {
	w.Jobs.Hold = w.submit("hold", "box:gpu2", "--ttl", "8h", "--reason", "notebook", "--notify=ann")
	w.waitJob(w.Jobs.Hold, "running")
	w.Jobs.Queued = w.submit("run", "-d", "box:gpu2", "--env", "FOLD=7", "--", "sh", "-c", `echo "fold $FOLD"`)
	w.post("/v1/devices/box:gpu4/fault", `{"reason": "the fan is broken"}`)
}

func (w *writer) addControllers() {
	code := w.createToken("controller", "controller").JoinCode
	for _, id := range controllers[1:] {
		w.rcd("join", code, "--data", w.path(id))
		w.startController(id)
	}
	poll.True(w.t, "three voters", func() bool { return len(w.status().Voters) == len(controllers) })
	w.admin("ca", "rotate")
}

// leaveWork adds what is unfinished in the log, and stops the agents.
func (w *writer) leaveWork() {
	w.ann("extend", w.Jobs.Hold, "1h")
	w.Jobs.Inside = w.submit("run", "--in", w.Jobs.Hold, "--", "sh", "-c", "echo in the hold")
	w.waitJob(w.Jobs.Inside, "succeeded")
	w.Jobs.Interrupted = w.submit("run", "-d", "box:gpu3", "--", "sh", "-c", "echo step 1; sleep 3600")
	w.Jobs.Unacknowledged = w.submit("run", "-d", "box:gpu1", "--", "sh", "-c", "echo begin; until [ -e /srv/end ]; do sleep 0.1; done; echo end; exit 5")
	for _, id := range []string{w.Jobs.Interrupted, w.Jobs.Unacknowledged} {
		w.waitJob(id, "running")
		poll.True(w.t, "output of "+id, func() bool { return w.ann("logs", id) != "" })
	}
	job := `{"device_id": "spare:gpu0", "command": ["sh"], "submitter": "operator", "stdio": "stdin", "reason": "a sweep"}`
	w.Batch.Request = `{"idempotency_key": "sweep", "jobs": [` + job + `,` + job + `]}`
	w.Batch.Response = w.post(batchPath, w.Batch.Request)
	w.submit("hold", "spare:gpu0", "--ttl", "1h", "--reason", "after the drain")

	w.showOutput()
	w.stop("spare", syscall.SIGTERM)
	w.admin("retire", "spare:gpu1", "--yes")
	w.stop(agentDir, syscall.SIGTERM)
	w.write("end", "")
	poll.True(w.t, "the end of a job without an agent", func() bool {
		sockets, err := filepath.Glob(w.path(agentDir, "jobs", "*", "sock"))
		// The shims of the hold and the interrupted job remain, and those of each claimant, kept hold and blocker.
		return err == nil && len(sockets) == 2+2*len(w.Unfinished)+len(w.Pipelines)
	})
}

// fillLog adds entries up to an index, and waits for what follows from that. They are equal and rejected, so they
// compress well and add no row to the lease table.
func (w *writer) fillLog(what string, index uint64, done func() bool) {
	w.token = w.filler
	for i := w.status().FSMIndex; i < index; i++ {
		if response, _ := w.request(w.asked, http.MethodDelete, "/v1/tokens/none", "filler", ""); !strings.Contains(response, "not_found") {
			w.t.Fatalf("unexpected response %q", response)
		}
	}
	w.token = w.AdminToken
	if last := w.status().FSMIndex; last < index {
		w.t.Fatalf("the log ends at %d, not at %d; fill it with a request that reaches it", last, index)
	}
	// db499fbe checks every 2 to 4 minutes whether a snapshot is due.
	await.Poll{Timeout: 5 * time.Minute, Interval: 250 * time.Millisecond}.True(w.t, what, done)
}

// showOutput records the output of ended jobs, and waits until each controller has a copy.
func (w *writer) showOutput() {
	w.Output = map[string]string{}
	w.token = w.annsToken()
	for _, job := range read[wire.JobList](w.site, allJobs).Jobs {
		if job.Output == "stored" && job.Stdio == "" && *job.OutputBytes > 0 {
			w.Output[outputPath(job.ID)] = w.get(outputPath(job.ID))
		}
	}
	w.token = w.AdminToken
	for _, w.asked = range slices.Backward(controllers) {
		poll.NoError(w.t, "the copies of output on "+w.asked, func() error {
			if copies := w.status().OutputCopies; copies.Complete < len(w.Output) {
				return fmt.Errorf("%+v, want %d", copies, len(w.Output))
			}
			return nil
		})
	}
}

// showRunning records what the cluster shows.
func (w *writer) showRunning() {
	w.asked = "c2" // its history begins with the snapshot, as after a restart
	paths := []string{"/v1/state", "/v1/devices", "/v1/hosts", wholeQueue, allJobs, "/v1/settings", "/v1/quotas", "/v1/tokens", "/v1/whoami",
		"/v1/ca", "/v1/members", "/v1/audit?who=operator", "/v1/audit?who=ann"}
	for _, by := range []string{"user", "host"} {
		paths = append(paths, "/v1/usage?by="+by+"&since="+w.Written.Format(time.RFC3339))
	}
	for _, d := range read[[]wire.DeviceView](w.site, "/v1/devices") {
		paths = append(paths, "/v1/devices/"+d.Device.ID+"/describe")
	}
	jobs := read[wire.JobList](w.site, allJobs).Jobs
	if oldest := jobs[len(jobs)-1].ID; oldest != "j-1" {
		w.t.Fatalf("%s omits the jobs before %s; write fewer jobs", allJobs, oldest)
	}
	for _, job := range jobs {
		paths = append(paths, "/v1/jobs/"+job.ID)
	}
	for _, p := range w.Pipelines {
		paths = append(paths, "/v1/services/"+p.Name)
	}
	if len(w.Teams) > 0 {
		paths = append(paths, "/v1/groups")
	}
	if len(w.Issuers) > 0 {
		paths = append(paths, "/v1/issuers", "/v1/people")
	}
	w.API = map[string]string{}
	for _, path := range paths {
		w.API[path] = w.get(path)
	}
	w.Login = map[string]string{}
	for _, args := range []string{"whoami -o json", "context list -o json", "jobs -o json"} {
		w.Login[args] = w.ann(strings.Fields(args)...)
	}
	w.Backup = w.admin("raft", "snapshot", "inspect", backupFile, "-o", "json")
}

// showStopped records what rcd reads from the directories.
func (w *writer) showStopped() {
	w.Offline = map[string]string{}
	for _, args := range []string{"log verify c1 -o json", "log verify c2 -o json", "log verify c3 -o json", "log replay c2 -o json"} {
		w.Offline[args] = w.rcd(strings.Fields(args)...)
	}
}

// showWebhooks starts the controllers again, because only sending a webhook shows it.
func (w *writer) showWebhooks() {
	w.webhooks.open()
	w.startControllers()
	const last = "the last webhook"
	w.post("/v1/devices/box:gpu0/fault", `{"reason": "`+last+`"}`)
	poll.True(w.t, last, func() bool {
		w.Webhooks = w.webhooks.received()
		all := len(w.Webhooks)
		maps.DeleteFunc(w.Webhooks, func(_, body string) bool { return strings.Contains(body, last) })
		return len(w.Webhooks) < all
	})
}
