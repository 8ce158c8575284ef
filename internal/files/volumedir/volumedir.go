package volumedir

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/internal/disk/durable"
)

const (
	// Parent is the directory in an account's home below which rc volume add creates volumes.
	Parent = "rc-volumes"
	// recordDir is outside Parent, so that no volume that rc creates can contain a record.
	recordDir = ".rc-volumes"
)

// CannotMountEnv is set to the reason in the environment of a copy if its host cannot mount volumes.
const CannotMountEnv = "RC_CANNOT_MOUNT"

// Resolve returns the absolute path of a model.Volume's Dir for an account with the given home. It
// does not access the disk.
func Resolve(home, dir string) string {
	if filepath.IsAbs(dir) {
		return filepath.Clean(dir)
	}
	return filepath.Join(home, dir)
}

// Owner is a user of the cluster in an account on this host. Several users can share an account.
type Owner struct {
	Home string
	User string
}

// Current returns the owner for whom the agent started this process.
func Current() (Owner, error) {
	home, err := os.UserHomeDir()
	if err != nil {
		return Owner{}, fmt.Errorf("find the home of the job's account: %w", err)
	}
	return Owner{Home: home, User: os.Getenv("RC_SUBMITTER")}, nil
}

// Record states that a user has run rc volume add for a directory.
type Record struct {
	// Created is set for rc's own directories, including copies from another host, but not for --dir.
	Created bool `json:"created,omitempty"`
}

// Lookup returns the owner's record for a volume's Dir, or nil if there is none. Records belong to
// the path without symbolic links, so a link that replaces a volume does not inherit its record.
func (o Owner) Lookup(dir string) (*Record, error) {
	file, err := o.recordFile(dir)
	if err != nil {
		return nil, err
	}
	data, err := readRecord(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var record Record
	if err := json.Unmarshal(data, &record); err != nil {
		return nil, fmt.Errorf("read the volume record %q: %w; delete it, and run rc volume add again", file, err)
	}
	return &record, nil
}

// readRecord reads a record file. The agent also reads these files, which users control, so
// readRecord limits the size and never blocks on a named pipe.
func readRecord(file string) ([]byte, error) {
	const maxRecord = 4096 // bytes
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	f, err := os.OpenFile(file, readFlags, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, maxRecord))
}

// IsChosen reports whether the owner has added s with --dir.
func (o Owner) IsChosen(s Stored) (bool, error) {
	record, err := o.Lookup(s.Dir)
	return record != nil && !record.Created, err
}

// Save durably stores the owner's record for a volume's Dir, which does not have to exist yet.
func (o Owner) Save(dir string, record Record) error {
	file, err := o.recordFile(dir)
	if err != nil {
		return err
	}
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	if err := durable.WriteFile(file, data, 0o600); err != nil {
		return err
	}
	return durable.SyncDir(o.Home)
}

func (o Owner) recordFile(dir string) (string, error) {
	resolved, err := withoutLinks(Resolve(o.Home, dir))
	key := sha256.Sum256([]byte(o.User + "\x00" + resolved))
	return filepath.Join(o.Home, recordDir, fmt.Sprintf("%x.json", key[:16])), err
}

// withoutLinks is filepath.EvalSymlinks for a path whose last elements may be missing.
func withoutLinks(name string) (string, error) {
	resolved, err := filepath.EvalSymlinks(name)
	if parent := filepath.Dir(name); errors.Is(err, fs.ErrNotExist) && parent != name {
		resolved, err = withoutLinks(parent)
		return filepath.Join(resolved, filepath.Base(name)), err
	}
	return resolved, err
}
