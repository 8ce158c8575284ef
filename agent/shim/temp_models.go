package shim

import (
	"errors"
	"fmt"
	"io"
	"os"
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
// which the agent keeps. A job inside another reports only those that it has written.
func (s *supervisor) reportTempModels(writer *spool.Writer) {
	spec, started := s.order.Spec, time.Unix(0, s.process.StartedAt)
	temp := hostenv.In(spec.Env)["TMPDIR"]
	isStep := spec.Hold != 0 && spec.RC != "" // the script of sbatch reports for its steps
	if hostenv.LeaseDirOf(temp) == "" || len(spec.Devices) == 0 || isStep || spec.OwnProgram() {
		return
	}
	var models []string // read only if the call has returned
	err := proc.Respond(temp, mountTimeout, nil, func() error {
		return spec.User.Do(func() error {
			found, err := checkpoint.Find(temp)
			models = slices.DeleteFunc(found.Models, func(file string) bool {
				info, err := os.Lstat(file)
				return spec.Hold != 0 && (err != nil || info.ModTime().Before(started.Add(-startSlack)))
			})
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
	note := fmt.Sprintf("%s is not a result, and stays on the host until %s unless disk space runs low; to download it: rc cp --no-clobber %s %s-models/",
		subject, until, textfmt.ShellWord(spec.Devices[0]+":"+dir+"/"), model.JobID(spec.Job))
	output := &earlyOutput{writer: writer, board: s.board, terminal: spec.Stdio == model.StdioTTY}
	_, _ = io.WriteString(output, "rc: "+oneLine(note)+"\n") // never fails
}

// startSlack covers the time between the start of a program and the record of that.
const startSlack = time.Second
