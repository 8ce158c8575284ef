package fsm

import (
	"slices"

	"rcd/model"
)

// levelResumeAdvice is the feature level from which refusals advise --resume. The table stores their texts.
const levelResumeAdvice = 6

// againCommand returns the command that repeats a job, with what it has written unless it has succeeded.
func (v *View) againCommand(j *model.Job) string {
	if v.meta.Feature < levelResumeAdvice || !j.ShouldResume() {
		return "rc again " + j.ID()
	}
	return "rc again " + j.ID() + " --resume"
}

// againArrayCommand is againCommand for an array with its members.
func (v *View) againArrayCommand(s *model.ArraySummary, members []*model.Job) string {
	if v.meta.Feature < levelResumeAdvice || !slices.ContainsFunc(members, (*model.Job).ShouldResume) {
		return "rc again " + s.ID()
	}
	return "rc again " + s.ID() + " --resume"
}
