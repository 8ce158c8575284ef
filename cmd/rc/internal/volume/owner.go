package volume

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/internal/durable"
	"rcd/internal/worktree"
	"rcd/model"
)

// This file decides whether a volume belongs to this project. A host only records which user
// created a directory, and an entry in .rc.yaml can name any of that user's volumes.

// claim records on this machine which project created a volume. It matters when the volume's
// directory is not named after the project, as in a clone with another name or after a rename.
type claim struct {
	Root     string `json:"root"`
	Identity string `json:"identity"` // see worktree.Identity
}

// claimFile returns the file for the claim to a volume on a host. Its Dir must not be expanded.
func claimFile(v model.Volume, host string) (string, error) {
	cache, err := os.UserCacheDir()
	key := sha256.Sum256([]byte(v.Path + "\x00" + v.Dir + "\x00" + host))
	return filepath.Join(cache, "rc", "volumes", fmt.Sprintf("%x.json", key[:16])), err
}

// claim records that the project has created a volume on a host.
func (s *Session) claim(ctx context.Context, v model.Volume, host string) {
	_, identity := worktree.Identity(ctx, s.File.Root)
	file, err := claimFile(v, host)
	if err != nil {
		return // without a claim, owns relies on the directory's name
	}
	data, _ := json.Marshal(claim{Root: s.File.Root, Identity: identity}) // strings always encode
	if os.MkdirAll(filepath.Dir(file), 0o700) == nil {
		_ = durable.WriteFile(file, data, 0o600) // likewise
	}
}

// owns reports whether an entry, whose Dir is not expanded, names the directory that rc volume add
// creates for this project and mount point, or one that the project has created on the host.
func (s *Session) owns(ctx context.Context, v model.Volume, host string) bool {
	name, identity := worktree.Identity(ctx, s.File.Root)
	beforeFirstCommit := managedDir(filepath.Base(s.File.Root), s.File.Root, v.Path)
	if v.Dir == managedDir(name, identity, v.Path) || v.Dir == beforeFirstCommit {
		return true
	}
	file, err := claimFile(v, host)
	if err != nil {
		return false
	}
	var c claim
	if data, err := os.ReadFile(file); err != nil || json.Unmarshal(data, &c) != nil {
		return false
	}
	_, err = os.Stat(c.Root)
	moved := errors.Is(err, fs.ErrNotExist) && c.Identity == identity
	return c.Root == s.File.Root || moved
}
