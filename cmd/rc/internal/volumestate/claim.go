package volumestate

import (
	"encoding/json"
	"os"
	"path/filepath"

	"rcd/model"
)

// Claim is the record in the user's cache with which rc 0.8 marks the project that created a volume.
type Claim struct {
	Root     string `json:"root"`     // the synced directory
	Identity string `json:"identity"` // see worktree.Identity
}

// ReadClaim returns the claim to a volume on a host, or the zero value. v.Dir must not be expanded.
func ReadClaim(v model.Volume, host string) (c Claim) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return Claim{}
	}
	data, err := os.ReadFile(filepath.Join(cache, "rc", "volumes", fileName(v.Path, v.Dir, host)+".json"))
	if err != nil || json.Unmarshal(data, &c) != nil {
		return Claim{}
	}
	return c
}
