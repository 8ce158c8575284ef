package fsm

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// Each attempt of a job has a token, whose hash its host reports with the start. With it, a job can read
// and requeue itself, and start commands inside its leases. The API checks the secret. Commands name the
// attempt, so that one that is applied late has no effect on the next attempt.

// JobCaller is a running job that uses its token.
type JobCaller struct {
	// Self has the token. For is the job whose rights it has: itself, or for a job inside another, that one.
	Self, For *model.Job
}

// JobCaller returns the caller with the token of an attempt, or false unless that attempt runs.
func (v *View) JobCaller(ref model.JobRef) (JobCaller, bool) {
	self := v.jobs.get(ref.Job)
	if self == nil || self.Lease != ref.Lease || self.State != model.JobRunning || len(self.CredentialHash) == 0 {
		return JobCaller{}, false
	}
	c := JobCaller{Self: self, For: v.actsFor(self)}
	return c, c.For != nil && c.For.State.Active() && c.For.Lease == ref.Lease
}

// actsFor returns the job whose rights a job has, or nil if it was pruned. A job never gets those of a
// hold, or of a job in another container.
func (v *View) actsFor(j *model.Job) *model.Job {
	if j.Hold == 0 {
		return j
	}
	outer := v.jobs.get(j.Hold)
	switch {
	case outer == nil, j.StartedBy == outer.FirstRank():
		return outer
	case j.StartedBy != 0:
		return v.jobs.get(j.StartedBy)
	case outer.Kind == model.KindJob && outer.Image == j.Image && slices.Equal(outer.Mounts, j.Mounts):
		return outer
	}
	return j
}

// Is reports whether j is the job of the caller, on any of its hosts.
func (c JobCaller) Is(j *model.Job) bool {
	return j.Number == c.Self.Number || j.FirstRank() == c.For.FirstRank()
}

// Started reports whether the job of the caller has started j with a token.
func (c JobCaller) Started(j *model.Job) bool { return j.StartedBy == c.For.FirstRank() }

// setCredential stores the hash that the host has reported with the start of a job.
func setCredential(row *model.Job, reported string) {
	row.CredentialHash = nil
	if hash, err := hex.DecodeString(reported); err == nil && len(hash) == sha256.Size {
		row.CredentialHash = hash
	}
}

// attemptEnded rejects a command with the token of an attempt that no longer runs.
func attemptEnded(code command.Code, ref model.JobRef) outcome {
	return reject(code, "the attempt of job %s that sent this request has ended; use the token of a running job, or a login", model.JobID(ref.Job))
}

// commandEnqueue starts a command for a job. It belongs to the owner of that job, and gets no more than the
// job has.
func (t *txn) commandEnqueue(b *command.JobEnqueue) outcome {
	c, runs := t.JobCaller(*b.FromJob)
	switch {
	case !runs:
		return attemptEnded(command.HoldEnded, *b.FromJob)
	case len(b.Jobs) != 1 || b.HasTemplate():
		return reject(command.NotJobOwner, "the token of a job starts one command at a time; submit each separately")
	}
	s := &b.Jobs[0] // its fields can be replaced, but the journal shares what they refer to
	if err := s.CheckCommandOfJob(); err != nil {
		return reject(command.NotJobOwner, "%s", err)
	}
	in, a := t.commandTarget(c, s)
	if a.Code != command.OK {
		return a
	}
	if a := confineContainer(s, in); a.Code != command.OK {
		return a
	}
	s.Submitter, s.Hold, s.Of = in.Submitter, in.Number, in.Number
	if in.Hold != 0 {
		if a := runBeside(s, in); a.Code != command.OK {
			return a
		}
	}
	if a = t.jobEnqueue(&command.JobEnqueue{Jobs: b.Jobs}, in.Identity); a.Code == command.OK {
		row := *t.mustJob(a.jobs[0])
		row.StartedBy = in.FirstRank()
		t.putJob(row)
	}
	return a
}

// commandTarget returns the job of the caller on the host where a command runs. Besides these jobs, the
// command can name what the variables RC_JOB_ID and RC_HOLD_ID of the caller contain.
func (t *txn) commandTarget(c JobCaller, s *model.JobSpec) (*model.Job, outcome) {
	named := cmp.Or(s.Of, s.Hold)
	if named == c.Self.Number || named == c.Self.Hold {
		return c.For, outcome{}
	}
	if j := t.jobs.get(named); j != nil && c.Is(j) {
		return j, outcome{}
	}
	return nil, reject(command.NotJobOwner, "the token of job %s cannot start commands in %s; use rc exec %[1]s, or a login", c.For.ID(), model.JobID(named))
}

// confineContainer rejects a command with another container than a job has. The working directory is a
// mount, too.
func confineContainer(s *model.JobSpec, j *model.Job) outcome {
	switch {
	case s.Image != "" && s.Image != j.Image, len(s.Mounts) > 0 && !slices.Equal(s.Mounts, j.Mounts):
		return reject(command.NotJobOwner, "a command that job %s starts has its image and its mounts; omit both, or use a login", j.ID())
	case j.Image == "":
		return outcome{}
	case s.Cwd == j.Cwd:
		s.Cwd = ""
	case s.Cwd != "" && !model.InImage(s.Cwd):
		return reject(command.NotJobOwner, "job %s runs in a container, and another working directory would be another mount; omit it, and use cd in the command", j.ID())
	}
	s.Image, s.Mounts, s.ClientCwd = "", nil, j.ClientCwd
	return outcome{}
}

// runBeside changes a command of a job that runs inside a hold itself. The command is a job of the same hold,
// with the devices, limits, directory and container of j instead of those of the hold.
func runBeside(s *model.JobSpec, j *model.Job) outcome {
	if j.KillRequested {
		return reject(command.HoldEnded, "job %s is ending (%s); start the command in another job", j.ID(), j.KillBy)
	}
	for _, id := range s.PinnedDevices() {
		if !slices.Contains(j.Devices, id) {
			return reject(command.NotJobOwner, "%q is not a device of job %s, which has %s; name one of these", short(id), j.ID(), j.Device())
		}
	}
	s.Hold, s.Of, s.Pinned = j.Hold, j.Of, cmp.Or(s.Pinned, j.Device())
	s.MemoryBytes, s.CPUs = lowerLimit(s.MemoryBytes, j.MemoryBytes), lowerLimit(s.CPUs, j.CPUs)
	s.Image, s.Mounts, s.NoEntrypoint = j.Image, j.Mounts, j.Image != ""
	switch {
	case s.Cwd != "":
	case j.UsedImage != nil && j.UsedImage.Dir != "":
		s.Cwd = model.ImageDirPrefix + j.UsedImage.Dir
	case j.Directory != "" && !strings.HasPrefix(j.Cwd, "/"):
		s.Cwd = path.Join(j.Directory, j.Cwd)
	default:
		s.Cwd, s.ClientCwd = j.Cwd, j.ClientCwd
	}
	return outcome{}
}

// lowerLimit returns the lower of two limits, of which 0 means none.
func lowerLimit[T int64 | uint32](a, b T) T { return min(cmp.Or(a, b), cmp.Or(b, a)) }
