// Package firstformat detects data directories from version 0.1.0, which must be converted with
// scripts/migrate. They contain no version marker, so the package looks for data that all later
// versions write. It never modifies a directory. Start with Check.
package firstformat

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/agent/state"
	"rcd/controller/offline"
	"rcd/fsm/command"
	"rcd/internal/codec"
	"rcd/internal/version"
	"rcd/raftnode"
	"rcd/raftnode/inspect"
)

// Check returns an error with the next step if dir is such a directory of a controller, an agent or
// rcd dev. A missing or damaged directory is not an error.
func Check(dir string) error {
	if ofController(dir) || ofAgent(dir) || ofDevCluster(dir) {
		return fmt.Errorf("%s contains data of version %s, which is not damaged and was not changed; keep it, and convert it with scripts/migrate (see docs/reference/upgrades.md)", dir, version.First)
	}
	return nil
}

// ofDevCluster reports whether dir contains an rcd dev cluster of version 0.1.0.
func ofDevCluster(dir string) bool {
	return len(find(dir, "dev.json")) > 0 && ofController(filepath.Join(dir, "c1"))
}

func find(dir, pattern string) []string {
	names, _ := fs.Glob(os.DirFS(dir), pattern)
	return names
}

// ofAgent relies on the records of jobs if there are any, because a later agent adds the name of the host.
func ofAgent(dir string) bool {
	if len(find(dir, "jobs/*/spec.cbor")) > 0 {
		return len(find(dir, "jobs/*/limit.cbor")) > 0
	}
	return len(find(dir, "cluster.cbor")) > 0 && len(find(dir, state.HostFile)) == 0
}

func ofController(dir string) bool {
	node, _ := raftnode.Stored(dir)
	if id, _ := raftnode.ReadIdentity(dir, node); node == "" || (id != nil && id.Level() > 2) { // e8ce90ec had two levels
		return false
	}
	if snapshots := find(dir, "raft/snapshots/*[0-9]/state.bin"); len(snapshots) > 0 {
		return ofSnapshot(filepath.Join(dir, snapshots[0]))
	}
	d, err := inspect.Open(dir)
	if errors.Is(err, inspect.ErrInUse) { // read a copy; without a snapshot, the log is short
		copied, failed := os.MkdirTemp("", "rcd-log-")
		defer func() { _ = os.RemoveAll(copied) }()
		if failed == nil && os.CopyFS(filepath.Join(copied, "raft"), os.DirFS(filepath.Join(dir, "raft"))) == nil {
			d, err = inspect.Open(copied)
		}
	}
	if err != nil {
		return false
	}
	defer func() { _ = d.Close() }()
	old := false
	_ = offline.Entries(d, func(e inspect.Entry) error { // the entries before damage are enough
		entry, _ := command.DecodeEntry(e.Data)
		for _, raw := range entry.Commands {
			c, _ := command.Decode(raw)
			if register, ok := c.Body.(*command.AgentRegister); ok {
				old = register.Protocol == 0
			}
		}
		return nil
	})
	return old
}

// ofSnapshot counts the fields of the second record, of which later builds write at least 20.
func ofSnapshot(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	_, _ = codec.ReadRaw(file, 1<<10) // after an error, the next record is invalid too
	data, _ := codec.ReadRaw(file, 1<<10)
	_, body, _ := codec.Open(data)
	var fields map[uint64]codec.RawMessage
	return codec.Unmarshal(body, &fields) == nil && len(fields) == 17
}
