package elections

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/bench/internal/system"
)

// fault is one way to lose the leader.
type fault struct {
	name, title string
	// likeEtcd is set if rc's goal for this fault is to recover within etcdFactor times etcd's
	// time.
	likeEtcd bool
	// inject causes the fault and returns the time until the cluster accepts a write. When it
	// returns, all members are running again.
	inject func(t *trial, ctx context.Context, leader int) (time.Duration, error)
}

// restart names the first fault. Every trial injects it, even if it was not selected, because the
// sync delay only takes effect when the servers restart.
const restart = "restart"

var faults = []fault{
	{restart, "Full restart", true, (*trial).restartAll},
	{"killed", "Killed leader", true, (*trial).killLeader},
	{"paused", "Paused leader", false, (*trial).pauseLeader},
}

// Faults returns the names of all faults.
func Faults() (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return names
}

// CheckFaults returns an error if any name is not a known fault.
func CheckFaults(names []string) error {
	for _, name := range names {
		if !slices.Contains(Faults(), name) {
			return fmt.Errorf("no fault is named %q; choose from %s", name, strings.Join(Faults(), ", "))
		}
	}
	return nil
}

// trial is one cluster, which provides one sample for each fault.
type trial struct {
	system system.Name
	sync   time.Duration
	sample int // from 1

	store system.Store
	job   *job // nil for etcd

	version string
	times   map[string]time.Duration // time to the next accepted write, by fault name
	err     error
}

func (t *trial) String() string {
	return fmt.Sprintf("%s, sync %v, sample %d", t.system, t.sync, t.sample)
}

// summary describes the result of a finished trial in one line.
func (t *trial) summary() string {
	var parts []string
	for _, f := range faults {
		if took, ok := t.times[f.name]; ok {
			parts = append(parts, fmt.Sprint(f.name, " ", took.Round(time.Millisecond)))
		}
	}
	if t.err != nil {
		parts = append(parts, "FAILED")
	}
	return strings.Join(parts, ", ")
}

// run starts the cluster, injects the selected faults one after the other, and stops the cluster.
func (t *trial) run(ctx context.Context, o Options) (err error) {
	var rc *system.RC
	switch t.system {
	case system.NameEtcd:
		t.store, err = system.StartEtcd(ctx)
	case nameOther:
		rc, err = system.StartRC(ctx, o.Against, 1)
		t.store = rc
	default:
		rc, err = system.StartRC(ctx, o.Programs, 1)
		t.store = rc
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.stop(context.WithoutCancel(ctx), o.Logs)) }()
	if t.version, err = t.store.Version(ctx); err != nil {
		return err
	}
	if rc != nil {
		if t.job, err = startJob(ctx, rc); err != nil {
			return err
		}
	}
	for _, f := range faults {
		if f.name == restart || slices.Contains(o.Faults, f.name) {
			if err := t.measure(ctx, f); err != nil {
				return fmt.Errorf("%s: %w", f.name, err)
			}
		}
	}
	if t.job != nil {
		return t.job.finish(ctx)
	}
	return nil
}

func (t *trial) stop(ctx context.Context, logs string) error {
	err := system.KillAll(ctx, t.store) // a graceful shutdown would wait for many more syncs
	if logs != "" {
		name := fmt.Sprintf("%s-%v-%d", strings.ReplaceAll(string(t.system), " ", "-"), t.sync, t.sample)
		err = errors.Join(err, system.KeepLogs(t.store, filepath.Join(logs, name)))
	}
	return errors.Join(err, t.store.Close())
}

// measure injects a fault, and records the time to the next write once the cluster has recovered.
func (t *trial) measure(ctx context.Context, f fault) error {
	leader, err := t.store.Leader(ctx)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, giveUpFactor*progressBound(t.sync))
	defer cancel()
	took, err := f.inject(t, limited, leader)
	if err != nil {
		return err
	}
	if err := t.awaitRecovery(ctx); err != nil {
		return fmt.Errorf("after the next write: %w", err)
	}
	t.times[f.name] = took
	return nil
}

// giveUpFactor is the multiple of progressBound after which a cluster counts as leaderless.
const giveUpFactor = 4

// awaitRecovery waits until all members follow one leader, and the job's host has reconnected. It
// also opens the connections for the next fault, and checks that the syncs are really delayed.
func (t *trial) awaitRecovery(ctx context.Context) error {
	if _, err := t.store.Leader(ctx); err != nil {
		return err
	}
	if t.job != nil {
		if err := t.job.awaitContact(ctx); err != nil {
			return err
		}
	}
	for member := range system.Members {
		begun := time.Now()
		if err := t.store.Write(ctx, member); err != nil {
			return err
		}
		if took := time.Since(begun); took < t.sync {
			return fmt.Errorf("a write took only %v, so it did not wait for a delayed sync", took)
		}
	}
	return nil
}

// writeInterval is the least time between two writes after a fault. On slow disks, more frequent
// writes would use CPU time without making the result much more precise.
func (t *trial) writeInterval() time.Duration { return t.sync / 2 }

func (t *trial) restartAll(ctx context.Context, _ int) (time.Duration, error) {
	t.store.DelaySyncs(t.sync)
	return system.RestartAndWrite(ctx, t.store, t.writeInterval())
}

func (t *trial) killLeader(ctx context.Context, leader int) (time.Duration, error) {
	took, err := system.SignalAndWrite(ctx, t.store, leader, syscall.SIGKILL, t.writeInterval())
	if err != nil {
		return 0, err
	}
	if err := system.Kill(ctx, t.store, leader); err != nil { // waits until it has exited
		return 0, err
	}
	return took, t.store.Restart(leader)
}

func (t *trial) pauseLeader(ctx context.Context, leader int) (time.Duration, error) {
	took, err := system.SignalAndWrite(ctx, t.store, leader, syscall.SIGSTOP, t.writeInterval())
	return took, errors.Join(err, syscall.Kill(t.store.PID(leader), syscall.SIGCONT))
}
