package stored

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/agent/state"
	"rcd/internal/net/pki"
	"rcd/internal/testing/await"
	"rcd/internal/testing/base"
	"rcd/jepsen/e2e"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// firstCommit has written the first format, which only scripts/migrate reads.
const firstCommit = "e8ce90ec41174ea74cc2f386646753d95a547583"

// The secrets of a cluster of that commit.
const (
	firstKey    = "the-key-of-a-cluster-that-exists-only-in-tests"
	adminToken  = "the-token-of-the-admin"
	clientToken = "the-token-of-ann-and-bob"
)

// agentToken differs between sites, because that commit allows one agent on a machine for each token and host.
func (s *site) agentToken() string { return "the-token-of-agents-at-" + s.listen["c1"] }

var writeFirst = flag.Bool("stored.first", false, "write the data of the first format with the programs of its commit, and then test it")

func TestEveryCommandRecognisesTheFirstFormatAndWritesNothing(t *testing.T) {
	if programs := os.Getenv(programsVariable); programs != "" {
		writeFirstArchive(t, programs)
		return
	}
	if *writeFirst {
		must(t, isolate(programsOf(t, firstCommit).dir, "-test.run=^"+t.Name()+"$"))
	}
	bin, err := e2e.Build(t.TempDir())
	must(t, err)
	s := newSite(t, bin, t.TempDir())
	unpack(t, firstCommit, s.path("old"), strings.NewReplacer())
	s.write("old/dev.json", "{}")
	must(t, os.CopyFS(s.path("old/idle"), os.DirFS(s.path("old/box"))))
	must(t, os.RemoveAll(s.path("old/idle/jobs")))
	s.write("old/box/host", "box\n") // as after the start of a later agent
	code := pki.Invitation{Pin: firstPin(t), Addresses: []string{s.listen["c1"]}, Code: wire.TokenPrefix + "unused"}.String()

	commands := []string{"dev --data old"}
	for _, dir := range []string{"c1", "c2"} { // with a snapshot, and with only a log
		s.write(dir+".yml", fmt.Sprintf("data: %q\nlisten: %s\n", s.path("old", dir), s.listen[dir]))
		for _, command := range []string{"serve -c %.yml", "config check %.yml", "recover -c %.yml --yes", "recover --show --data old/%",
			"log dump old/%", "log replay old/%", "log verify old/%", "join --data old/% " + code} {
			commands = append(commands, strings.ReplaceAll(command, "%", dir))
		}
	}
	for _, dir := range []string{"box", "idle"} {
		s.write(dir+".yml", s.agentConfig("old/"+dir)+fmt.Sprintf("run_as: %d\n", os.Getuid()))
		for _, command := range []string{"agent -c %.yml", "agent doctor -c %.yml", "agent status -c %.yml", "agent drain --kill -c %.yml",
			"agent devices --forget gpu0 -c %.yml", "config check %.yml", "join --data old/% " + code} {
			commands = append(commands, strings.ReplaceAll(command, "%", dir))
		}
	}
	before := hashTree(t, s.path("old"))
	check := func(command string) {
		ctx, cancel := context.WithTimeout(t.Context(), await.Timeout)
		defer cancel()
		cmd := s.command(ctx, nil, bin.RCD, strings.Fields(command)...)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "scripts/migrate") || strings.Contains(string(out), "delete") {
			t.Errorf("rcd %s: %s\n%s", command, cmd.ProcessState, out)
		}
		if hashTree(t, s.path("old")) != before {
			t.Fatalf("rcd %s has changed the directory", command)
		}
	}
	for _, command := range commands {
		check(command)
	}
	log, err := os.Open(s.path("old/c2/raft/raft.db"))
	must(t, err)
	must(t, syscall.Flock(int(log.Fd()), syscall.LOCK_EX)) // as while the old controller runs
	check("config check c2.yml")
	must(t, log.Close())
}

// writeFirstArchive stores an agent, a controller without a snapshot, and the snapshot of another one.
func writeFirstArchive(t *testing.T, programs string) {
	archive, err := os.Create(archivePath(firstCommit))
	must(t, err)
	s := newSite(t, enterMachine(t, programs), "/srv")
	s.startFirst()
	s.waitJob(s.submitFirst("box:gpu0", "echo hello"), "succeeded")
	s.stop("box", syscall.SIGTERM)
	s.stop("c2", syscall.SIGTERM)
	s.fillUntilSnapshot("c1")
	_, err = archive.Write(pack(t, slices.DeleteFunc(readFiles(t, s.dir, "c1", "c2", "box"), func(f file) bool { return f.name == "c1/raft/raft.db" })))
	must(t, err)
	must(t, archive.Close())
}

