package mcp

import (
	"fmt"
	"time"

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
	return fmt.Sprintf(". Its devices went to hold %s, for up to %s after its end. Look: %s   Repeat without queueing, with sync for corrected files: %s   Release: %s",
		j.KeptBy, human.Duration(time.Duration(j.KeepSeconds)*time.Second),
		next("run", `"in":%q,"command":"…"`, j.KeptBy), next("again", `"job":%q`, j.ID), next("stop", `"job":%q`, j.KeptBy))
}
