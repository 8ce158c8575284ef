package shim

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/internal/files/checkpoint"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// reportTempModels appends to the output of a finished job how to download the models in its TMPDIR,
// which the agent keeps. It delays the job's end by at most mountTimeout.
func (s *supervisor) reportTempModels(writer *spool.Writer) {
	spec, temp := s.order.Spec, hostenv.In(s.order.Spec.Env)["TMPDIR"]
	if hostenv.LeaseDirOf(temp) == "" || len(spec.Devices) == 0 || spec.Hold != 0 { // TMPDIR outlives a job inside another
		return
	}
	var models []string // read only if the call has returned
	err := proc.Respond(temp, mountTimeout, nil, func() error {
		return spec.User.Do(func() error {
			found, err := checkpoint.Find(temp)
			models = found.Models
			return err
		})
	})
	subject, dir := "any model in TMPDIR", temp
	if !errors.Is(err, proc.ErrNoResponse) {
		if len(models) == 0 {
			return
		}
		subject, dir = models[0], filepath.Dir(models[0])
		if len(models) > 1 {
			subject += fmt.Sprintf(" (and %d more)", len(models)-1)
		}
		for slices.ContainsFunc(models, func(file string) bool { return !slashpath.Within(file, dir) }) {
			dir = filepath.Dir(dir)
		}
	}
	until := time.Now().Add(hostenv.KeepModels).UTC().Format("2006-01-02 15:04 MST")
	// The device selects the account that owns the files.
	note := fmt.Sprintf("%s is not a result, and stays on the host until %s unless space runs low; to download it: rc cp --no-clobber %s %s-models/",
		subject, until, textfmt.ShellWord(spec.Devices[0]+":"+dir+"/"), model.JobID(spec.Job))
	output := &earlyOutput{writer: writer, board: s.board, terminal: spec.Stdio == model.StdioTTY}
	_, _ = io.WriteString(output, "rc: "+oneLine(note)+"\n") // never fails
}
