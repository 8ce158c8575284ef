package fsm

import (
	"rcd/fsm/command"
	"rcd/model"
)

// checkDefaultCommand rejects a job without a command as earlier builds do, so that their logs replay.
func (t *txn) checkDefaultCommand(s *model.JobSpec) outcome {
	if s.Kind == model.KindJob && len(s.Command) == 0 && t.meta.Feature < command.LevelImageOptions {
		return reject(command.BadRequest, "no command given")
	}
	return outcome{}
}

// inheritsImage reports whether a job inside a hold runs in the image of the hold, if that has one.
func inheritsImage(s *model.JobSpec) bool { return s.Image == "" && !s.OwnProgram() }

// checkImageInside rejects options of containers for a job inside a hold that would run on the host.
func checkImageInside(s *model.JobSpec, hold *model.Job) outcome {
	if s.Image == "" && s.HasImageOptions() && (hold.Image == "" || s.OwnProgram()) {
		return reject(command.BadRequest, "%s", model.ErrNoImage)
	}
	return outcome{}
}

// inheritImage gives a job the container of its hold, unless it has an image of its own. The entrypoint and
// the pull policy of a running job were for its own start, so only a hold passes them on.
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

// setUsedImage records the image in which the host has started a job.
func setUsedImage(row *model.Job, reported *model.UsedImage) {
	if reported.Valid() && row.Image != "" {
		row.UsedImage = reported
	}
}

// startsInImage reports whether the working directory of a job is not on its host.
func startsInImage(j *model.Job) bool {
	if j.Image != "" && model.InImage(j.Cwd) {
		return true
	}
	return j.UsedImage != nil && j.UsedImage.Dir != ""
}
