package job

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/stored"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// PushTarget describes the source and destinations of rc push.
type PushTarget struct {
	Job   *wire.Job  // for a hold created by --keep, the job that failed
	Ranks []wire.Job // the running jobs that receive the files
	Dir   string     // the local project, absolute
}

// FindPushTarget resolves a job, a kept hold or a service name. dir is the project directory as
// typed, or "".
func (c Cluster) FindPushTarget(ctx context.Context, name, dir, submitter string) (*PushTarget, error) {
	if err := cmp.Or(NoArray(name), CheckSync(dir)); err != nil {
		return nil, err
	}
	view, err := c.jobOrServiceJob(ctx, name)
	if err != nil {
		return nil, err
	}
	live := &view.Job
	target := &PushTarget{Job: live}
	if live.HeldAfter != "" {
		if target.Job, err = c.Client.Job(ctx, live.HeldAfter); err != nil {
			return nil, err
		}
	} else if live.KeptBy != "" {
		live = cmp.Or(c.liveHold(ctx, live.KeptBy), live)
	}
	me, err := c.Config.Owner(ctx, c.Client, cmp.Or(submitter, c.Config.Submitter))
	switch {
	case err != nil:
		return nil, err
	case me != "" && live.Submitter != "" && me != live.Submitter:
		return nil, failure.Forbidden(fmt.Sprintf("%s belongs to %s, and only its owner can push to it", live.ID, live.Submitter),
			suggest.RC("List your jobs", "ps", "--mine"))
	case target.Job.Bundle == nil && !target.Job.Files:
		return nil, failure.Refusal(failure.ExitUsage, "no_project", ProjectAdvice(live))
	case client.Terminal(live):
		return nil, notRunning(live.ID+" has ended",
			suggest.RC("Run it again with your edits", "again", target.Job.ID, "--sync", pathArgument(cmp.Or(PlaceOf(target.Job).Dir, "."))))
	case live.State != model.JobRunning.String():
		return nil, notRunning(live.ID+" has not started yet; push again when it is running", suggest.RC("Show why it waits", "why", live.ID))
	}
	for _, rank := range stored.Ranks(view) {
		if !client.Terminal(&rank) {
			target.Ranks = append(target.Ranks, rank)
		}
	}
	if live.HeldAfter != "" {
		target.Ranks = []wire.Job{*live}
	}
	target.Dir, err = pushSource(target.Job, dir)
	return target, err
}

func notRunning(text string, step suggest.Step) error {
	return failure.Refusal(failure.ExitFailed, "not_running", suggest.Text(text).With(step))
}

func (c Cluster) jobOrServiceJob(ctx context.Context, name string) (*wire.JobView, error) {
	view, err := c.ResolveJob(ctx, name)
	service, err := c.ServiceNamed(ctx, name, err)
	if service == nil {
		return view, err
	}
	if service.Job != "" {
		if view, err = c.Client.JobView(ctx, service.Job); err != nil || !client.Terminal(&view.Job) {
			return view, err
		}
	}
	return nil, notRunning("service "+name+" is not running", suggest.RC("Start it", "service", "start", name))
}

// ProjectAdvice explains how to include the project files, for a hold or job that started without
// them.
func ProjectAdvice(j *wire.Job) suggest.Message {
	if j.Kind == model.KindHold.String() && !client.Terminal(j) {
		return suggest.Textf("hold %s does not contain your project", j.ID).
			With(suggest.RC("For a shell that does, run locally", "run", "--in", j.ID, "--mirror", "--tty"))
	}
	return suggest.Text(j.ID + " was submitted without a project; run rc init and submit another job, or use --sync or --mirror")
}

// pushSource returns the directory to push. It refuses to mix two projects or checkouts.
func pushSource(j *wire.Job, typed string) (string, error) {
	submitted, here := PlaceOf(j).Dir, localpath.Real(".")
	text := suggest.Text(j.ID + " was submitted from a different directory").With(suggest.RC("Push that one", "push", j.ID, pathArgument(submitted)))
	switch {
	case typed != "":
		if submitted == "" || submitted == localpath.Real(typed) {
			return localpath.Real(typed), nil
		}
	case submitted == "":
		text = suggest.Text(j.ID + " was not submitted from a directory on this machine").With(suggest.Template("Name the project's root", "push", j.ID, "DIR"))
	case localpath.Within(here, submitted), localpath.Within(submitted, here):
		return submitted, nil
	}
	return "", failure.Refusal(failure.ExitUsage, "different_project", text)
}

// pushLog returns the file that lists the names and sizes of the files that this machine pushed to a job.
func pushLog(j *wire.Job) string { return originPath(j.ID+".pushed", j.SubmittedAt) }

// PushLogLine returns the line that RecordPushed writes for a file.
func PushLogLine(name string, size int64) string {
	return fmt.Sprintf("%q %d\n", path.Base(name), size)
}

// RecordPushed records the paths and sizes of files that were copied into a job. rc cp uses the
// record to recognize those versions, so that it does not copy them back over later local edits.
func RecordPushed(j *wire.Job, sizes map[string]int64) error {
	if pushLog(j) == "" || len(sizes) == 0 {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(pushLog(j)), 0o700); err != nil {
		return err
	}
	log, err := os.OpenFile(pushLog(j), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	var lines []byte
	for name, size := range sizes {
		lines = append(lines, PushLogLine(name, size)...)
	}
	_, err = log.Write(lines)
	return cmp.Or(err, log.Close())
}

// ReadPushLog returns the set of lines that RecordPushed has written for a job.
func ReadPushLog(j *wire.Job) map[string]bool {
	data, _ := os.ReadFile(pushLog(j)) // most jobs have no push log
	lines := map[string]bool{}
	for line := range strings.Lines(string(data)) {
		lines[line] = true
	}
	return lines
}
