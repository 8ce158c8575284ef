package describe

import (
	"fmt"
	"io"
	"slices"
	"time"

	"rcd/cmd/rc/internal/human"
	"rcd/model/selector"
	"rcd/wire"
)

// AdviceLines returns a line for each advice of an explanation, such as "with --gpus 6: in 20 min". countFlag is
// the flag with which the user has given the number of devices; "": it is not known.
func AdviceLines(e *wire.Explain, countFlag string) (lines []string) {
	if countFlag == "" {
		countFlag = "--count"
		if parsed, err := selector.Parse(e.Selector); err == nil && slices.Contains(parsed.Keys(), GPULabel) {
			countFlag = "--gpus"
		}
	}
	for _, a := range e.Advice {
		var option string
		switch {
		case a.MaxRuntimeSeconds > 0:
			option = "--max-runtime " + human.Duration(time.Duration(a.MaxRuntimeSeconds)*time.Second)
		case a.Count > 0:
			option = fmt.Sprint(countFlag, " ", a.Count)
		case a.Hosts > 0:
			option = fmt.Sprint("--hosts ", a.Hosts)
		case a.Preemptible:
			option = "--preemptible"
		default:
			continue // from a newer controller
		}
		line := "with " + option + ": " + AdvisedStart(a)
		if a.KeepsPlace {
			line += fmt.Sprintf(" (rc change %s %s)", e.JobID, option)
		} else if e.JobID != "" {
			line += fmt.Sprintf(" (cancel %s first, then submit again)", e.JobID)
		}
		lines = append(lines, line)
	}
	return lines
}

// PrintAdvice prints AdviceLines.
func PrintAdvice(w io.Writer, e *wire.Explain, countFlag string) error {
	for _, line := range AdviceLines(e, countFlag) {
		if _, err := fmt.Fprintln(w, human.Clean(line)); err != nil {
			return err
		}
	}
	return nil
}

// AdvisedWhy is the object that rc why prints.
type AdvisedWhy struct {
	*wire.Why
	Advice []wire.Advice `json:"advice,omitempty"`
}

// AdvisedStart returns when a job starts with advice: "now", "in 20 min" or "in 3 h 5 min". It rounds up.
func AdvisedStart(a wire.Advice) string {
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
