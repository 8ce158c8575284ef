package fsm

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// Each attempt has a job token, whose hash the host reports at the start. The token lets the job
// inspect and requeue itself, and start commands inside its leases. The API verifies the secret.
// Commands identify the attempt, so a delayed command cannot affect the next attempt.

// JobCaller is a running job that authenticated with its job token.
type JobCaller struct {
	// Self is the job that owns the token. For is the job whose permissions apply, which can be an
	// enclosing job (see actsFor).
	Self, For *model.Job
}

// JobCaller returns the caller for an attempt's token, or false if that attempt is not running.
func (v *View) JobCaller(ref model.JobRef) (JobCaller, bool) {
	self := v.jobs.get(ref.Job)
	if self == nil || self.Lease != ref.Lease || self.State != model.JobRunning || len(self.CredentialHash) == 0 {
		return JobCaller{}, false
	}
	c := JobCaller{Self: self, For: v.actsFor(self)}
	return c, c.For != nil && c.For.State.Active() && c.For.Lease == ref.Lease
}

// actsFor returns the job whose permissions j's token carries, or nil if that job was pruned. A job
// never gains the permissions of a hold, or of a job in a different container.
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

// Is reports whether j is the calling job or any rank of the job that it acts for.
func (c JobCaller) Is(j *model.Job) bool {
	return j.Number == c.Self.Number || j.FirstRank() == c.For.FirstRank()
}

// Started reports whether the calling job started j using a job token.
func (c JobCaller) Started(j *model.Job) bool { return j.StartedBy == c.For.FirstRank() }

// setCredential stores the job token hash from a host's start report. An invalid hash clears it.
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

// commandEnqueue starts a command submitted with a job token. The command belongs to the calling
// job's owner, and is confined to that job's resources and permissions.
func (t *txn) commandEnqueue(b *command.JobEnqueue) outcome {
	c, runs := t.JobCaller(*b.FromJob)
	switch {
	case !runs:
		return attemptEnded(command.HoldEnded, *b.FromJob).with(steps.ShowQueue)
	case len(b.Jobs) != 1 || b.HasTemplate():
		return reject(command.NotJobOwner, "the token of a job starts one command at a time; submit each separately").with(steps.ShowSelf)
	}
	s := &b.Jobs[0] // fields may be reassigned, but the journal shares their slices and maps
	if err := s.CheckCommandOfJob(); err != nil {
		return reject(command.NotJobOwner, "%s", err).with(steps.ShowSelf)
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

// commandTarget returns the rank of the calling job in which a command should run. The command can
// name any rank, or the caller's RC_JOB_ID or RC_HOLD_ID.
func (t *txn) commandTarget(c JobCaller, s *model.JobSpec) (*model.Job, outcome) {
	named := cmp.Or(s.Of, s.Hold)
	if named == c.Self.Number || named == c.Self.Hold {
		return c.For, outcome{}
	}
	if j := t.jobs.get(named); j != nil && c.Is(j) {
		return j, outcome{}
	}
	return nil, reject(command.NotJobOwner, "the token of job %s cannot start commands in %s; use rc exec %[1]s, or a login", c.For.ID(), model.JobID(named)).
		with(steps.ShowSelf)
}

// confineContainer rejects a command whose image or mounts differ from j's. A working directory on
// the host also counts as a mount.
func confineContainer(s *model.JobSpec, j *model.Job) outcome {
	switch {
	case s.Image != "" && s.Image != j.Image, len(s.Mounts) > 0 && !slices.Equal(s.Mounts, j.Mounts):
		return reject(command.NotJobOwner, "a command that job %s starts has its image and its mounts; omit both, or use a login", j.ID()).
			with(steps.ShowSelf)
	case j.Image == "":
		return outcome{}
	case s.Cwd == j.Cwd:
		s.Cwd = ""
	case s.Cwd != "" && !model.InImage(s.Cwd):
		return reject(command.NotJobOwner, "job %s runs in a container, and another working directory would be another mount; omit it, and use cd in the command", j.ID()).
			with(steps.ShowSelf)
	}
	s.Image, s.Mounts, s.ClientCwd = "", nil, j.ClientCwd
	return outcome{}
}

// runBeside adapts a command started by j when j itself runs inside a hold. The command joins the
// same hold, but uses j's devices, limits, directory and container.
func runBeside(s *model.JobSpec, j *model.Job) outcome {
	if j.KillRequested {
		return reject(command.HoldEnded, "job %s is ending (%s); start the command in another job", j.ID(), j.KillBy).with(steps.ShowQueue)
	}
	for _, id := range s.PinnedDevices() {
		if !slices.Contains(j.Devices, id) {
			return reject(command.NotJobOwner, "%q is not a device of job %s, which has %s; name one of these", short(id), j.ID(), j.Device()).
				with(steps.ShowSelf)
		}
	}
	s.Hold, s.Of, s.Pinned = j.Hold, j.Of, cmp.Or(s.Pinned, j.Device())
	s.MemoryBytes, s.CPUs = lowerLimit(s.MemoryBytes, j.MemoryBytes), lowerLimit(s.CPUs, j.CPUs)
	s.VRAMBytes = cmp.Or(s.VRAMBytes, j.VRAMBytes)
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

// lowerLimit returns the lower of two limits, where 0 means unlimited.
func lowerLimit[T int64 | uint32](a, b T) T { return min(cmp.Or(a, b), cmp.Or(b, a)) }
