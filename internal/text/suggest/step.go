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
	// Dir is the directory in which the commands must run, or "" for the current one.
	Dir string `json:"-"`
	// AppendTo is a file to which the output of Args is appended.
	AppendTo string `json:"-"`
	// Tool is the name of an MCP tool, and Arguments is a JSON object.
	Tool, Arguments string `json:"-"`
	// Incomplete means that the user must first do something, such as replace the placeholder DIR.
	// Programs then get only a description of the step.
	Incomplete bool `json:"-"`
}

// RC returns a step that runs rc with args.
func RC(label string, args ...string) Step { return Run(label, append([]string{"rc"}, args...)...) }

// Run returns a step that runs a program, which is the first of args.
func Run(label string, args ...string) Step { return Step{Label: label, Args: args} }

// Advice returns a step without a command.
func Advice(text string) Step { return Step{Label: text} }

// AdviceList returns a step without a command for each text.
func AdviceList(texts ...string) (steps []Step) {
	for _, text := range texts {
		steps = append(steps, Advice(text))
	}
	return steps
}

// Template is like RC, for args that contain a placeholder.
func Template(label string, args ...string) Step {
	step := RC(label, args...)
	step.Incomplete = true
	return step
}

// Sequence returns a step that runs commands in order, and stops at the first one that fails.
// commands must not be empty.
func Sequence(label string, commands ...[]string) Step {
	return Step{Label: label, Args: commands[0], Then: commands[1:]}
}

// Commands returns the argument lists of the step, in order.
func (s Step) Commands() [][]string {
	if len(s.Args) == 0 {
		return nil
	}
	return slices.Concat([][]string{s.Args}, s.Then)
}

// And returns the step with the commands of next after its own. They run in the same directory.
func (s Step) And(next Step) Step {
	s.Then = slices.Concat(s.Then, next.Commands())
	s.Incomplete = s.Incomplete || next.Incomplete
	return s
}

// Labeled returns the step with another label.
func (s Step) Labeled(label string) Step {
	s.Label = label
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
	if s.Dir != "" {
		return "(cd " + textfmt.ShellWord(s.Dir) + " && " + line + ")"
	}
	return line
}

// Equal reports whether two steps read the same.
func (s Step) Equal(other Step) bool { return s.String() == other.String() }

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
