package volumedir

import (
	"encoding/json"
	"os"
)

// UnmountedEnv holds the host's Unmounted in the environment of a copy.
const UnmountedEnv = "RC_UNMOUNTED"

// Unmounted lists the mount points on local disks that have no file system. The value is true if one
// belongs there in any case, and false if files in the directory show that it is used without a mount.
type Unmounted map[string]bool

// String returns the value for UnmountedEnv.
func (u Unmounted) String() string {
	text, _ := json.Marshal(u) // never fails for this type
	return string(text)
}

// UnmountedFromEnv returns the mount points that the agent has passed to this process.
func UnmountedFromEnv() (u Unmounted) {
	_ = json.Unmarshal([]byte(os.Getenv(UnmountedEnv)), &u) // an older agent passes none
	return u
}
