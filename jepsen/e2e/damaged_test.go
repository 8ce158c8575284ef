package e2e

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// refusedStart runs a controller that must exit with an error, and returns what it has printed.
func refusedStart(t *testing.T, n *Node) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, n.argv[0], n.argv[1:]...)
	cmd.Env = append(n.env[:len(n.env):len(n.env)], "RCD_LOG_LEVEL=error")
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 1 {
		t.Fatalf("%v; want exit code 1:\n%.3000s", err, out)
	}
	t.Logf("%s", out)
	return string(out)
}

// pasteRepair runs the indented lines of a controller's advice. The test has the role of systemd.
func pasteRepair(t *testing.T, n *Node, advice string) {
	t.Helper()
	for _, line := range regexp.MustCompile(`(?m)^  (.+)$`).FindAllStringSubmatch(advice, -1) {
		switch line[1] {
		case "systemctl stop rcd-serve":
			n.End(syscall.SIGTERM)
		case "systemctl start rcd-serve":
			n.Start(t)
		default:
			cmd := exec.CommandContext(t.Context(), "sh", "-c", line[1])
			cmd.Env = []string{"PATH=" + filepath.Dir(bin.RC) + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", line[1], err, out)
			}
		}
	}
}

func TestTheOnlyControllerIsRepairedByItsAdviceAndKeepsItsResults(t *testing.T) {
	t.Parallel()
	backups := t.TempDir()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Env: []string{"RCD_BACKUP_DIR=" + backups}})
	n := c.Nodes[0]
	c.MustRC("run", "-n", "-d", "box:gpu0", "--results", "model", "--", "sh", "-c", "echo weights > model")
	job := c.lastJob().ID
	c.waitWork(job, "stored", allStored)
	c.Agent.End(syscall.SIGTERM) // so that only the controller can send the results

	raft := filepath.Join(n.DataDir, "raft")
	log := filepath.Join(raft, "raft.db")
	for _, damage := range []struct {
		name  string
		apply func() error
	}{
		{"credentials.json is damaged", func() error { return os.WriteFile(filepath.Join(n.DataDir, "credentials.json"), nil, 0o600) }},
		{"raft.db is missing", func() error { return os.Remove(log) }},
		{"raft.db is empty", func() error { return os.Truncate(log, 0) }},
		{"raft.db is truncated", func() error { return os.Truncate(log, 3*int64(os.Getpagesize())) }},
		{"the log and the snapshots are missing", func() error { return os.RemoveAll(raft) }},
		{"identity.json is damaged", func() error { return os.Truncate(filepath.Join(n.DataDir, "identity.json"), 9) }},
		{"the snapshots are damaged", func() error {
			files, err := filepath.Glob(filepath.Join(raft, "snapshots", "*", "state.bin"))
			for _, file := range files {
				err = errors.Join(err, os.Truncate(file, 9))
			}
			return err
		}},
	} {
		t.Log(damage.name)
		c.UntilRC("raft", "snapshot", "now")
		n.End(syscall.SIGTERM)
		incomplete := filepath.Join(backups, "rc-c1-29990101T000000Z.backup")
		if err := errors.Join(damage.apply(), os.WriteFile(incomplete, []byte("cut"), 0o600)); err != nil {
			t.Fatal(err)
		}
		// Neither a start, which systemd repeats, nor rcd recover may hide the damage.
		refusedStart(t, n)
		if out, _ := exec.Command(bin.RCD, "recover", "--show", "--data", n.DataDir).CombinedOutput(); strings.Contains(string(out), "rejoin") {
			t.Errorf("rcd recover advises to delete the data: %s", out)
		}
		advice := refusedStart(t, n)
		if strings.Contains(advice, "rejoin") || !strings.Contains(advice, "keep "+n.DataDir) {
			t.Fatal("want the advice to keep the directory, and none to rejoin")
		}
		n.SetEnv("RCD_CLUSTER_KEY", "") // as after rcd init, a new cluster has a new secret
		pasteRepair(t, n, advice)
		fetched := filepath.Join(t.TempDir(), "model")
		c.MustRC("cp", job+":model", fetched)
		if text, err := os.ReadFile(fetched); string(text) != "weights\n" {
			t.Fatalf("the result is %q (%v)", text, err)
		}
	}
	c.Agent.Start(t)
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
}

func TestAControllerWithoutItsSecretSaysHowToGetItBack(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	n, file := c.Nodes[0], filepath.Join(c.Nodes[0].DataDir, credentials)
	n.End(syscall.SIGTERM)
	n.SetEnv("RCD_CLUSTER_KEY", "")
	n.Start(t)
	c.Eventually("the error", func() error {
		log, err := os.ReadFile(n.logPath)
		if err == nil && !regexp.MustCompile(`ERROR.*secret of the cluster was missing.*`+regexp.QuoteMeta(file)).Match(log) {
			err = errors.New("the log does not name the missing secret")
		}
		return err
	})
	n.End(syscall.SIGTERM)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	n.SetEnv("RCD_CLUSTER_KEY", c.Key)
	n.Start(t)
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
}

func TestTheRepairFindsABackupInTheDataDirectory(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	n := c.Nodes[0]
	n.End(syscall.SIGTERM)
	n.SetEnv("RCD_BACKUP_DIR", filepath.Join(n.DataDir, "backups"))
	n.Start(t)
	c.UntilRC("raft", "snapshot", "now")
	n.End(syscall.SIGTERM)
	if err := os.Remove(filepath.Join(n.DataDir, "raft", "raft.db")); err != nil {
		t.Fatal(err)
	}
	pasteRepair(t, n, refusedStart(t, n))
}

func TestADamagedControllerWithPeersIsToldToRejoin(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	n := c.Nodes[2]
	n.End(syscall.SIGTERM)
	for _, size := range []int64{3 * int64(os.Getpagesize()), 0} {
		if err := os.Truncate(filepath.Join(n.DataDir, "raft", "raft.db"), size); err != nil {
			t.Fatal(err)
		}
		if advice := refusedStart(t, n); !strings.Contains(advice, "rejoin as a new node") || strings.Contains(advice, "snapshot restore") {
			t.Errorf("with %d bytes, want the advice to rejoin, and no restore", size)
		}
	}
	c.Replace(n)
}
