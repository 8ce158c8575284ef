package mcp

import (
	"context"
	"fmt"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// keptText returns sentences about the devices of a failed job with keep, or "".
func keptText(j *wire.Job) string {
	switch {
	case j.NotKept != "":
		return ". Its devices were not kept: " + j.NotKept
	case j.KeptBy == "":
		return ""
	case j.Service != "":
		return ". Its devices went to hold " + j.KeptBy + ", for a corrected rc service set " + j.Service
	}
	return fmt.Sprintf(". Its devices went to hold %s, for up to %s after the job ended. %s",
		j.KeptBy, human.Duration(time.Duration(j.KeepSeconds)*time.Second), keptCalls(j.KeptBy, j.ID, describe.CanResume(j)))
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
func keptCalls(hold, failed string, resume bool) string {
	again := next("again", `"job":%q`, failed)
	if resume {
		again = next("again", `"job":%q,"resume":true`, failed)
	}
	return fmt.Sprintf(textfmt.Step+"Inspect: %s"+textfmt.Step+"Rerun without queueing (add sync to upload fixes): %s"+textfmt.Step+"Release: %s",
		next("run", `"in":%q,"command":"…"`, hold), again, next("stop", `"job":%q`, hold))
}
