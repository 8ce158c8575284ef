package fsm

import (
	"rcd/fsm/command"
	"rcd/model"
)

// checkDefaultCommand rejects a job without a command below command.LevelImageOptions, so that Raft
// logs from earlier versions replay identically.
func (t *txn) checkDefaultCommand(s *model.JobSpec) outcome {
	if s.Kind == model.KindJob && len(s.Command) == 0 && t.meta.Feature < command.LevelImageOptions {
		return reject(command.BadRequest, "no command given")
	}
	return outcome{}
}

// inheritsImage reports whether a job inside a hold uses the hold's image, if there is one.
func inheritsImage(s *model.JobSpec) bool { return s.Image == "" && !s.OwnProgram() }

// checkImageInside rejects container options for a job in a hold that would run in no container.
func checkImageInside(s *model.JobSpec, hold *model.Job) outcome {
	if s.Image == "" && s.HasImageOptions() && (hold.Image == "" || s.OwnProgram()) {
		return reject(command.BadRequest, "%s", model.ErrNoImage)
	}
	return outcome{}
}

// inheritImage copies the hold's image and mounts to a job that inherits its container. hold can
// also be a running job. Its entrypoint and pull policy then applied only to its own start, and are
// not inherited.
func inheritImage(row, hold *model.Job) {
	if !inheritsImage(&row.JobSpec) {
		return
	}
	row.Image, row.Mounts = hold.Image, hold.Mounts
	if hold.Kind != model.KindHold {
		return
	}
	if row.EntrypointOption() == nil {
		row.Entrypoint, row.NoEntrypoint = hold.Entrypoint, hold.NoEntrypoint
	}
	if row.Pull == "" {
		row.Pull = hold.Pull
	}
}

// startsInImage reports whether a job's working directory is inside its container image.
func startsInImage(j *model.Job) bool {
	if j.Image != "" && model.InImage(j.Cwd) {
		return true
	}
	return j.UsedImage != nil && j.UsedImage.Dir != ""
}
