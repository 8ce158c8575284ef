package failure

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/internal/text/textfmt"
)

// Step is a suggested next action in machine-readable form. It contains a shell command, an MCP
// tool call, or neither.
type Step struct {
	// Label says what the step does. Without a command or a tool, it is the whole advice.
	Label string `json:"label"`
	// Command is a line for a POSIX shell that runs unchanged.
	Command string `json:"command,omitempty"`
	// Tool and Arguments are a call of a tool of rc mcp.
	Tool      string         `json:"tool,omitempty"`
	Arguments map[string]any `json:"arguments,omitzero"`
}

// StepsOf returns the steps that textfmt.Step marks in the texts, in order, omitting repeated commands.
//
// Only the first colon of a step can start a command, and only if no quote precedes it. Untrusted
// text in a label, such as a file name, must therefore be quoted with %q or textfmt.ShellWord.
func StepsOf(texts ...string) []Step {
	var steps []Step
	for _, text := range texts {
		for _, marked := range strings.Split(text, textfmt.Step)[1:] {
			step := parseStep(strings.TrimSuffix(marked, ". ")) // the separator before the next step
			repeats := func(s Step) bool { return s.Command == step.Command && (s.Command != "" || s.Label == step.Label) }
			if step.Label != "" && !slices.ContainsFunc(steps, repeats) {
				steps = append(steps, step)
			}
		}
	}
	return steps
}

// Marked returns the steps at the end of a message, including their textfmt.Step markers, or "" if
// the message has none.
func Marked(message string) string {
	_, steps, _ := strings.Cut(message, textfmt.Step)
	return textfmt.Steps(steps)
}

func parseStep(text string) Step {
	prose := Step{Label: textfmt.Line(text)}
	label, action, _ := strings.Cut(text, ": ")
	hasHiddenCharacters := prose.Label != text
	if hasHiddenCharacters || strings.ContainsAny(label, `"'`) {
		return prose
	}
	if isRunnable(action) {
		return Step{Label: label, Command: action}
	}
	call := Step{Label: label}
	tool, arguments, _ := strings.Cut(action, " ")
	if !syntax().tool.MatchString(tool) || strings.Contains(arguments, "…") {
		return prose
	}
	if err := json.Unmarshal([]byte(arguments), &call.Arguments); err != nil || call.Arguments == nil {
		return prose
	}
	call.Tool = tool
	return call
}

// stepSyntax describes the commands that rc suggests.
type stepSyntax struct {
	simple      *regexp.Regexp // a program and its arguments, as textfmt.ShellWord writes them
	line        *regexp.Regexp // a list of simple commands
	quoted      *regexp.Regexp
	placeholder *regexp.Regexp // a word that the reader must replace
	punctuation *regexp.Regexp // shows that a sentence continues after a command
	second      *regexp.Regexp // a second "label: command", which shows that the text is prose
	tool        *regexp.Regexp
}

// syntax is compiled on first use, because most runs of rc need no steps.
var syntax = sync.OnceValue(func() stepSyntax {
	const (
		quoted  = `'[^']*'|\\'`
		word    = `(?:[\pL\p{Nd}_+=.,:/@%~-]|` + quoted + `)+`
		program = `(?:rc|rm|mv|mkdir|echo|printf|git|diff|tar)`
		simple  = program + `(?: >>| ` + word + `)+`
	)
	return stepSyntax{
		simple:      regexp.MustCompile(simple),
		line:        regexp.MustCompile(`^` + simple + `(?:(?: &&|;) ` + simple + `)*$`),
		quoted:      regexp.MustCompile(quoted),
		placeholder: regexp.MustCompile(`[ :=/](?:CODE|COMMAND|DIR|FILE|HOST|ID|JOB|NAME|NEW_DIR|PATH|TEXT|TIME|USER)(?:[ :/;]|$)|\.\.\.`),
		punctuation: regexp.MustCompile(`[^ .:/][.,](?: |$)`),
		second:      regexp.MustCompile(`: ` + program + ` `),
		tool:        regexp.MustCompile(`^[a-z]+$`),
	}
})

// isRunnable reports whether text is a complete command line. If in doubt, it returns false.
func isRunnable(text string) bool {
	s := syntax()
	unquoted := s.quoted.ReplaceAllString(text, "x")
	isProse := s.punctuation.MatchString(unquoted) || s.second.MatchString(unquoted)
	return s.line.MatchString(text) && !isProse && !s.placeholder.MatchString(unquoted)
}

// InContext returns the step with --context in each of its rc commands, so that they address the same
// cluster as the command that failed.
func (s Step) InContext(name string) Step {
	if name == "" {
		return s
	}
	s.Command = syntax().simple.ReplaceAllStringFunc(s.Command, func(command string) string {
		arguments, isRC := strings.CutPrefix(command, "rc ")
		flags, _, _ := strings.Cut(syntax().quoted.ReplaceAllString(command, "x"), " -- ")
		if !isRC || strings.Contains(flags, " --context") {
			return command
		}
		return "rc --context " + textfmt.ShellWord(name) + " " + arguments
	})
	return s
}

// WithSteps adds steps to an error for programs, and leaves its text unchanged. Use it where the text
// mentions a command within a sentence.
func WithSteps(err error, steps ...string) error {
	return &errorWithSteps{error: err, steps: textfmt.Steps(steps...)}
}

type errorWithSteps struct {
	error
	steps string
}

func (e *errorWithSteps) Unwrap() error { return e.error }
