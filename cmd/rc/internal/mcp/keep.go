package mcp

import (
	"context"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// keptText returns sentences about the devices of a failed job with keep, if any.
func keptText(j *wire.Job) suggest.Message {
	switch {
	case j.NotKept != "":
		return suggest.Text("Its devices were not kept: " + j.NotKept)
	case j.KeptBy == "":
		return suggest.Message{}
	case j.Service != "":
		return suggest.Text("Its devices went to hold " + j.KeptBy + ", for a corrected rc service set " + j.Service)
	}
	return suggest.Textf("Its devices went to hold %s, for up to %s after the job ended",
		j.KeptBy, human.Duration(time.Duration(j.KeepSeconds)*time.Second)).
		With(keptCalls(j.KeptBy, j.ID, describe.CanResume(j))...)
}

// canResumeAfter reports whether j is a hold that keeps the devices of a job that can be resumed.
func (t *Tools) canResumeAfter(ctx context.Context, j *wire.Job) bool {
	if j.HeldAfter == "" || j.State != "running" {
		return false
	}
	failed, err := t.client.Job(ctx, j.HeldAfter)
	return err == nil && describe.CanResume(failed) // the advice is also right without it
}

// keptCalls returns the next calls for a hold that keeps the devices of a failed job. resume: see describe.CanResume.
func keptCalls(hold, failed string, resume bool) []suggest.Step {
	arguments := []any{"job", failed}
	if resume {
		arguments = append(arguments, "resume", true)
	}
	again := callStep("Rerun without queueing (add sync to upload fixes)", "again", arguments...)
	return []suggest.Step{runInStep("Inspect", hold), again, stopStep("Release", hold)}
}
