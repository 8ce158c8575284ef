package room

import (
	"os"
	"strconv"
)

// PreparedEnv is the variable of a copy with the time at which the directory of its job was complete, in Unix
// nanoseconds of that file system. The job has not changed the files whose last change is earlier.
const PreparedEnv = "RC_FILES_PREPARED"

// PreparedFromEnv returns what the agent has passed to this process, or 0.
func PreparedFromEnv() int64 {
	at, _ := strconv.ParseInt(os.Getenv(PreparedEnv), 10, 64)
	return at
}
