package fsm

import (
	"slices"

	"rcd/model"
)

// levelResumeAdvice is the feature level from which rejections suggest --resume. The wording needs
// a feature level because the table stores rejection messages.
const levelResumeAdvice = 6

// againCommand returns the rc command that reruns a job, with --resume if the job should continue
// from its files.
func (v *View) againCommand(j *model.Job) string {
	if v.meta.Feature < levelResumeAdvice || !j.ShouldResume() {
		return "rc again " + j.ID()
	}
	return "rc again " + j.ID() + " --resume"
}

// againArrayCommand returns the rc command that reruns an array, with --resume if any member should
// continue from its files.
func (v *View) againArrayCommand(s *model.ArraySummary, members []*model.Job) string {
	if v.meta.Feature < levelResumeAdvice || !slices.ContainsFunc(members, (*model.Job).ShouldResume) {
		return "rc again " + s.ID()
	}
	return "rc again " + s.ID() + " --resume"
}
