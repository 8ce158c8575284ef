package raftnode

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// DamagedError means that a node cannot start because a file in its data directory is damaged or
// missing. Its message ends with repair advice, which assumes that other members have the same
// data.
type DamagedError struct {
	Cause error // the error without the repair advice
}

func (e *DamagedError) Error() string {
	return e.Cause.Error() + ": empty the data directory and rejoin as a new node"
}

func (e *DamagedError) Unwrap() error { return e.Cause }

func damagedf(format string, args ...any) error {
	return &DamagedError{Cause: fmt.Errorf(format, args...)}
}

// damageErrnos are the errors with which Linux reports a bad block, a damaged file system or a wrong checksum.
var damageErrnos = []syscall.Errno{syscall.EIO, syscall.Errno(117) /* EUCLEAN */, syscall.EBADMSG}

// unopenedLog returns the error for a log that bbolt cannot open. System errors such as a lack of
// permission or memory are not reported as damage.
func unopenedLog(path string, err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok && !slices.Contains(damageErrnos, errno) {
		return fmt.Errorf("%w: open %s: %w", ErrLogStore, path, err)
	}
	return damagedf("%w: %s is damaged (%w)", ErrLogStore, path, err)
}

// CheckLog returns a DamagedError if this node is a cluster member but has lost its Raft log. The
// log file is always created before a node becomes a member, so a missing file means data loss. If
// the node started with an empty log, it would forget its votes and the entries that it has
// acknowledged. If it is the only member, it would create an empty cluster under the old cluster
// ID, or become leader in a term that the state in its snapshot rejects.
func (id *Identity) CheckLog() error {
	dir := filepath.Dir(id.path)
	if id.Self().ClusterID == "" || HasLog(dir) {
		return nil
	}
	return lostLog(dir)
}

func lostLog(dir string) error {
	return damagedf("%w: %s is missing or empty", ErrLogStore, logPath(dir))
}

// KnowsOthers reports whether a data directory has a record of another member, even one that has
// since been removed. It does not read the Raft log, and it skips damaged files.
func KnowsOthers(dir string) bool {
	var rec record
	if data, err := os.ReadFile(filepath.Join(dir, identityFile)); err == nil {
		_ = json.Unmarshal(data, &rec)
	}
	reported := loadReports(dir, report{}, slog.New(slog.DiscardHandler)).byID
	if _, self := reported[rec.NodeID]; rec.NodeID != "" && !self && len(reported) > 0 {
		return true
	}
	return rec.JoinedAt > 0 || len(rec.Members) > 1 || len(reported) > 1
}
