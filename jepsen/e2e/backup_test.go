package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/addr"
	"rcd/wire"
)

// untilFile is a script that runs until a file exists.
const untilFile = `echo begun; while [ ! -e "%s" ]; do sleep 0.1; done; echo "the end"`

// TestABackupIsRestoredWhileTheClusterRuns: jobs continue, also those that were submitted after the
// backup, and a revoked token stays revoked.
func TestABackupIsRestoredWhileTheClusterRuns(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	backup, stop := filepath.Join(c.Dir, "rc.backup"), filepath.Join(c.SharedDir(), "stop")
	c.MustRC("quota", "set", "ann", "--devices", "3")
	secret := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "eve", "--secret"))
	c.MustRC("raft", "snapshot", "save", backup)
	if info, err := os.Stat(backup); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	c.MustRC("quota", "unset", "ann")
	c.MustRC("token", "revoke", "eve")
	id := strings.TrimSpace(c.MustRC("run", "--detach", "-d", "box:gpu0", "--", "sh", "-c", fmt.Sprintf(untilFile, stop)))
	c.waitJob(id, "running")

	var restored wire.Restored
	if err := json.Unmarshal([]byte(c.MustRC("raft", "snapshot", "restore", backup, "--yes", "-o", "json")), &restored); err != nil || restored.Generation != 2 {
		t.Errorf("%+v, %v", restored, err)
	}
	c.waitJob(id, "running")
	if quota := c.MustRC("quota"); !strings.Contains(quota, "ann") {
		t.Errorf("the quotas are\n%s", quota)
	}
	eve := exec.Command(bin.RC, "devices")
	if eve.Env = c.Env(secret); eve.Run() == nil {
		t.Error("the revoked token is valid")
	}
	c.Eventually("equal lease tables", func() error {
		digests := map[string]bool{}
		for _, n := range c.Nodes {
			var s wire.RaftStatus
			if err := c.read(n, "/v1/raft/status", &s); err != nil || s.Generation != 2 {
				return fmt.Errorf("%s has generation %d, %v", n.ID, s.Generation, err)
			}
			digests[fmt.Sprint(s.FSMIndex, s.Digest)] = true
		}
		if len(digests) != 1 {
			return fmt.Errorf("%v", digests)
		}
		return nil
	})
	if err := os.WriteFile(stop, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if out := c.MustRC("logs", "-f", id); out != "begun\nthe end\n" {
		t.Errorf("the output is %q", out)
	}
	c.waitJob(id, "succeeded")
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
}

// waitJob waits until a job has a state.
func (c *Cluster) waitJob(id, state string) {
	c.t.Helper()
	c.Eventually("job in state "+state, func() error {
		var job wire.JobView
		err := c.read(c.Nodes[0], "/v1/jobs/"+id, &job)
		if err == nil && job.Job.State != state {
			err = fmt.Errorf("%s is %s", id, job.Job.State)
		}
		return err
	})
}

