package fsm

import "rcd/model"

// levelResumeAdvice is the feature level from which refusals advise --resume. The table stores their texts.
const levelResumeAdvice = 6

// againCommand returns the command that repeats a job, with what it has written unless it has succeeded.
func (v *View) againCommand(j *model.Job) string {
	if v.meta.Feature < levelResumeAdvice || !j.ShouldResume() {
		return "rc again " + j.ID()
	}
	return "rc again " + j.ID() + " --resume"
}
