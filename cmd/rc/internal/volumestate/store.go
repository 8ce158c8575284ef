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
	"rcd/internal/durable"
	"rcd/internal/filelock"
)

// lockPoll is how often an update checks whether another rc has finished its own.
const lockPoll = 20 * time.Millisecond

// Store is the state of one user in one cluster. Several processes can use it concurrently.
type Store struct{ dir string }

// Open returns the store of a user in a cluster. It creates nothing.
func Open(clusterID, user string) (*Store, error) {
	home, err := stateHome()
	if err != nil {
		return nil, fmt.Errorf("find the directory for volume locations: %w; set XDG_STATE_HOME", err)
	}
	return &Store{dir: filepath.Join(home, "rc", "volumes", fileName(clusterID, user))}, nil
}

// stateHome avoids the cache directory, which people and cleanup tools delete.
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

// fileName returns a name for a key whose parts can contain any character except NUL.
func fileName(key ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(key, "\x00")))
	return fmt.Sprintf("%x", sum[:16])
}

// read returns the contents of a JSON file in the store, or the zero value if it does not exist.
func read[T any](s *Store, name string) (value T, _ error) {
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

// update durably changes a JSON file in the store, and excludes other updates meanwhile.
func update[T any](ctx context.Context, s *Store, name string, change func(*T)) error {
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
