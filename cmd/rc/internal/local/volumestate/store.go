package volumestate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"rcd/internal/clock"
	"rcd/internal/disk/durable"
	"rcd/internal/disk/filelock"
	"rcd/model"
)

// lockPoll is how often an update retries the store's lock while another rc process holds it.
const lockPoll = 20 * time.Millisecond

// Store is the state of one user in one cluster. Several processes can use it concurrently.
type Store struct {
	dir  string // "" if the user has no home, so that the store is empty and cannot be changed
	user string
}

// Open returns the store of a user in a cluster. clusterKey must come from ClusterKey. Open creates
// no files.
func Open(clusterKey, user string) (*Store, error) {
	return &Store{dir: inStateDir(fileName(clusterKey, user)), user: user}, nil
}

// User returns the name of the store's user in the cluster.
func (s *Store) User() string { return s.user }

// Expand returns v with {user} replaced.
func (s *Store) Expand(v model.Volume) model.Volume { return v.ForUser(s.user) }

// ClusterKey returns the key under which this machine stores a cluster's state. The key is the
// cluster's ID, which the ask function returns. ClusterKey caches the ID on disk under authority,
// which identifies the cluster's certificate authority, so later calls do not need ask. If
// authority is "", nothing is cached.
func ClusterKey(authority string, ask func() (string, error)) (string, error) {
	file := inStateDir(fileName(authority) + ".cluster")
	if authority == "" || file == "" {
		return ask()
	}
	if key, err := os.ReadFile(file); err == nil && len(key) > 0 {
		return string(key), nil
	}
	key, err := ask()
	if err == nil && key != "" && os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		// If this fails, the next command asks again.
		_ = durable.WriteFile(file, []byte(key), 0o600)
	}
	return key, err
}

// ClearedDir returns the directory in which package fetch records when volumes were cleared, or "" if
// the user has no home. All stores share it.
func ClearedDir() string { return inStateDir("cleared") }

// inStateDir returns the path of name in the directory that contains all stores, or "" if the user
// has no home directory.
func inStateDir(name string) string {
	home, err := stateHome()
	if err != nil {
		return ""
	}
	return filepath.Join(home, "rc", "volumes", name)
}

// stateHome returns the user's directory for persistent state. It avoids the cache directory, which
// people and cleanup tools delete.
func stateHome() (string, error) {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return dir, nil
	}
	if runtime.GOOS != "linux" {
		return os.UserConfigDir()
	}
	home, err := os.UserHomeDir()
	return filepath.Join(home, ".local", "state"), err
}

// fileName hashes a key into a file name. The key's parts can contain any character except NUL,
// which separates them.
func fileName(key ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(key, "\x00")))
	return fmt.Sprintf("%x", sum[:16])
}

// read returns the contents of a JSON file in the store, or the zero value if it does not exist.
func read[T any](s *Store, name string) (value T, _ error) {
	if s.dir == "" {
		return value, nil
	}
	file := filepath.Join(s.dir, name)
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return value, nil
	}
	if err != nil {
		return value, fmt.Errorf("read the volume locations: %w", err)
	}
	if err := json.Unmarshal(data, &value); err != nil {
		return value, fmt.Errorf("%q is damaged: %w; delete it, and run rc volume add", file, err)
	}
	return value, nil
}

// update durably changes a JSON file in the store, while holding the store's lock.
func update[T any](ctx context.Context, s *Store, name string, change func(*T)) error {
	return s.locked(ctx, func() error { return rewrite(s, name, change) })
}

// locked calls write while no other process changes the store.
func (s *Store) locked(ctx context.Context, write func() error) error {
	if s.dir == "" {
		return errors.New("cannot store volume locations without a home directory; set XDG_STATE_HOME")
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("store the volume locations: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(s.dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("store the volume locations: %w", err)
	}
	defer func() { _ = lock.Close() }()
	for !filelock.Try(lock) {
		if err := clock.Sleep(ctx, lockPoll); err != nil {
			return err
		}
	}
	return write()
}

// rewrite is update for a caller that holds the lock.
func rewrite[T any](s *Store, name string, change func(*T)) error {
	value, err := read[T](s, name)
	if err != nil {
		return err
	}
	change(&value)
	data, err := json.Marshal(value)
	if err == nil {
		err = durable.WriteFile(filepath.Join(s.dir, name), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("store the volume locations: %w", err)
	}
	return nil
}