func TestMigrationCarriesOverEverything(t *testing.T) {
	current, err := e2e.Build(t.TempDir())
	must(t, err)
	released, err := base.Released()
	must(t, err)
	for _, name := range []string{"halted", "snapshot"} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, programsOf(t, firstCommit).Binaries, t.TempDir())
			s.startFirst()
			s.endFirstJobs()
			s.stop("c1", syscall.SIGTERM) // its log lacks the queue
			s.post("/v1/devices/box:gpu1/fault", `{"reason": "the fan is loud"}`)
			if name == "snapshot" {
				s.fillUntilSnapshot("c2", "c3")
			}
			s.admin("kill", s.submitFirst("box:gpu1", "echo never"))
			late, early := s.submitFirst("box:gpu1", "echo late"), s.submitFirst("box:gpu1", "echo early", "--priority", "5", "--request-id", "once")
			s.migrate(1, "stop all controllers", "--to", "new", "c1", "c2", "c3")
			s.migrate(1, "stop it first", "--to", "new", "box")
			shown, output := s.showFirst() // after the compiler, which changes the label with the free space of the disk
			s.stopAll()

			// One output is only on a controller whose log is not used, and one only on the host.
			for _, path := range []string{"c2/output/1", "c3/output/1", "box/jobs/1-1", "c1/output/2", "c2/output/2", "c3/output/2"} {
				must(t, os.Rename(s.path(path), filepath.Join(t.TempDir(), "deleted")))
			}
			if name == "halted" {
				s.bin = programsOf(t, released[0]).Binaries
				s.haltFirst()
			}
			s.bin = current
			s.migrateFirst()
			s.token = clientToken // only the owner of a job sees its environment
			for path, old := range shown {
				// Devices become unknown without their agent. The reasons for waiting are derived, and so are the defaults.
				compare(t, path, old, s.get(path), "device.state", "waiting", "defaults")
			}
			s.token = adminToken
			s.write("box.yaml", s.agentConfig("new/box")+fmt.Sprintf("run_as: %d\nca_pin: %s\n", os.Getuid(), firstPin(t)))
			s.start("box", nil, "agent", "--config", s.path("box.yaml"))
			poll.True(t, "the states of the devices", func() bool {
				devices := read[[]wire.DeviceView](s, "/v1/devices")
				return devices[0].Device.State == "ready" && devices[1].Device.State == "unhealthy"
			})
			submittedWith := map[string]string{"ann": clientToken, "bob": adminToken} // the logs are private
			for path, old := range output {
				s.token = submittedWith[read[wire.JobView](s, strings.TrimSuffix(path, "/logs")).Job.Submitter]
				if now := s.get(path); now != old {
					t.Errorf("%s has %d bytes and had %d: %.80q", path, len(now), len(old), now)
				}
			}
			s.token = adminToken
			if again := s.submitFirst("box:gpu1", "echo early", "--priority", "5", "--request-id", "once"); again != early {
				t.Errorf("the retry of %s has created %s", early, again)
			}
			s.admin("clear", "box:gpu1")
			first, second := s.waitJob(early, "succeeded"), s.waitJob(late, "succeeded")
			if text := s.client("logs", early) + " " + s.client("logs", late); text != "early late" || first.Lease != "l-7" || second.Lease != "l-8" {
				t.Errorf("the queue has printed %q under the leases %s and %s", text, first.Lease, second.Lease)
			}
			if id := s.submitFirst("box:gpu0", "true"); id != "j-11" || early != "j-10" {
				t.Errorf("the job after %s is %s", early, id)
			}
			s.stopAll()
		})
	}
}

