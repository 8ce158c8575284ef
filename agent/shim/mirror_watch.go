package shim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/agent/spool"
	"rcd/internal/text/slashpath"
	"rcd/model"
)

// mountTimeout is how long an unresponsive file system on the project's path may delay the result.
const mountTimeout = 2 * time.Second

// killMountLost omits the path, because all users can read a job's reason.
var killMountLost = model.Kill{Reason: "its project path was replaced on the host", Cause: model.KillByHost}

// watchMount keeps the job's directory mounted at the project's path. Call finish after the job's
// output has ended: it releases the mount point and appends any warnings. It returns the result of
// reportNeighbors.
func (s *supervisor) watchMount(job proc.ID) (finish func(*spool.Writer) *model.OutsideModel) {
	m := s.mount.Swap(nil)
	if m == nil {
		return s.reportNeighbors
	}
	_ = os.WriteFile(filepath.Join(s.dir, mountedName), nil, 0o600) // only a notice depends on it
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan string, 1)
	go func() {
		warning := s.keepMounted(ctx, m, job)
		<-ctx.Done()
		m.Close()
		done <- warning
	}()
	return func(writer *spool.Writer) *model.OutsideModel {
		cancel()
		select {
		case warning := <-done:
			output := &earlyOutput{writer: writer, board: s.board, terminal: s.order.Spec.Stdio == model.StdioTTY}
			for _, line := range []string{warning, s.readOnlyAdvice(m.ReadOnly, writer.Length())} {
				if line != "" {
					_, _ = io.WriteString(output, "rc: "+oneLine(line)+"\n") // never fails
				}
			}
			return s.reportNeighbors(writer)
		case <-time.After(mountTimeout):
			s.log.Warn("the project's path does not respond; leaving its mount point")
			return nil
		}
	}
}

// releaseMount releases the mount point of a job that did not start.
func (s *supervisor) releaseMount() {
	if m := s.mount.Swap(nil); m != nil {
		_ = proc.Respond("the project's path", mountTimeout, nil, func() error { // or else a later job removes it
			m.Close()
			return nil
		})
	}
}

// keepMounted returns when ctx ends or it has stopped the job. It returns a warning if the mount was ever lost.
func (s *supervisor) keepMounted(ctx context.Context, m *samepath.Mount, job proc.ID) (warning string) {
	paths := s.order.Spec.Project.Path
	for _, v := range s.order.Spec.volumes() {
		if !v.InProject() {
			paths += " or " + v.Point(s.order.Spec.Project.Path)
		}
	}
	if home := m.Home(); home.Path != "" {
		if slashpath.Within(s.order.Spec.Project.Path, home.Path) {
			paths += " (in " + home.Dir + ")"
		} else {
			paths += " or " + home.Path
		}
	}
	replaced := paths + " was deleted or replaced on the host while the job ran"
	const advice = "check that path on the host for files that the job wrote in the meantime"
	for m.AwaitLoss(ctx) {
		if err := s.remountOrStop(ctx, m, job); err != nil {
			return fmt.Sprintf("%s, and could not be remounted because %v; %s, fetch its results, and submit it again", replaced, err, advice)
		}
		warning = replaced + ", and was remounted; " + advice
	}
	if m.IsLost() {
		return replaced + "; " + advice
	}
	return warning
}

// remountOrStop pauses the job, so that it does not use the host's directory in the meantime.
func (s *supervisor) remountOrStop(ctx context.Context, m *samepath.Mount, job proc.ID) error {
	resume := proc.Pause(proc.Target{Root: job, Above: s.self, Marks: s.order.marks(), Cgroup: s.process.Cgroup})
	defer resume()
	err := m.Remount(ctx)
	if err == nil {
		s.log.Warn("remounted the project's path")
		return nil
	}
	s.log.Error("failed to remount the project's path; stopping the job", "err", err)
	select {
	case s.kills <- killMountLost:
	case <-ctx.Done():
	}
	return err
}

// readOnlyAdvice explains an EROFS error near the end of the output, if rc made directories read-only.
func (s *supervisor) readOnlyAdvice(dirs []string, outputLength int64) string {
	const tailBytes = 8 << 10 // enough for a traceback
	if len(dirs) == 0 {
		return ""
	}
	r, err := spool.Open(filepath.Join(s.dir, outputName), max(0, outputLength-tailBytes))
	if err != nil {
		return ""
	}
	defer func() { _ = r.Close() }()
	var tail []byte
	for record, err := r.Next(); err == nil; record, err = r.Next() {
		tail = append(tail, record.Data...)
	}
	if !bytes.Contains(bytes.ToLower(tail), []byte("read-only file system")) {
		return ""
	}
	return fmt.Sprintf("the job cannot create or delete entries directly in %s, because other users could replace the project there; "+
		"write to an existing subdirectory, or use --no-mirror", strings.Join(dirs, " or "))
}
