package job

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// RunInside runs a job inside a hold or another job. name is its ID or its device. run submits
// and follows the job.
func (r *Tracker) RunInside(name string, noWait bool, o client.SubmitOptions, run func(client.SubmitOptions) error) error {
	unresolved := o
	unresolved.Hold = name
	if err := cmp.Or(r.checkResultsCwd(o), unresolved.Validate()); err != nil { // before the wait for the hold
		return err
	}
	hold, err := r.FindHold(name)
	if err != nil {
		return err
	}
	r.Enter(hold, &o)
	r.warnOfOwnDirectory(&hold.Job, o)
	if r.Files != "" && hold.Job.State == model.JobQueued.String() && !noWait { // an edit during the wait must not change the job
		if err := r.uploadEarly(o); err != nil {
			return err
		}
	}
	for {
		if err := r.AwaitHold(hold, noWait); err != nil {
			return err
		}
		err := run(o)
		if !errors.Is(err, client.ErrHoldWaiting) {
			return err
		}
		// The hold returned to the queue after awaitHold.
		if hold, err = r.Client.JobView(r.ctx, r.hold); err != nil {
			return err
		}
	}
}

// uploadEarly uploads the project before the wait for a hold. It also checks the volumes, so that
// one refusal lists all changes, and comes before the wait.
func (r *Tracker) uploadEarly(o client.SubmitOptions) error {
	located := o
	var err error
	if located.Volumes, err = r.locateVolumes(r.ctx); err != nil {
		return err
	}
	if err := r.findVolumeChanges(located); err != nil {
		return err
	}
	return r.prepareFiles(o)
}

// warnOfOwnDirectory names rc exec if a command will not see the files of the job in which it runs. The file of a
// project causes that without any flag.
func (r *Tracker) warnOfOwnDirectory(in *wire.Job, o client.SubmitOptions) {
	ownDirectory := r.Files != "" || usesResults(o)
	if r.again != nil || client.Terminal(in) || !ownDirectory {
		return
	}
	if in.Kind == describe.KindHold && in.HeldAfter == "" {
		return
	}
	id := cmp.Or(in.HeldAfter, in.ID)
	args, line := []string{"exec", id}, human.WholeCommand(o.Command)
	repeatable := line != "" && line == human.Clean(line) // a message cannot have several lines
	if r.Stdio == StdioTTY || !repeatable {
		args = append(args, "--tty")
	}
	if repeatable {
		args = slices.Concat(args, []string{"--"}, o.Command)
	}
	r.emit(Warning(suggest.Text("the command starts in a new directory, without the files that " + id + " wrote").
		With(suggest.RC("To use those files", args...))))
}

// Enter makes o a job inside a hold or another job.
func (r *Tracker) Enter(hold *wire.JobView, o *client.SubmitOptions) {
	r.hold, r.Target = hold.Job.ID, hold.Job.Kind+" "+hold.Job.ID
	o.Hold = r.hold
	if hold.Job.Kind != describe.KindHold {
		o.Hold, o.Job = "", r.hold
	}
}

// FindHold returns the hold or job with this ID or on this device. It does not accept a
// prefix of an ID, because rc starts a job in the hold. A failed job stands for the hold that keeps its devices.
func (r *Tracker) FindHold(name string) (*wire.JobView, error) {
	id := name
	if strings.Contains(name, ":") {
		var err error
		if id, err = r.holdOnDevice(name); err != nil {
			return nil, err
		}
	}
	view, err := r.Client.JobView(r.ctx, id)
	switch {
	case err != nil:
		return nil, err
	case view.Job.ID != id:
		return nil, failure.NotFound(fmt.Sprintf("no such hold or job %q; use the complete ID that rc ps shows", id))
	case view.Job.KeptBy != "":
		return r.FindHold(view.Job.KeptBy)
	}
	return view, nil
}