func TestMigrationRefusesRunningJobsAndSkipsIDsOfLostLogs(t *testing.T) {
	s := newSite(t, programsOf(t, firstCommit).Binaries, t.TempDir())
	s.startFirst()
	s.stop("c1", syscall.SIGTERM)
	job := s.submitFirst("box:gpu0", "sleep 300")
	s.waitJob(job, "running")
	s.stopAll()
	kill := func() {
		s.run(0, nil, programsOf(t, firstCommit).RCD, "agent", "drain", "--kill", "--config", s.path("box.yml"))
	}
	t.Cleanup(kill)
	s.migrate(1, job+" is running", "--to", "new", "c1", "c2", "c3")
	s.migrate(1, job+" has not ended", "--to", "new", "box")
	kill()
	s.migrate(0, "jobs with their output: 1", "--to", "host", "box")
	outcome, err := state.ReadOutcome(s.path("host/jobs/1-1"))
	if _, acked := os.Stat(s.path("host/jobs/1-1/acked")); err != nil || acked == nil || outcome.End != model.EndKilled {
		t.Errorf("the result that no leader has received is %+v (%v), and its ack: %v", outcome, err, acked)
	}
	s.migrate(1, "1 of 3", "--to", "new", "c1")
	s.migrate(1, "inside", "--to", "c1/new", "--minority", "c1")
	s.migrate(0, "Controller c1", "--to", "new", "--minority", "c1")
	s.bin, err = e2e.Build(t.TempDir())
	must(t, err)
	s.asked = "c1"
	s.serveFirst("c1", "new", "--plain-http")
	s.waitServing("c1")
	if id := s.submitFirst("box:gpu1", "true"); id == job {
		t.Errorf("%s was issued again", id)
	}
}

func TestMigrationKeepsADevelopmentCluster(t *testing.T) {
	s := newSite(t, programsOf(t, firstCommit).Binaries, t.TempDir())
	start := func(dir string) []string {
		s.start(dir, nil, "dev", "--data", s.path(dir))
		t.Cleanup(func() {
			if s.running[dir] != nil {
				s.stop(dir, syscall.SIGTERM) // it stops its children
			}
		})
		var env []string
		poll.True(t, "the variables for rc", func() bool {
			env = slices.DeleteFunc(strings.Fields(strings.ReplaceAll(s.log(dir), "'", "")), func(word string) bool { return !strings.HasPrefix(word, "RC_") })
			return strings.Contains(s.log(dir), "RC_TOKEN=")
		})
		return env
	}
	s.run(0, start("old"), s.bin.RC, "run", "-d", "dev:gpu0", "--", "sh", "-c", "echo kept")
	s.rcd("agent", "drain", "--config", s.path("old/agent.yaml"))
	s.stopAll()
	s.migrate(0, "ended jobs: 1", "--to", "new", "old")
	var err error
	s.bin, err = e2e.Build(t.TempDir())
	must(t, err)
	env := start("new")
	s.run(0, env, s.bin.RC, "clear", "dev:gpu0")
	s.run(0, env, s.bin.RC, "run", "-d", "dev:gpu0", "--", "sh", "-c", "true")
	if text := s.run(0, env, s.bin.RC, "logs", "j-1"); text != "kept\n" {
		t.Errorf("the output is %q", text)
	}
}

type programs struct {
	e2e.Binaries
	dir string
}

func programsOf(t *testing.T, commit string) programs {
	dir, err := base.Programs(commit)
	must(t, err)
	return programs{e2e.Binaries{RC: filepath.Join(dir, "rc"), RCD: filepath.Join(dir, "rcd")}, dir}
}

func firstPin(t *testing.T) pki.Pin {
	authority, err := pki.NewAuthority(firstKey)
	must(t, err)
	return authority.Pin()
}

// hashTree covers the names, contents, modes and times of all files and directories.
func hashTree(t *testing.T, dirs ...string) string {
	sum := sha256.New()
	for _, dir := range dirs {
		must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			var data []byte
			if err == nil && info.Mode().IsRegular() {
				data, err = os.ReadFile(path)
			}
			if err == nil {
				_, err = fmt.Fprintln(sum, path, info.Mode(), info.ModTime(), info.Sys().(*syscall.Stat_t).Ctim, sha256.Sum256(data))
			}
			return err
		}))
	}
	return string(sum.Sum(nil))
}

// serveFirst starts a controller with the settings that commit e8ce90ec has required.
func (s *site) serveFirst(id, dir, httpFlag string) {
	var peers []string
	for _, id := range controllers {
		peers = append(peers, id+"="+s.listen[id])
	}
	env := []string{"RCD_CLUSTER_KEY=" + firstKey, "RC_TOKENS=" + adminToken + ":admin," + clientToken + ":client," + s.agentToken() + ":worker"}
	s.start(id, env, "serve", "--data", s.path(dir), "--id", id, "--listen", s.listen[id], httpFlag, s.plain[id],
		"--bootstrap-expect", "3", "--join", strings.Join(peers, ","))
}

