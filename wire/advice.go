package wire

import (
	"fmt"
	"slices"
	"time"

	"rcd/model"
	"rcd/model/selector"
)

// Advice suggests changing one option so that a job would start much sooner. Exactly one of
// MaxRuntimeSeconds, Count, Hosts, VRAMBytes and Preemptible is set. It is the suggested value for
// the SubmitRequest field of the same name.
type Advice struct {
	MaxRuntimeSeconds int64 `json:"max_runtime_seconds,omitempty"`
	Count             int   `json:"count,omitempty"`
	Hosts             int   `json:"hosts,omitempty"`
	VRAMBytes         int64 `json:"vram_bytes,omitempty"`
	Preemptible       bool  `json:"preemptible,omitempty"`
	// WaitSeconds is the longest that the job would wait if the queue does not change. Zero means
	// that it would start immediately.
	WaitSeconds int64 `json:"wait_seconds"`
	// KeepsPlace is set if POST /v1/jobs/{id}/change can apply the advice, so that the job keeps
	// its place in the queue. Otherwise, a queued job must be cancelled and then resubmitted.
	KeepsPlace bool `json:"keeps_place,omitempty"`
	// Again is set with VRAMBytes if POST /v1/jobs/{id}/again can resubmit the cancelled job.
	Again bool `json:"again,omitempty"`
}

// AdviceLines returns one line for each entry in e.Advice, such as "with --gpus 6: in 20 min".
// countFlag is the flag that the user passed to set the number of devices, or "" if it is unknown.
func (e *Explain) AdviceLines(countFlag string) (lines []string) {
	if countFlag == "" {
		countFlag = "--count"
		if parsed, err := selector.Parse(e.Selector); err == nil && slices.Contains(parsed.Keys(), "vram") {
			countFlag = "--gpus"
		}
	}
	for _, a := range e.Advice {
		var option string
		switch {
		case a.MaxRuntimeSeconds > 0:
			option = "--max-runtime " + model.FormatDuration(time.Duration(a.MaxRuntimeSeconds)*time.Second)
		case a.Count > 0:
			option = fmt.Sprint(countFlag, " ", a.Count)
		case a.Hosts > 0:
			option = fmt.Sprint("--hosts ", a.Hosts)
		case a.VRAMBytes > 0:
			option = "--vram " + model.FormatMemory(a.VRAMBytes)
		case a.Preemptible:
			option = "--preemptible"
		default:
			continue // a newer controller suggested an option that this client does not know
		}
		line := "with " + option + ": " + a.StartText() + a.Condition()
		if a.KeepsPlace {
			line += fmt.Sprintf(" (rc change %s %s)", e.JobID, option)
		} else if a.Again {
			// Not &&: rc kill fails if the user has already cancelled the job with Ctrl-C.
			line += fmt.Sprintf(" (rc kill %s; rc again %[1]s %s)", e.JobID, option)
		} else if e.JobID != "" {
			line += fmt.Sprintf(" (cancel %s first, then submit again)", e.JobID)
		}
		lines = append(lines, line)
	}
	return lines
}

// Condition returns a clause to follow StartText if the advice suits only some jobs, or "". The
// cluster does not know how much GPU memory a job needs, and kills one that outgrows its part.
func (a Advice) Condition() string {
	if a.VRAMBytes == 0 {
		return ""
	}
	return ", if that is enough GPU memory"
}

// StartText returns when the job would start if the advice were followed: "now", "in 20 min" or "in
// 3 h 5 min". It rounds up to whole minutes.
func (a Advice) StartText() string {
	switch minutes := (a.WaitSeconds + 59) / 60; {
	case minutes == 0:
		return "now"
	case minutes < 120:
		return fmt.Sprintf("in %d min", minutes)
	case minutes%60 == 0:
		return fmt.Sprintf("in %d h", minutes/60)
	default:
		return fmt.Sprintf("in %d h %d min", minutes/60, minutes%60)
	}
}
