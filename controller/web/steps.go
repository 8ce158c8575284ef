package web

import (
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// whatHappened is the end of the history of a job or a device.
type whatHappened struct {
	Steps []wire.WhyStep
	Gaps  []wire.LogGap // among Steps
	// MoreSteps is the command that lists earlier steps, or "" if the page's limit has omitted none.
	MoreSteps string
}

// lastSteps returns the last n steps of a job or a device. It returns none after an error, because a page is
// useful without them.
func (v *visit) lastSteps(id string, n int) whatHappened {
	why, err := v.Why(v.ctx, "", id, n)
	if err != nil {
		return whatHappened{}
	}
	h := whatHappened{Steps: why.Steps, Gaps: why.Gaps}
	if !why.Complete && len(why.Steps) >= n {
		h.MoreSteps = "rc why -n 100 " + textfmt.ShellWord(id)
	}
	return h
}