// After the loss of all controllers, hosts and people return without a new join code, and the jobs continue on their
// hosts.
func TestABackupReplacesALostCluster(t *testing.T) {
	t.Parallel()
	j := &joining{t: t, dir: t.TempDir()}
	addrs := addr.Free(t, 2)
	data := func(host string) []string { return []string{"--data", filepath.Join(j.dir, host, "rcd")} }
	controller := func(host, addr string) *Proc {
		p := &Proc{ID: host, argv: append([]string{bin.RCD, "serve", "--id", host, "--listen", addr}, data(host)...),
			env: append(j.host(host), "RCD_LOG_LEVEL=info"), logPath: filepath.Join(j.dir, host+".log")}
		p.Start(t)
		t.Cleanup(func() {
			p.End(syscall.SIGTERM)
			if log, err := os.ReadFile(p.logPath); t.Failed() && err == nil {
				t.Logf("--- %s\n%s", host, log)
			}
		})
		polling.True(t, "socket of "+host, func() bool { return j.socket(host) != "" })
		return p
	}
	devices := func(host string, states ...string) {
		t.Helper()
		polling.True(t, strings.Join(states, " and ")+" devices", func() bool {
			cmd := exec.Command(bin.RC, "devices", "-o", "json")
			cmd.Env = j.host(host)
			out, _ := cmd.Output()
			var list []wire.DeviceView
			_ = json.Unmarshal(out, &list)
			var now []string
			for _, d := range list {
				now = append(now, d.Device.State)
			}
			return strings.Join(now, " ") == strings.Join(states, " ")
		})
	}
	output := func(host, command string, flags ...string) string {
		t.Helper()
		cmd := exec.Command(bin.RC, append(strings.Fields(command)[1:], flags...)...)
		var stderr strings.Builder
		cmd.Env, cmd.Stderr = j.host(host), &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s%s", command, err, out, &stderr)
		}
		return strings.TrimSpace(string(out))
	}

	first := controller("c1", addrs[0])
	var code string
	polling.True(t, "a leader", func() bool {
		out, err := j.run("c1", "rc token create --role agent --name box")
		code = joinCode.FindString(out)
		return err == nil
	})
	j.types("box", "rcd join "+code, data("box")...)
	config := filepath.Join(j.dir, "agent.yaml")
	yaml := fmt.Sprintf("data_dir: %q\nrun_as: %d\ndevices: [{name: gpu0, kind: simulated}, {name: gpu1, kind: simulated}]\n", filepath.Join(j.dir, "box", "rcd"), os.Getuid())
	if err := os.WriteFile(config, []byte(yaml), 0o600); err != nil {
		t.Fatal(err)
	}
	j.starts("box", "rcd agent", "--config", config)
	defer func() { // while there is a leader
		if out, err := exec.Command(bin.RCD, "agent", "drain", "--kill", "--config", config).CombinedOutput(); err != nil {
			t.Errorf("drain: %v\n%s", err, out)
		}
	}()
	j.types("laptop", "rc login "+j.types("c1", "rc token create --role client --name ann"))
	output("c1", "rc token create --role admin --name eve --secret")
	devices("c1", "ready", "ready")

	stop := filepath.Join(j.dir, "stop")
	submit := func(device string) string {
		return output("laptop", "rc run --detach -d "+device+" --", "sh", "-c", fmt.Sprintf(untilFile, stop))
	}
	early, queued := submit("box:gpu0"), output("laptop", "rc run --detach -d box:gpu0 -- true")
	polling.True(t, "a running job", func() bool { return strings.Contains(output("c1", "rc ps -o json"), `"running"`) })
	output("c1", "rc ca rotate") // the agent stays connected, so it knows only the first CA
	backup := filepath.Join(j.dir, "rc.backup")
	output("c1", "rc raft snapshot save "+backup)
	late := submit("box:gpu1")
	devices("c1", "busy", "busy")
	polling.True(t, "two running jobs", func() bool { return strings.Count(output("c1", "rc ps -o json"), `"running"`) == 2 })

	first.End(syscall.SIGKILL)
	if err := os.RemoveAll(filepath.Join(j.dir, "c1")); err != nil {
		t.Fatal(err)
	}
	controller("new", addrs[0])
	polling.True(t, "a leader", func() bool {
		_, err := j.run("new", "rc token list")
		return err == nil
	})
	restore := "rc raft snapshot restore " + backup
	if out, err := j.run("new", restore); err == nil || !strings.Contains(out, "ann  client") || !strings.Contains(out, "eve  admin") || !strings.Contains(out, queued) {
		t.Errorf("%s: %v\n%s", restore, err, out)
	}
	output("new", restore+" --yes")
	output("new", "rc token revoke eve")

	begun := time.Now()
	devices("laptop", "busy", "busy") // with the login and the address from before
	t.Logf("the host returned after %v", time.Since(begun).Round(time.Millisecond))
	var jobs []wire.Job
	if err := json.Unmarshal([]byte(output("new", "rc ps -o json")), &jobs); err != nil || len(jobs) != 2 {
		t.Fatalf("%d jobs, %v", len(jobs), err)
	}
	owners := map[string]string{}
	for _, job := range jobs {
		owners[job.ID] = job.Submitter + " " + job.State
	}
	if owners[early] != "ann running" || owners[late] != "unknown running" {
		t.Errorf("jobs %v, want %s of ann and %s", owners, early, late)
	}
	if out := output("new", "rc why "+late); !strings.Contains(oneLine(out), "box reported that it is running unknown's job "+late) {
		t.Errorf("rc why: %s", out)
	}
	output("new", "rc kill "+late)
	devices("laptop", "busy", "ready")
	if err := os.WriteFile(stop, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if out := output("laptop", "rc logs -f "+early); out != "begun\nthe end" {
		t.Errorf("the output is %q", out)
	}
	devices("laptop", "ready", "ready")
	fresh := output("laptop", "rc run --detach -d box:gpu1 -- true")
	if len(fresh) <= len(late) {
		t.Errorf("%s was submitted after %s", fresh, late)
	}
	output("laptop", "rc wait "+fresh)

	j.types("c2", "rcd join "+j.types("new", "rc token create --role controller --name c2"), data("c2")...)
	controller("c2", addrs[1])
	polling.True(t, "a second voter", func() bool {
		out, _ := j.run("new", "rc raft peers -o json")
		return strings.Count(out, `"voter": true`) == 2
	})
	devices("c2", "ready", "ready")
}

// TestScheduledBackups: each controller keeps the newest ones, and an alarm reports a missing directory.
func TestScheduledBackups(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "backups")
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	node := c.Nodes[0]
	node.End(syscall.SIGTERM)
	node.argv = append(node.argv, "--backup-dir", dir, "--backup-keep", "2")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"rc-c1-20260101T000000Z.backup", "rc-c1-20260102T000000Z.backup", "rc-c2-20260101T000000Z.backup", "other"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files := func() (names []string) {
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return names
	}
	node.Start(t)
	c.Eventually("a new backup", func() error {
		if now := files(); len(now) != 4 || strings.Contains(strings.Join(now, " "), "rc-c1-20260101") {
			return fmt.Errorf("%v", now)
		}
		return nil
	})
	c.MustRC("raft", "snapshot", "inspect", filepath.Join(dir, files()[2]))

	node.End(syscall.SIGTERM)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	node.Start(t)
	c.Eventually("an alarm", func() error {
		var s wire.RaftStatus
		if err := c.read(node, "/v1/raft/status", &s); err != nil || len(s.Alarms) != 1 || s.Alarms[0].Code != wire.AlarmBackup {
			return fmt.Errorf("%+v, %v", s.Alarms, err)
		}
		return nil
	})
}
