package suggest

import (
	"slices"

	"rcd/internal/text/textfmt"
)

// Step is something that the user can do next: a command, a call of an MCP tool, or only advice.
// The zero value means no step. Controllers send only Label and Args.
type Step struct {
	// Label says what the step does. It begins with a capital letter and has no final period.
	Label string `json:"label"`
	// Args is a program and its arguments, without shell quoting. It is empty if the step is advice.
	Args []string `json:"args,omitempty"`

	// Then contains further commands, each of which runs if the previous one has succeeded.
	Then [][]string `json:"-"`
	// AppendTo is a file to which the output of Args is appended.
	AppendTo string `json:"-"`
	// Tool is the name of an MCP tool, and Arguments is a JSON object.
	Tool, Arguments string `json:"-"`
	// Incomplete means that the user must first replace a placeholder, such as DIR.
	Incomplete bool `json:"-"`
}

// RC returns a step that runs rc with args.
func RC(label string, args ...string) Step { return Run(label, append([]string{"rc"}, args...)...) }

// Run returns a step that runs a program, which is the first of args.
func Run(label string, args ...string) Step { return Step{Label: label, Args: args} }

// Advice returns a step without a command.
func Advice(text string) Step { return Step{Label: text} }

// Template is like RC, for args that contain a placeholder.
func Template(label string, args ...string) Step {
	step := RC(label, args...)
	step.Incomplete = true
	return step
}

// And returns the step with the commands of next after its own.
func (s Step) And(next Step) Step {
	s.Then = slices.Concat(s.Then, [][]string{next.Args}, next.Then)
	s.Incomplete = s.Incomplete || next.Incomplete
	return s
}

// Command returns the step's commands as a line for a POSIX shell, or "" if it has none.
func (s Step) Command() string {
	line := textfmt.ShellLine(s.Args)
	if s.AppendTo != "" {
		line += " >> " + textfmt.ShellWord(s.AppendTo)
	}
	for _, args := range s.Then {
		line += " && " + textfmt.ShellLine(args)
	}
	return line
}

// String returns "label: command", or only the label for advice.
func (s Step) String() string {
	switch {
	case s.Tool != "":
		return s.Label + ": " + s.Tool + " " + s.Arguments
	case len(s.Args) > 0:
		return s.Label + ": " + s.Command()
	}
	return s.Label
}
