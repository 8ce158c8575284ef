package shim

import (
	"errors"
	"io/fs"
	"strings"
	"time"

	"rcd/agent/proc"
	"rcd/internal/jobenv/lastline"
	"rcd/model"
)

// lastLineTimeout is how long a file system that does not respond may delay the result.
const lastLineTimeout = 2 * time.Second

// writeLastLine adds the cause to the file that a job has named, if the job was killed for lack of memory.
func (s *supervisor) writeLastLine(r Result) {
	spec := s.order.Spec
	dir := spec.Env[lastline.DirEnv]
	if r.End != model.EndOutOfMemory || dir == "" || spec.Container != nil {
		return
	}
	line := strings.TrimSuffix("rc: error: the job was killed: out of memory: "+r.Reason, ": ")
	err := proc.Respond(dir, lastLineTimeout, nil, func() error {
		return spec.User.Do(func() error { return lastline.Append(dir, model.JobID(spec.Job), line) })
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("failed to add the cause to the output file of the job", "err", err)
	}
}
