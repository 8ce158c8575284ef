package agent

import (
	"crypto/rand"
	"testing"

	"rcd/agent/proc"
	"rcd/model"
)

func TestAScanFromBeforeTheEndOfAJobProvesNothingAboutIt(t *testing.T) {
	a, _ := newLoggedAgent(t, newControl(t))
	j := a.newJob(key{1, 1}, nil)
	j.mark = rand.Text()
	a.jobs[j.key] = j
	if err := a.state.UpdateMarks(a.bootID, nil, []string{proc.MarkID(j.mark)}); err != nil {
		t.Fatal(err)
	}
	bystander(t, proc.JobMarkName+"="+j.mark)
	a.scan()
	before := a.proofs.at
	j.outcome = &model.Outcome{}
	if p := a.proof(); a.proofs.at.Equal(before) || (p.SurvivorsChecked && !p.SurvivorsFound) {
		t.Errorf("proof %+v, want a new scan that does not miss the process", p)
	}
}