func (s *site) agentConfig(dir string) string {
	return fmt.Sprintf(`controllers: [%s, %s, %s]
token: %s
host: box
data_dir: %q
sheet_dir: %[6]q
probe_dir: %[6]q
verify_dir: %[6]q
devices:
  - {name: gpu0, kind: simulated, max_runtime: 24h, labels: {vram: 80G}}
  - {name: gpu1, kind: simulated, labels: {vram: 40G, rack: r7}}
`, s.listen["c1"], s.listen["c2"], s.listen["c3"], s.agentToken(), s.path(dir), s.path("etc"))
}

func (s *site) startFirst() {
	s.token, s.asked = adminToken, "c3"
	for _, id := range controllers {
		s.serveFirst(id, id, "--http")
	}
	s.write("etc/host.md", "Data sets are in /data.\n")
	s.write("box.yml", s.agentConfig("box"))
	s.start("box", nil, "agent", "--config", s.path("box.yml"))
	for _, id := range controllers {
		s.waitServing(id)
	}
	poll.True(s.t, "the registration of box", func() bool {
		text, _ := s.request(s.asked, http.MethodGet, "/v1/devices/box:gpu0/describe", "", "")
		return strings.Contains(text, "Data sets")
	})
}

func (s *site) stopAll() {
	for _, name := range []string{"c1", "c2", "c3", "box", "old"} { // the controllers must not see the agent leave
		if s.running[name] != nil {
			s.stop(name, syscall.SIGTERM)
		}
	}
}

// client runs rc as ann, with a token of RC_TOKENS.
func (s *site) client(args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(s.run(0, []string{"RC_CONTROLLER=http://" + s.plain[s.asked], "RC_TOKEN=" + clientToken, "RC_SUBMITTER=ann"}, s.bin.RC, args...))
}

func (s *site) submitFirst(device, script string, flags ...string) string {
	s.t.Helper()
	return s.client(slices.Concat([]string{"run", "--detach", "-d", device}, flags, []string{"--", "sh", "-c", script})...)
}

// endFirstJobs ends seven jobs under six leases, in different ways.
func (s *site) endFirstJobs() {
	s.admin("settings", "aging_ms", "10m")
	const noise = `i=0; while [ $i -lt 20000 ]; do printf '%d \0\377\r\n' $i; i=$((i+1)); done; echo end >&2`
	s.waitJob(s.submitFirst("box:gpu0", noise, "--env", "A=b", "--cwd", "/", "--idle-timeout", "1h"), "succeeded")
	s.waitJob(s.submitFirst("box:gpu1", noise+"; exit 3", "--priority=-2"), "failed")
	s.waitJob(s.submitFirst("box:gpu0", "echo slow; sleep 300", "--max-runtime", "1s"), "killed")
	s.waitJob(s.client("run", "--detach", "--select", "vram>=80G", "--", "no-such-program"), "failed")
	killed := s.submitFirst("box:gpu0", "sleep 300")
	s.waitJob(killed, "running")
	s.client("kill", killed)
	s.waitJob(killed, "killed")
	hold := decode[wire.Job](s.t, s.post("/v1/jobs", `{"kind": "hold", "device_id": "box:gpu0", "submitter": "bob", "reason": "debugging", "max_runtime_seconds": 600}`)).ID
	s.waitJob(hold, "running")
	inside := decode[wire.Job](s.t, s.post("/v1/jobs", `{"hold": "`+hold+`", "submitter": "bob", "command": ["sh", "-c", "echo inside"]}`)).ID
	s.waitJob(inside, "succeeded")
	s.post("/v1/jobs/"+hold+"/release", `{"submitter": "bob"}`)
	s.waitJob(hold, "killed")
	for _, path := range []string{"c1/output/1", "c2/output/1", "c3/output/1", "c1/output/2", "c2/output/2", "c3/output/2"} {
		poll.True(s.t, "the copy "+path, func() bool {
			header, _ := os.ReadFile(s.path(path, "copy.json"))
			return strings.Contains(string(header), `"complete":true`)
		})
	}
}

// fillUntilSnapshot adds large entries that change nothing, because that commit writes a snapshot after 32 MiB.
func (s *site) fillUntilSnapshot(ids ...string) {
	body := fmt.Sprintf(`{"device_id": "box:none", "submitter": "bob", "command": ["true"], "env": {"A": %q}}`, strings.Repeat("x", 60<<10))
	for range 600 {
		if _, err := s.request(s.asked, http.MethodPost, "/v1/jobs", "", body); err == nil {
			s.t.Fatal("a job for a missing device was accepted")
		}
	}
	for _, id := range ids {
		poll.True(s.t, "a snapshot of "+id, func() bool {
			found, _ := filepath.Glob(s.path(id, "raft/snapshots/*[0-9]"))
			return len(found) > 0
		})
	}
}

