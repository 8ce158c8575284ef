package web

import (
	"strconv"
	"strings"

	"rcd/client"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// repeat is how the owner runs a job or an array again.
type repeat struct {
	Label   string
	Command string   // "": rc again refuses the job
	Resume  string   // the command that also brings its results, or ""
	Notes   []string // what the commands need
}

// repeatOf returns the commands with the flags without which rc again would refuse the job.
func (v *visit) repeatOf(view *wire.JobView) repeat {
	j := &view.Job
	if j.Rank > 0 && len(view.Ranks) > 0 {
		j = new(view.Ranks[0])
		j.Work = view.Job.Work // only this one covers all ranks
	}
	if j.Kind != model.KindJob.String() {
		return repeat{}
	}
	if j.Hold != "" && (&model.JobSpec{Hold: 1, Command: j.Command}).OwnProgram() {
		return repeat{}
	}
	r := repeat{Label: "Run it again", Command: "rc again " + j.ID}
	switch {
	case j.Service != "":
		r.Label = "Roll the service back to this job"
	case j.Array != "":
		r.Label = "Run it again, as a single job"
	}
	return v.withFlags(r, j)
}

// repeatOfFailed returns the commands that run the failed members of an array again. It returns none if the history
// has no such member.
func (v *visit) repeatOfFailed(a *wire.Array) repeat {
	failed, err := v.ArrayMembers(v.ctx, a.ID, client.MembersOptions{Result: wire.ArrayFailed, Limit: 1})
	if err != nil || len(failed.Members) == 0 {
		return repeat{}
	}
	first, err := v.Job(v.ctx, failed.Members[0].JobID)
	if err != nil {
		return repeat{}
	}
	r := repeat{Label: "Run the failed jobs again", Command: "rc again --failed " + a.ID}
	if a.Cancelled > 0 {
		r.Label = "Run the failed and cancelled jobs again"
	}
	if !a.Ended() { // rc again would refuse it
		r.Label += " when the array has ended"
		r.Command = "rc wait " + a.ID + "; " + r.Command
	}
	return v.withFlags(r, first)
}

// withFlags adds what a command needs to repeat a job, or an array of such jobs.
func (v *visit) withFlags(r repeat, j *wire.Job) repeat {
	if j.Hold != "" && v.hasEnded(j.Hold) {
		r.Command += sameDevices(j)
	}
	if j.Files {
		r.Command += " --sync ."
		r.Notes = append(r.Notes, "Run this in the directory that you synced, because the cluster did not store the job's files.")
	} else if j.Bundle != nil && j.Service == "" {
		r.Notes = append(r.Notes, "The new job uses the same files. To upload changed code, add --sync DIR.")
	}
	if j.Stdio != "" && j.Stdio != model.StdioTTY.String() {
		r.Command += " -n"
		r.Notes = append(r.Notes, "The job's stdin is not stored. To provide input, omit -n and redirect stdin.")
	}
	if len(j.Secrets) > 0 {
		r.Notes = append(r.Notes, "Set "+strings.Join(j.Secrets, ", ")+" in your environment first.")
	}
	if canResume(j) {
		r.Resume = r.Command + " --resume"
	}
	return r
}

// resumesFailed reports whether a job is a hold that keeps the devices of one for which canResume is true.
func (v *visit) resumesFailed(hold *wire.Job) bool {
	if hold.HeldAfter == "" || client.Terminal(hold) {
		return false
	}
	view, err := v.JobView(v.ctx, hold.HeldAfter)
	return err == nil && canResume(&view.Job)
}

// hasEnded reports whether a job has ended, or has left the history.
func (v *visit) hasEnded(id string) bool {
	view, err := v.JobView(v.ctx, id)
	return err != nil || client.Terminal(&view.Job)
}

// sameDevices returns the flag that requests as many devices as a job had.
func sameDevices(j *wire.Job) string {
	ids := deviceIDs(j)
	switch {
	case j.NoGPU:
		return " --gpus 0"
	case len(ids) == 1:
		return " --device " + textfmt.ShellWord(ids[0])
	}
	return " --gpus " + strconv.Itoa(max(len(ids), 1))
}

// canResume reports whether a job has stopped early, and has left results for rc again --resume.
func canResume(j *wire.Job) bool {
	if !client.Terminal(j) || j.State == model.JobSucceeded.String() || !hasResults(j) {
		return false
	}
	if j.NoResults || j.Files || j.Service != "" || j.Hold != "" {
		return false
	}
	there := j.Work.OnHosts
	exactCount := there != nil && there.State == wire.ResultsCounted && !there.AtLeast
	if j.Work.Stored == nil && exactCount && there.Files == 0 {
		return false
	}
	return !j.Work.Gone() && (j.Work.Sizes == nil || j.Work.Sizes.Files+j.Work.Sizes.RestFiles > 0)
}
