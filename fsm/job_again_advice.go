package fsm

import (
	"slices"

	"rcd/internal/text/suggest"
	"rcd/model"
)

// levelResumeAdvice is the feature level from which rejections suggest --resume. The wording needs
// a feature level because the table stores rejection messages.
const levelResumeAdvice = 6

// againStep returns the step that reruns a job, with --resume if the job should continue from its
// files. It returns no step if rc again would refuse the job without further options, or would roll
// back its service.
func (v *View) againStep(label string, j *model.Job) suggest.Step {
	hold := v.jobs.get(j.Hold)
	holdEnded := j.Hold != 0 && (hold == nil || hold.State.Terminal())
	if holdEnded || j.Serves != nil || j.OwnProgram() || submissionLost(j) {
		return suggest.Step{}
	}
	if v.meta.Feature < levelResumeAdvice || !j.ShouldResume() {
		return suggest.RC(label, "again", j.ID())
	}
	return suggest.RC(label, "again", j.ID(), "--resume")
}

// againArrayStep returns the step that reruns an array, with --resume if any member should continue
// from its files.
func (v *View) againArrayStep(label string, s *model.ArraySummary, members []*model.Job) suggest.Step {
	if v.meta.Feature < levelResumeAdvice || !slices.ContainsFunc(members, (*model.Job).ShouldResume) {
		return suggest.RC(label, "again", s.ID())
	}
	return suggest.RC(label, "again", s.ID(), "--resume")
}
