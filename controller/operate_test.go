package controller_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/controller"
	"rcd/deploy/monitoring"
	"rcd/fsm"
	"rcd/jepsen/alarmtext"
	"rcd/jepsen/rig"
	"rcd/wire"
)

// problem waits until the status lists a problem with the given code, and returns the status and
// the problem.
func (c *cluster) problem(code string) (s *wire.Status, p wire.Problem) {
	c.t.Helper()
	polling.NoError(c.t, "problem "+code, func() (err error) {
		if s, err = c.rc.Status(c.t.Context(), ""); err != nil {
			return err
		}
		i := slices.IndexFunc(s.Problems, func(p wire.Problem) bool { return p.Code == code })
		if i < 0 {
			return fmt.Errorf("%+v", s.Problems)
		}
		p = s.Problems[i]
		return nil
	})
	alarmtext.Check(c.t, s.Problems...)
	return s, p
}

func TestEveryControllerKnowsWhyAHostIsRefused(t *testing.T) {
	t.Parallel()
	c := start(t)
	_, err := c.rc.SetSettings(t.Context(), map[string]any{"unknown_after_ms": 1000})
	succeed(t, err)
	c.host.Stop()
	var addresses []string
	for _, n := range c.nodes {
		addresses = append(addresses, n.Addr)
	}
	t.Cleanup(rig.StartHost(rig.HostConfig{Name: "box", Instance: "i2", Addresses: addresses, Token: "revoked", Logger: slog.New(slog.DiscardHandler)}).Stop)
	for _, n := range c.nodes {
		polling.NoError(t, "the cause on "+n.ID, func() error {
			s, err := c.rc.Status(t.Context(), n.ID)
			if err == nil && !slices.ContainsFunc(s.Problems, func(p wire.Problem) bool { return strings.Contains(p.Message, "its token is revoked") }) {
				err = fmt.Errorf("%+v", s.Problems)
			}
			return err
		})
	}
}

// startBare starts a cluster with no GPU host, and waits for a leader. The cluster's client
// connects to the first controller.
func startBare(t *testing.T, config rig.Config) *cluster {
	t.Helper()
	c := &cluster{t: t, nodes: rig.Start(t, config)}
	var err error
	if c.rc, err = client.New(client.Options{Controllers: []string{c.nodes[0].URL()}, Token: rig.AdminToken}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.rc.Close)
	c.leader()
	return c
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestStatusReportsAnotherClusterAtTheAddressOfAController(t *testing.T) {
	t.Parallel()
	key, alone := "", false
	c := startBare(t, rig.Config{Controllers: 3, Change: func(_ string, config *controller.Config, _ *controller.Deps) {
		if alone {
			config.Join, config.BootstrapExpect, config.ClusterKey = nil, 0, key
		}
	}})
	lost := c.nodes[2]
	// c3 forms a cluster of its own twice: first with a new secret, and then with the original
	// cluster's secret.
	for _, key = range []string{"", rig.ClusterKey} {
		succeed(t, lost.Stop())
		c.problem("controller_unreachable")
		succeed(t, os.RemoveAll(lost.Dir()))
		alone = true
		succeed(t, lost.Start())
		if _, p := c.problem("controller_in_other_cluster"); !strings.Contains(p.Message, lost.Addr) || len(p.Alternatives) != 1 || p.Alternatives[0].Command != "rc raft remove c3" {
			t.Errorf("%+v", p)
		}
	}
}

func TestOneControllerHoldsTheFeatureLevelUntilAReload(t *testing.T) {
	t.Parallel()
	var held controller.Config
	c := startWith(t, rig.Config{Controllers: 3, Change: func(id string, config *controller.Config, _ *controller.Deps) {
		if id == "c2" {
			config.MaxFeatureLevel = 2
			held = *config
		}
	}})
	level := func(want uint32) {
		t.Helper()
		polling.True(t, fmt.Sprint("feature level ", want), func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *rig.Node) bool { return n.Controller.FeatureLevel() != want })
		})
	}
	level(2)
	if _, p := c.problem(wire.ProblemLevelHeld); !p.Minor() || !strings.Contains(p.Message, "c2") || !strings.Contains(p.Message, "cannot be undone") {
		t.Errorf("%+v", p)
	}
	files := &wire.Bundle{ID: strings.Repeat("0", 64)}
	_, err := c.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"true"}, Submitter: "ann", Bundle: files})
	if err == nil || !strings.Contains(err.Error(), "max_feature_level") {
		t.Errorf("a job with files: %v", err)
	}
	if _, err = c.rc.SetSettings(t.Context(), map[string]any{"max_bundle_bytes": 1 << 20}); err == nil || !strings.Contains(err.Error(), "max_feature_level") {
		t.Errorf("a new setting: %v", err)
	}

	c2, released := c.nodes[1].Controller, held
	released.MaxFeatureLevel = 0
	succeed(t, c2.Reload(released))
	level(fsm.New(fsm.Options{}).Knows())
	succeed(t, c2.Reload(held))
	if c2.Peer().HeldLevel != 0 {
		t.Errorf("a limit below the level of the cluster holds level %d", c2.Peer().HeldLevel)
	}
}

