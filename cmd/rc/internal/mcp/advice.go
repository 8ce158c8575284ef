package mcp

import (
	"context"
	"fmt"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/diagnosis"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// adviceFor returns lines for the message about a job, if it would start sooner with other arguments.
func (t *Tools) adviceFor(ctx context.Context, j *wire.Job) string {
	if j.State != model.JobQueued.String() {
		return ""
	}
	return adviceLines(job.AdviceFor(ctx, t.client, client.ExplainOptions{JobID: j.ID, NeverPreemptible: true}))
}

// adviceLines returns the advice that the tools can follow. Each line begins with a newline.
func adviceLines(e *wire.Explain) (text string) {
	for _, a := range e.Advice {
		var argument string
		switch {
		case a.MaxRuntimeSeconds > 0:
			argument = fmt.Sprintf(`"max_runtime":%q`, human.Duration(time.Duration(a.MaxRuntimeSeconds)*time.Second))
		case a.Count > 0:
			argument = fmt.Sprintf(`"gpus":%d`, a.Count)
		case a.VRAMBytes > 0:
			argument = fmt.Sprintf(`"vram":%q`, model.FormatMemory(a.VRAMBytes))
		default:
			continue
		}
		text += "\nWith " + argument + " it would start " + a.StartText() + a.Condition()
		if a.KeepsPlace {
			text += ": " + next("change", `"job":%q,%s`, e.JobID, argument)
		} else if e.JobID != "" {
			text += "; stop it first, then submit it again"
		}
	}
	return text
}

func (t *Tools) hints() diagnosis.Finder { return diagnosis.Finder{Cluster: t.cluster(nil)} }

// cardText returns a line with the call that repeats a job on another card, or "" without advice.
func cardText(a *diagnosis.CardAdvice) string {
	if a == nil {
		return ""
	}
	if !a.Repeatable() {
		return "\n" + textfmt.Line(a.String())
	}
	more := ""
	if a.VRAM != "" {
		more += fmt.Sprintf(`,"vram":%q`, a.VRAM)
	}
	if a.Select != "" {
		more += fmt.Sprintf(`,"select":%q`, a.Select)
	}
	if describe.IsArrayID(a.ID) {
		more += `,"failed":true`
	}
	if a.GPUs > 0 {
		more += fmt.Sprint(`,"gpus":`, a.GPUs)
	}
	if a.Resume {
		more += `,"resume":true`
	}
	return fmt.Sprintf("\n%s. Use %s: %s", textfmt.Line(a.Problem), a.Better, next("again", `"job":%q%s`, a.ID, more))
}

func unusedGPUText(j *wire.Job) string {
	if hint := diagnosis.UnusedGPUHint(j); hint != "" {
		return "\nWarning: " + hint
	}
	return ""
}
