package volumedir

import (
	"encoding/json"
	"os"
)

// UnmountedEnv is the environment variable in which the agent passes Unmounted to a file transfer.
const UnmountedEnv = "RC_UNMOUNTED"

// Unmounted is the set of mount points on local disks at which nothing is currently mounted. A
// mount point maps to true if a file system is always required there. If it maps to false, the file
// system counts as missing only while the directory is empty, because files in it suggest that it
// is used without a mount.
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
