package job

import (
	"errors"
	"io"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/model"
	"rcd/wire"
)

// Stream writes the stored output until it ends. With merge, the stderr of the job goes to stdout.
func (r *Tracker) Stream(stdout, stderr io.Writer, merge bool) error {
	if len(client.Ranks(r.Job)) > 1 && !r.FirstRank {
		return r.streamRanks(stdout, stderr, merge)
	}
	if r.Job.Interactive && term.OnTerminal(stdout) {
		return r.OutputEnded(r.streamScreen(stdout, stderr, merge))
	}
	stdout, stderr = term.JobOutput(stdout, stderr, merge)
	_, end, err := r.Client.Stream(r.ctx, r.Job.ID, client.StreamOptions{
		Stdout: r.watchDriver(stdout, r.emit), Stderr: r.watchDriver(stderr, r.emit),
		Gap: r.Gap,
	})
	succeeded := err == nil && end.Complete && end.State == model.JobSucceeded.String()
	brief := time.Since(r.begun) < wire.UnopenedAfter
	if succeeded && brief && r.Job.Retries == 0 && !describe.HasDirectory(r.Job) {
		// Only other results, retries, jobs with files and jobs that may have left their GPU unused have more
		// details, for which rc must request the job.
		r.Job.State, r.Job.ExitCode, r.Job.Code = end.State, new(int), model.EndExited.String()
	}
	return r.OutputEnded(end, err)
}

// Gap records and reports output that no longer exists.
func (r *Tracker) Gap(g client.Gap) error {
	r.Missing = true
	r.emit(OutputGap{Gap: g})
	return nil
}

// OutputEnded handles the end of the job's output, or the error that ended
// reading it. A job whose output is not stored blocks when no client reads it,
// so rc does not wait for such a job after an error.
func (r *Tracker) OutputEnded(end client.StreamEnd, err error) error {
	switch {
	case err == nil && !end.Complete:
		r.Missing = true
		r.emit(OutputIncomplete{JobID: r.Job.ID, Reason: end.Reason})
	case err != nil && r.interrupted():
		return r.Interrupt()
	case term.BrokenPipe(err):
		return r.outputClosed(err, "stdout was closed")
	case r.Attached() && (errors.As(err, new(*client.OutputError)) || errors.As(err, new(*client.UploadError))):
		return r.outputClosed(err, failure.Message(err).Text)
	}
	return err
}

// ReportOutputError reports an error of the job's output instead of returning it,
// except one that ends rc.
func (r *Tracker) ReportOutputError(err error) error {
	if err == nil || errors.As(err, new(failure.Exit)) {
		return err
	}
	r.Missing, r.lost = true, !r.Attached()
	r.emit(OutputFailed{JobID: r.Job.ID, Err: err, Stored: r.lost})
	return nil
}

// outputClosed returns the exit code after an error that prevents rc from
// printing more output. The job of rc exec is stopped.
func (r *Tracker) outputClosed(err error, why string) error {
	if r.Exec {
		return r.stopExec(why, failure.CodeOf(err))
	}
	return r.LeaveRunning(err, why)
}