// showFirst returns the responses about all jobs, devices and settings, and the output of ended jobs, by path.
func (s *site) showFirst() (shown, output map[string]string) {
	shown, output = map[string]string{}, map[string]string{}
	for _, path := range []string{"/v1/jobs", "/v1/settings", "/v1/devices", "/v1/devices/box:gpu0/describe", "/v1/devices/box:gpu1/describe"} {
		shown[path] = s.get(path)
	}
	shown["/v1/settings"] = regexp.MustCompile(`"no_serve_grace_ms":\d+,`).ReplaceAllString(shown["/v1/settings"], "") // it no longer exists
	for _, job := range decode[wire.JobList](s.t, shown["/v1/jobs"]).Jobs {
		path := "/v1/jobs/" + job.ID
		shown[path] = s.get(path)
		if job.State != "queued" {
			output[path+"/logs"] = s.get(path + "/logs")
		}
	}
	if len(output) != 8 || len(output["/v1/jobs/j-2/logs"]) < 100_000 {
		s.t.Fatalf("the old cluster shows the output of %d jobs, with %d bytes of j-2", len(output), len(output["/v1/jobs/j-2/logs"]))
	}
	return shown, output
}

// haltFirst starts a build that does not recognise the directories, until it has written to them and halted.
func (s *site) haltFirst() {
	before := s.lastIndex("c2") + s.lastIndex("c3")
	for _, id := range controllers {
		s.serveFirst(id, id, "--plain-http")
	}
	s.write("halted.yml", s.agentConfig("box")+fmt.Sprintf("run_as: %d\nca_pin: %s\n", os.Getuid(), firstPin(s.t)))
	s.start("box", nil, "agent", "--config", s.path("halted.yml"))
	poll.True(s.t, "the halt", func() bool {
		_, err := os.Stat(s.path("box/host"))
		// After two have halted, the third may never learn that an entry is committed.
		running := slices.DeleteFunc(slices.Clone(controllers), func(id string) bool { return strings.Contains(s.log(id), "undecodable") })
		return err == nil && len(running) <= 1
	})
	s.stopAll()
	if s.lastIndex("c2")+s.lastIndex("c3") == before {
		s.t.Fatal("the later build has not written to the log")
	}
}

func (s *site) lastIndex(id string) uint64 {
	d, err := inspect.Open(s.path(id))
	must(s.t, err)
	last, err := d.LastIndex()
	must(s.t, err)
	must(s.t, d.Close())
	return last
}

// migrateFirst follows the manual, and returns when the new cluster has three voters.
func (s *site) migrateFirst() {
	old := []string{s.path("c1"), s.path("c2"), s.path("c3"), s.path("box")}
	before := hashTree(s.t, old...)
	must(s.t, os.MkdirAll(s.path("new/box"), 0o700))
	s.migrate(0, "ended jobs: 8, queued jobs: 2, devices: 2", "--to", "first", "c1", "c2", "c3")
	s.migrate(1, "exists", "--to", "first", "c1", "c2", "c3")
	report := s.migrate(0, "no complete copy: 1", "--to", "again", "c1", "c2", "c3")
	s.migrate(0, "jobs with their output: 6", "--to", "new/box", "box")
	s.t.Log(report)
	must(s.t, os.Rename(s.path("again"), s.path("new", strings.Fields(report)[1])))
	if hashTree(s.t, old...) != before {
		s.t.Error("the old directories have changed")
	}
	for _, id := range controllers {
		s.serveFirst(id, "new/"+id, "--plain-http")
	}
	for _, id := range controllers {
		s.waitServing(id)
	}
	poll.True(s.t, "three voters", func() bool { return strings.Count(s.get("/v1/raft/peers"), `"voter":true`) == 3 })
}

// migrate runs scripts/migrate, which must exit with a code and print a text.
func (s *site) migrate(code int, want string, args ...string) string {
	s.t.Helper()
	root, err := base.Root()
	must(s.t, err)
	cmd := exec.Command(filepath.Join(root, "scripts/migrate"), args...)
	cmd.Dir = s.dir
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		s.t.Fatalf("migrate %s: %s, want exit code %d and %q\n%s", args, cmd.ProcessState, code, want, out)
	}
	if left, _ := filepath.Glob(s.path("*.incomplete-*")); len(left) > 0 {
		s.t.Errorf("migrate has left %s", left)
	}
	return string(out)
}
