package describe

import (
	"fmt"
	"io"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/wire"
)

// PrintAdvice prints wire.Explain.AdviceLines.
func PrintAdvice(w io.Writer, e *wire.Explain, countFlag string) error {
	for _, line := range e.AdviceLines(countFlag) {
		if _, err := fmt.Fprintln(w, human.Clean(line)); err != nil {
			return err
		}
	}
	return nil
}

// AdvisedWhy is the object that rc why prints.
type AdvisedWhy struct {
	*wire.Why
	LastOutput
	Notes  []wire.WorkNote `json:"notes,omitempty"`
	Fetch  *wire.Fetch     `json:"fetch,omitempty"`
	Advice []wire.Advice   `json:"advice,omitempty"`
	Hint   string          `json:"hint,omitempty"` // how to repeat a failed job on another card
}
