package mcp

import (
	"cmp"
	"context"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/diagnosis"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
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
		var name string
		var value any
		switch {
		case a.MaxRuntimeSeconds > 0:
			name, value = "max_runtime", human.Duration(time.Duration(a.MaxRuntimeSeconds)*time.Second)
		case a.Count > 0:
			name, value = "gpus", a.Count
		case a.VRAMBytes > 0:
			name, value = "vram", model.FormatMemory(a.VRAMBytes)
		default:
			continue
		}
		text += "\nWith " + member(name, value) + " it would start " + a.StartText() + a.Condition()
		if a.KeepsPlace {
			text += ": " + next("change", "job", e.JobID, name, value)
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
		return newLines(a.Message())
	}
	arguments := []any{"job", a.ID}
	if a.VRAM != "" {
		arguments = append(arguments, "vram", a.VRAM)
	}
	if a.Select != "" {
		arguments = append(arguments, "select", a.Select)
	}
	if describe.IsArrayID(a.ID) {
		arguments = append(arguments, "failed", true)
	}
	if a.GPUs > 0 {
		arguments = append(arguments, "gpus", a.GPUs)
	}
	if a.Resume {
		arguments = append(arguments, "resume", true)
	}
	return newLines(suggest.Text(a.Problem).With(callStep("Use "+a.Better, "again", arguments...)))
}

func unusedGPUText(j *wire.Job) string {
	if hint := cmp.Or(describe.UnopenedText(j.UnopenedGPU), diagnosis.UnusedGPUHint(j)); hint != "" {
		return "\nWarning: " + hint
	}
	return ""
}
