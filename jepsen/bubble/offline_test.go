package bubble

import (
	"bytes"
	"encoding/json"
	"errors"
	"hash/crc64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"rcd/controller/offline"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/raftnode/inspect"
)

// gap is the log of a controller that was away for long: the entries 5 to 899 are missing.
type gap struct{ inspect.Store }

func (g gap) GetLog(index uint64, log *raft.Log) error {
	if index >= 5 && index < 900 {
		return raft.ErrLogNotFound
	}
	return g.Store.GetLog(index, log)
}

// verifyGap checks that entries can be missing only if a snapshot contains them.
func verifyGap(t *testing.T, dir string) {
	t.Helper()
	var digests [2]fsm.Digest
	for i := range digests {
		d, err := inspect.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		if i == 1 {
			d.Store = gap{d.Store}
		}
		r, err := offline.NewReplica(d)
		if err == nil {
			err = r.Play(d, func(inspect.Entry, []command.Event) error { return nil })
		}
		if err != nil {
			t.Fatal(err)
		}
		digests[i] = r.Machine.Digest()
		d.Snapshots = nil
		if _, err := offline.NewReplica(d); errors.Is(err, offline.ErrGap) != (i == 1) {
			t.Errorf("without a snapshot: %v", err)
		}
		_ = d.Close()
	}
	if digests[0] != digests[1] {
		t.Errorf("digests %v", digests)
	}
}

// writeSnapshot replays the log of a stopped controller, and stores a snapshot as Raft does. It returns
// its file.
func writeSnapshot(t *testing.T, dir string) (path string) {
	t.Helper()
	d, err := inspect.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	r, err := offline.NewReplica(d)
	if err != nil {
		t.Fatal(err)
	}
	var state bytes.Buffer
	last := uint64(0)
	err = r.Play(d, func(entry inspect.Entry, _ []command.Event) (err error) {
		if entry.Index == 900 {
			last = r.Machine.Index()
			_, err = r.Machine.Snapshot().WriteTo(&state)
		}
		return err
	})
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	sum.Write(state.Bytes())
	meta, jsonErr := json.Marshal(map[string]any{"Version": 1, "Index": last, "Term": 2, "CRC": sum.Sum(nil)})
	path = filepath.Join(dir, "raft", "snapshots", "2-900-1", "state.bin")
	err = errors.Join(err, jsonErr, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, state.Bytes(), 0o600),
		os.WriteFile(filepath.Join(filepath.Dir(path), "meta.json"), meta, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// TestTheDataOfAStoppedControllerIsVerified: the replay must result in the digests of the snapshot and
// of the checkpoint, and each damage is found.
func TestTheDataOfAStoppedControllerIsVerified(t *testing.T) {
	inFleetFrom(t, 1, nil, func(t *testing.T, f *fleet) {
		f.submit()
		f.fill()
		polling.True(f.t, "a checkpoint", func() bool { return f.checkpoints() == 1 })
		n := f.nodes[0]
		if _, err := offline.Verify(n.Dir()); !errors.Is(err, inspect.ErrInUse) {
			t.Errorf("while the controller runs: %v", err)
		}
		f.nodes = nil // it is not stopped again
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		verify := func(want string) {
			t.Helper()
			checks, err := offline.Verify(n.Dir())
			if err != nil {
				t.Fatal(err)
			}
			found := false
			for _, c := range checks {
				shown := strings.Contains(c.Detail, want)
				if found = found || shown; c.OK == (c.Next != "") || !c.OK && !shown {
					t.Errorf("%+v", c)
				}
			}
			if !found {
				t.Errorf("%q is not in %+v", want, checks)
			}
		}
		state := writeSnapshot(t, n.Dir())
		verify("compared digests: 2")
		verifyGap(t, n.Dir())
		good, err := os.ReadFile(state)
		if err == nil {
			err = os.WriteFile(state, append([]byte{^good[0]}, good[1:]...), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		verify("state.bin: the checksum is wrong")
		err = errors.Join(os.WriteFile(state, good, 0o600), os.Truncate(filepath.Join(n.Dir(), "raft", "raft.db"), 3*int64(os.Getpagesize())))
		if err != nil {
			t.Fatal(err)
		}
		verify("raft.db is truncated")
	})
}