// backupAge returns a controller's rc_backup_age_seconds metric, and whether it is present.
func backupAge(t *testing.T, n *rig.Node) (time.Duration, bool) {
	t.Helper()
	_, scrape, err := get(n, "/metrics")
	succeed(t, err)
	match := regexp.MustCompile(`\nrc_backup_age_seconds (\S+)`).FindStringSubmatch(scrape)
	if match == nil {
		return 0, false
	}
	seconds, err := strconv.ParseFloat(match[1], 64)
	succeed(t, err)
	return time.Duration(seconds * float64(time.Second)), true
}

// withBackups returns the configuration of a single controller that keeps one daily backup in dir.
func withBackups(dir string) rig.Config {
	return rig.Config{Controllers: 1, Change: func(_ string, config *controller.Config, _ *controller.Deps) {
		config.Backups = controller.Backups{Dir: dir, Every: 24 * time.Hour, Keep: 1}
	}}
}

func TestTheAgeOfASavedBackupSurvivesARestart(t *testing.T) {
	t.Parallel()
	c := startBare(t, rig.Config{Controllers: 1})
	n := c.nodes[0]
	if age, known := backupAge(t, n); known {
		t.Errorf("age %v without a backup", age)
	}
	_, err := c.rc.Backup(t.Context())
	succeed(t, err)
	saved := time.Now()
	succeed(t, n.Stop())
	succeed(t, n.Start())
	least := time.Since(saved)
	if age, known := backupAge(t, n); !known || age < least {
		t.Errorf("age %v, want at least %v", age, least)
	}
}

func TestASnapshotOnRequestReplacesTheScheduledBackup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	old := filepath.Join(dir, "rc-c1-"+time.Now().Add(-5*time.Hour).UTC().Format("20060102T150405Z")+".backup")
	succeed(t, os.WriteFile(old, nil, 0o600))
	c := startBare(t, withBackups(dir))
	polling.True(t, "the age of the stored backup", func() bool {
		age, _ := backupAge(t, c.nodes[0])
		return age >= 5*time.Hour
	})
	for range 2 { // twice, because a second backup within the same second reuses the file name
		applied := c.nodes[0].Controller.Peer().Applied
		written, err := c.rc.Snapshot(t.Context(), "c1")
		succeed(t, err)
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		if written.Index < applied || written.Backup == old || !slices.Equal(files, []string{written.Backup}) {
			t.Errorf("%+v after entry %d, files %q", written, applied, files)
		}
	}
	if age, known := backupAge(t, c.nodes[0]); !known || age >= 5*time.Hour {
		t.Errorf("age %v after a new backup", age)
	}
	_, scrape, err := get(c.nodes[0], "/metrics")
	if missing, failed := monitoring.Missing(scrape, "rc_backup"); errors.Join(err, failed) != nil || len(missing) > 0 {
		t.Errorf("the alerts need %q; %v, %v", missing, err, failed)
	}
}

