//go:build defect

package defect

import (
	"os"
	"path/filepath"
	"strings"
)

// law is the end of the name of the program, such as "reads" for rcd-reads. So it also applies to processes that the program
// starts.
var law = func() string {
	path, _ := os.Executable()
	_, law, _ := strings.Cut(filepath.Base(path), "-")
	return law
}()

// The variables replace the constants of normal builds.
var (
	Requests = law == "requests"
	Reads    = law == "reads"
	Silence  = law == "silence"
	Holdoff  = law == "holdoff"
	Epoch    = law == "epoch"
	Output   = law == "output"
	Twice    = law == "twice"
	Queue    = law == "queue"
	Exit     = law == "exit"
	Rejected = law == "rejected"
	Earlier  = law == "earlier"
	Attempt  = law == "attempt"
	Digest   = law == "digest"
	Member   = law == "member"
	After    = law == "after"
	From     = law == "from"
	Own      = law == "own"
	Secret   = law == "secret"
	Restart  = law == "restart"
	Group    = law == "group"
	Max      = law == "max"
	Idle     = law == "idle"
	Retry    = law == "retry"
	Noise    = int64(os.Getpid())
)
