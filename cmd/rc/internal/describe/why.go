package describe

import (
	"fmt"
	"io"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/wire"
)

// GapAdvice follows the gaps in the log of a controller.
const GapAdvice = "another controller may know more: use --node with an ID from rc raft peers"

// PrintWhy prints a state and its history. Long sentences continue on the next line.
func PrintWhy(w io.Writer, why *wire.Why, wide bool) error {
	cols := term.TextWidth(w)
	var text strings.Builder
	paragraph := func(first, sentence string) {
		for _, part := range human.Wrap(human.Clean(sentence), max(cols-len(first), table.MinLast)) {
			fmt.Fprintf(&text, "%s%s\n", first, part)
			first = strings.Repeat(" ", len(first))
		}
	}
	paragraph("", why.State+".")
	if len(why.Steps) > 0 || !why.Complete {
		text.WriteString("\n")
	}
	noted := why.Complete || why.From == nil || len(why.Gaps) > 0
	gone := func() {
		if !noted {
			paragraph("", fmt.Sprintf("%s shows all entries only since %s; older ones may be missing.", why.Node, human.FullTime(why.From)))
		}
		noted = true
	}
	for _, step := range why.Steps {
		if step.Index != 0 {
			gone()
		}
		first := step.Time.UTC().Format(time.RFC3339) + "  "
		if wide {
			first += fmt.Sprintf("%-8s", indexText(step.Index))
		}
		paragraph(first, step.Text+".")
	}
	gone()
	if len(why.Gaps) > 0 {
		var gaps []string
		for _, gap := range why.Gaps {
			gaps = append(gaps, gap.String())
		}
		paragraph("", why.Node+" lacks "+strings.Join(gaps, " and ")+"; "+GapAdvice+".")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// indexText returns the index of an entry, or a dash for a step whose entry is gone.
func indexText(index uint64) string {
	if index == 0 {
		return "-"
	}
	return fmt.Sprint(index)
}
