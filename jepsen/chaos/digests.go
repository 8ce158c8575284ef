package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"rcd/jepsen/e2e"
	"rcd/jepsen/history"
	"rcd/wire"
)

// sampleEvery is the time between two digests of a controller. It adds about 6 % to its reads.
const sampleEvery = 250 * time.Millisecond

// errReplay means that a log cannot be replayed, which breaks law 5.
var errReplay = errors.New("replay failed")

// sampleDigests records digests of a controller until the clients stop. All controllers get their
// requests at the same times, so that they are often at the same index.
func (l *load) sampleDigests(n *e2e.Node) {
	for !l.stopped() {
		l.recordDigest(n)
		l.pause(sampleEvery - l.now()%sampleEvery)
	}
}

// recordDigest records the digest of a controller and returns its index, or 0 without a digest.
func (l *load) recordDigest(n *e2e.Node) uint64 {
	var s wire.RaftStatus
	if !l.get(n, "/v1/raft/status", &s) || s.FSMIndex == 0 {
		return 0
	}
	l.record(func(h *history.History) {
		h.Digests = append(h.Digests, history.Digest{Node: n.ID, Index: s.FSMIndex, Digest: s.Digest, At: l.now()})
	})
	return s.FSMIndex
}

// finalDigests records the digests of all controllers and of the replays of their logs at one index.
// It kills the controllers, because a leader that shuts down causes further entries.
func (l *load) finalDigests(t *program, bin e2e.Binaries) error {
	for range 5 { // an idle cluster rarely writes an entry
		index := l.waitCommonIndex()
		for _, n := range l.c.Nodes {
			n.Signal(syscall.SIGKILL)
		}
		var replays []history.Digest
		for _, n := range l.c.Nodes {
			n.End(syscall.SIGKILL)
			d, err := l.replay(bin, n)
			if err != nil {
				return err
			}
			if d.Index == index { // a later entry may not be committed
				replays = append(replays, d)
			}
		}
		if len(replays) == len(l.c.Nodes) {
			l.record(func(h *history.History) { h.Digests = append(h.Digests, replays...) })
			l.log("%6.1f s  digests of all controllers and of their replays at index %d", l.now().Seconds(), index)
			return nil
		}
		for _, n := range l.c.Nodes {
			n.Start(t)
		}
		l.c.WaitVoters()
		l.pause(5 * time.Second) // the agents attach
	}
	return errors.New("the replays of the logs did not end at the index of the controllers")
}

// waitCommonIndex records digests until all controllers are at the same index, and returns it.
func (l *load) waitCommonIndex() (index uint64) {
	l.c.Eventually("common index of the controllers", func() error {
		var all []uint64
		for _, n := range l.c.Nodes {
			all = append(all, l.recordDigest(n))
		}
		if index = slices.Min(all); index == 0 || index != slices.Max(all) {
			return fmt.Errorf("they are at %v", all)
		}
		return nil
	})
	return index
}

// damaged is the reason with which a controller halts if its digest differs from that of the majority.
var damaged = regexp.MustCompile(`the lease table of this controller is damaged[^.\n]*`)

// damagedTables returns a violation for each log in dir with that reason. Such a controller does not start again, so
// clients cannot distinguish it from a slow one.
func damagedTables(dir string) (found []history.Violation) {
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, path := range logs {
		text, _ := os.ReadFile(path) // the run has failed anyway
		if reason := damaged.Find(text); reason != nil {
			found = append(found, history.Violation{Law: 5, Text: filepath.Base(path) + ": " + string(reason)})
		}
	}
	return found
}

// replayed is the last line of rcd log replay.
var replayed = regexp.MustCompile(`replayed index \d+ to (\d+); the digest of the lease table is (\w+)`)

// replay applies the log of a stopped controller again and returns the digest.
func (l *load) replay(bin e2e.Binaries, n *e2e.Node) (history.Digest, error) {
	out, err := exec.Command(bin.RCD, "log", "replay", "--since", "999999999", n.DataDir).CombinedOutput()
	found := replayed.FindStringSubmatch(string(out))
	if err != nil || found == nil {
		return history.Digest{}, fmt.Errorf("%w for %s: %w\n%s", errReplay, n.ID, cmp.Or(err, errors.New("no digest")), out)
	}
	index, err := strconv.ParseUint(found[1], 10, 64)
	return history.Digest{Node: "replay of " + n.ID, Index: index, Digest: found[2], At: l.now()}, err
}