func TestBackupsFromTheFutureDoNotDisplaceRecentOnes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	name := func(in time.Duration) string {
		return filepath.Join(dir, "rc-c1-"+time.Now().Add(in).UTC().Format("20060102T150405Z")+".backup")
	}
	recent, future := name(-5*time.Hour), name(9*time.Hour)
	succeed(t, errors.Join(os.WriteFile(recent, nil, 0o600), os.WriteFile(future, nil, 0o600)))
	startBare(t, rig.Config{Controllers: 1, Change: func(_ string, config *controller.Config, _ *controller.Deps) {
		config.Backups = controller.Backups{Dir: dir, Every: 24 * time.Hour, Keep: 2}
	}})
	polling.True(t, "a new backup beside the recent one", func() bool {
		files, _ := filepath.Glob(filepath.Join(dir, "*.backup"))
		return len(files) == 2 && files[0] == recent && files[1] != future
	})
}

func TestAReplacementOfTheCAWritesANewBackup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startBare(t, withBackups(dir))
	current := func() bool {
		files, _ := filepath.Glob(filepath.Join(dir, "*.backup"))
		if len(files) != 1 {
			return false
		}
		data, _ := os.ReadFile(files[0])
		header, err := fsm.ReadBackupHeader(bufio.NewReader(bytes.NewReader(data)))
		return err == nil && header.Secret == c.nodes[0].Controller.Cluster().Secret
	}
	polling.True(t, "the first backup", current)
	_, err := c.rc.RotateCA(t.Context())
	succeed(t, err)
	polling.True(t, "a backup with the new secret", current)
}

func TestTheNewestBackupAfterARestoreIsNotTheEmptyOneOfTheNewCluster(t *testing.T) {
	t.Parallel()
	lost := startWith(t, rig.Config{Controllers: 1})
	backup, err := lost.rc.Backup(t.Context())
	succeed(t, err)
	table := bufio.NewReader(bytes.NewReader(backup))
	header, err := fsm.ReadBackupHeader(table)
	succeed(t, err)
	dir := t.TempDir()
	c := startBare(t, withBackups(dir))
	hasBackupOf := func(cluster string) func() bool {
		return func() bool {
			files, _ := filepath.Glob(filepath.Join(dir, "*.backup"))
			if len(files) != 1 {
				return false
			}
			data, _ := os.ReadFile(files[0])
			stored, err := fsm.ReadBackupHeader(bufio.NewReader(bytes.NewReader(data)))
			return err == nil && stored.Cluster == cluster
		}
	}
	polling.True(t, "the empty backup", hasBackupOf(c.nodes[0].Controller.Cluster().ID))
	_, err = c.rc.Restore(t.Context(), table, wire.RestoreRequest{ClusterID: header.Cluster, Lost: true, Secret: header.Secret})
	succeed(t, err)
	polling.True(t, "a backup of the restored cluster", hasBackupOf(header.Cluster))
}

func TestStatusDoesNotOfferToRetireHostsThatAreAbsentAfterARestore(t *testing.T) {
	t.Parallel()
	lost := startWith(t, rig.Config{Controllers: 1})
	backup, err := lost.rc.Backup(t.Context())
	succeed(t, err)
	table := bufio.NewReader(bytes.NewReader(backup))
	header, err := fsm.ReadBackupHeader(table)
	succeed(t, err)
	c := startBare(t, rig.Config{Controllers: 1})
	_, err = c.rc.Restore(t.Context(), table, wire.RestoreRequest{ClusterID: header.Cluster, Lost: true, Secret: header.Secret})
	succeed(t, err)
	s, p := c.problem("hosts_absent_after_restore")
	if !strings.Contains(p.Message, "ca_pin") || slices.ContainsFunc(s.Problems, func(p wire.Problem) bool { return strings.Contains(p.Command, "retire") }) {
		t.Errorf("%+v", s.Problems)
	}
}