// holdOnDevice returns the ID of the submitter's hold on a device, or of the only
// one in the queue for it, or of the submitter's job on the device.
func (r *Tracker) holdOnDevice(device string) (string, error) {
	var err error
	if r.Submitter, err = r.Config.Owner(r.ctx, r.Client, r.Submitter); err != nil {
		return "", err
	}
	d, err := r.deviceNamed(r.ctx, device)
	if err != nil {
		return "", err
	}
	holder := d.Holder
	if d.Kind == describe.KindHold && holder == r.Submitter {
		return d.JobID, nil
	}
	queued, err := r.Client.Jobs(r.ctx, client.JobsOptions{Device: device, Submitter: r.Submitter, State: "queued", Limit: pageSize})
	if err != nil {
		return "", err
	}
	var mine []string
	for _, job := range queued {
		if job.Kind == describe.KindHold {
			mine = append(mine, job.ID)
		}
	}
	switch {
	case len(mine) == 1:
		return mine[0], nil
	case len(mine) > 1:
		return "", &failure.Usage{Text: fmt.Sprintf("%s has several holds in the queue (%s); use the ID of one", device, strings.Join(mine[:min(len(mine), MaxNamed)], ", "))}
	case holder == "" && r.ForSSH:
		return "", failure.NotFound(fmt.Sprintf("%s has no hold on %s", r.Submitter, device),
			suggest.RC("Reserve the device for the session", "ssh", device, "--ttl", "1h"))
	case holder == "":
		return "", failure.NotFound(fmt.Sprintf("%s has no hold on %s", r.Submitter, device),
			suggest.Template("Reserve the device first", "hold", device, "--ttl", "1h", "--reason", "TEXT"),
			suggest.RC("Show how to reserve it", "hold", "--help"))
	case holder == r.Submitter:
		return d.JobID, nil
	}
	return "", failure.Forbidden(fmt.Sprintf("%s is held by %s, not by %s; use --as if this is your hold", device, human.Clean(holder), r.Submitter))
}

// AwaitHold waits until the hold has its device.
func (r *Tracker) AwaitHold(hold *wire.JobView, noWait bool) error {
	job := &hold.Job
	if job.State == "queued" {
		if noWait {
			return failure.Busy(r.Target+" is still queued; remove --no-wait to wait for it", steps.ShowQueue)
		}
		r.emit(HoldQueued{Target: r.Target})
		ctx, cancel := r.queueContext()
		defer cancel()
		held, err := r.WatchQueued(ctx, job)
		switch {
		case err == nil:
			job = held
		case r.interrupted():
			return r.abort(failure.ExitInterrupted, suggest.Textf("interrupted; nothing was submitted, %s continues", r.Target))
		case ctx.Err() != nil:
			return r.abort(failure.ExitDeadline, suggest.Textf("%s was still queued after %s; nothing was submitted", r.Target, model.FormatDuration(r.Timeout)))
		default:
			return err
		}
	}
	if client.Terminal(job) && job.Kind != describe.KindHold && len(describe.LastHosts(job)) > 0 {
		return failure.NotFound(r.Target+" has ended"+describe.HowEnded(job),
			suggest.RC("List its files", "files", job.ID))
	}
	if client.Terminal(job) {
		return failure.NotFound(fmt.Sprintf("%s has ended%s; reserve the device with rc hold", r.Target, describe.HowEnded(job)))
	}
	return nil
}

// RunningHold returns the hold or running job with this ID or on this device, and waits until it runs. It
// sets the submitter and the target of the tracker.
func (r *Tracker) RunningHold(name string, noWait bool) (*wire.Job, error) {
	in, err := r.FindHold(name)
	if err != nil {
		return nil, err
	}
	r.hold, r.Target = in.Job.ID, in.Job.Kind+" "+in.Job.ID
	if err := r.AwaitHold(in, noWait); err != nil {
		return nil, err
	}
	return r.Client.Job(r.ctx, in.Job.ID) // with its device
}
