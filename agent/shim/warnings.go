package shim

import (
	"io"
	"strings"
	"unicode"

	"rcd/agent/spool"
	"rcd/model"
)

// writeWarnings adds the warnings of the spec to the output of a job that has not started. They do
// not pass through the job's streams, which have little room until the job runs. A copy gets
// none: a program reads its output.
func (s *supervisor) writeWarnings(writer *spool.Writer) {
	spec := s.order.Spec
	if spec.Kind != model.KindJob {
		return
	}
	output := &earlyOutput{writer: writer, board: s.board, terminal: spec.Stdio == model.StdioTTY}
	for _, warning := range spec.Warnings {
		if warning != "" {
			warning = "rc: " + oneLine(warning)
		}
		_, _ = io.WriteString(output, warning+"\n") // never fails
	}
}

// oneLine replaces the characters that a terminal would act on. A warning can name the process of
// another user.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return ' '
	}, strings.TrimSpace(text))
}
