package mcp

import (
	"fmt"
	"time"

	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/human"
	"rcd/wire"
)

// keptText returns sentences about the devices of a failed job with keep, or "".
func keptText(j *wire.Job) string {
	switch {
	case j.NotKept != "":
		return ". Its devices were not kept: " + j.NotKept
	case j.KeptBy == "":
		return ""
	}
	return fmt.Sprintf(". Its devices went to hold %s, for up to %s after its end. %s",
		j.KeptBy, human.Duration(time.Duration(j.KeepSeconds)*time.Second), keptCalls(j.KeptBy, j.ID, describe.CanResume(j)))
}

// keptCalls returns the next calls for a hold that keeps the devices of a failed job.
func keptCalls(hold, failed string, resume bool) string {
	again := next("again", `"job":%q`, failed)
	if resume {
		again = next("again", `"job":%q,"resume":true`, failed)
	}
	return fmt.Sprintf("Look: %s   Repeat without queueing, with sync for corrected files: %s   Release: %s",
		next("run", `"in":%q,"command":"…"`, hold), again, next("stop", `"job":%q`, hold))
}
