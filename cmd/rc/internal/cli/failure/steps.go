package failure

import (
	"encoding/json"
	"slices"

	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// Step is a suggest.Step as programs receive it. It contains a shell command, an MCP tool call, or
// neither.
type Step struct {
	// Label says what the step does. Without a command or a tool, it is the whole advice.
	Label string `json:"label"`
	// Command is a line for a POSIX shell that runs unchanged.
	Command string `json:"command,omitempty"`
	// Tool and Arguments are a call of a tool of rc mcp.
	Tool      string         `json:"tool,omitempty"`
	Arguments map[string]any `json:"arguments,omitzero"`
}

// ForPrograms converts steps, and omits repeated commands. A step that cannot run as it is printed,
// because it has a placeholder or a hidden character, gets only a label.
func ForPrograms(steps []suggest.Step) (all []Step) {
	for _, s := range steps {
		step := forPrograms(s)
		repeats := func(other Step) bool {
			return other.Command == step.Command && (step.Command != "" || other.Label == step.Label)
		}
		if !slices.ContainsFunc(all, repeats) {
			all = append(all, step)
		}
	}
	return all
}

func forPrograms(s suggest.Step) Step {
	advice := Step{Label: textfmt.Line(s.String())}
	if s.Incomplete || advice.Label != s.String() {
		return advice
	}
	step := Step{Label: s.Label, Command: s.Command(), Tool: s.Tool}
	if s.Tool != "" && json.Unmarshal([]byte(s.Arguments), &step.Arguments) != nil {
		return advice
	}
	return step
}
