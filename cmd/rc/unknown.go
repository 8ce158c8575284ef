package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/foreign"
)

// parseError returns the error for a command line that the parser has rejected.
func (a *app) parseError(err error) error {
	if rest := a.unparsedWords(); rest != nil {
		if m := a.otherCommand(rest); !m.IsZero() {
			return failure.Misuse(m)
		}
	}
	return &failure.Usage{Text: a.parseErrorText(err)}
}

// unparsedWords returns the arguments that the parser has left, or nil if they begin with a flag.
func (a *app) unparsedWords() []string {
	if rest := a.line.Path[len(a.line.Path)-1].Remainder(); len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		return rest
	}
	return nil
}

// parseErrorText explains a rejected command line for which rc cannot suggest another one.
func (a *app) parseErrorText(err error) string {
	if text := meansRcdInit(a.args); text != "" && a.verb == "init" {
		return text
	}
	if rest := a.unparsedWords(); rest != nil && (a.verb == "" || foreign.Command(a.verb, rest[0]) != "") {
		return fmt.Sprintf("unknown command %q", rest[0]) + commandAdvice(a.verb, rest[0], a.line.Model.Node)
	}
	if at := slices.IndexFunc(a.args, a.isUnknownFlag); at >= 0 {
		if text := a.foreignFlag(a.args[at]); text != "" {
			return text
		}
	}
	if value, found := a.afterShortDevice(); found && (value == "" || strings.HasPrefix(value, "-")) {
		return detachAdvice
	}
	if len(a.args) == 1 && slices.Contains([]string{"-v", "-V", "-version"}, a.args[0]) {
		return "unknown flag " + a.args[0] + "; use rc --version"
	}
	return strings.TrimSuffix(err.Error(), "?") // after "did you mean"
}

// commandAdvice returns the end of a message about an unknown command below verb: by its meaning, else
// by its spelling.
func commandAdvice(verb, word string, parent *kong.Node) string {
	if advice := foreign.Command(verb, word); advice != "" {
		return "; " + advice
	}
	return didYouMean(word, verbsOf(parent))
}

// isUnknownFlag reports whether a word is a flag that the selected command does not have.
func (a *app) isUnknownFlag(word string) bool {
	if a.line.Selected() == nil || !strings.HasPrefix(word, "-") {
		return false
	}
	name := foreign.FlagName(word)
	return !slices.ContainsFunc(slices.Concat(a.line.Selected().AllFlags(false)...), func(f *kong.Flag) bool {
		return name == "--"+f.Name || name == "-"+string(f.Short)
	})
}

// foreignFlag returns the message for a flag of Slurm, kubectl or docker; "" for other words.
func (a *app) foreignFlag(word string) string {
	if advice := foreign.Flag(a.verb, word); advice != "" {
		return "unknown flag " + foreign.FlagName(word) + "; " + advice
	}
	return ""
}
