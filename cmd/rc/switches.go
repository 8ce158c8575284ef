package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// A switch takes a value only after an equals sign. The word after it begins the command, which then includes the
// later flags and the --. That is right for rc run -n cargo test -- -q, and a mistake in --requeue true -- ./train.

// maxShownCommand limits the command in the line of showEarlyCommand, in characters.
const maxShownCommand = 300

// earlyCommand returns the words of the command that stand before --.
func (a *app) earlyCommand() (words []string) {
	for _, step := range a.line.Path {
		if v := step.Positional; v != nil && v.Name == "command" && a.command != nil {
			for _, word := range wordsIn(v) {
				words = append(words, *word)
			}
		}
	}
	return words
}

// switchOf returns the flag that a word sets without a value, or nil.
func (a *app) switchOf(word string) *kong.Flag {
	if !strings.HasPrefix(word, "-") || strings.Contains(word, "=") {
		return nil
	}
	for _, step := range a.line.Path {
		f := step.Flag
		isSwitch := f != nil && (f.IsBool() || hasOptionalValue(f))
		if !isSwitch {
			continue
		}
		short := f.Short != 0 && word == "-"+string(f.Short)
		if short || word == "--"+f.Name || word == "--no-"+f.Name {
			return f
		}
	}
	return nil
}

func hasOptionalValue(f *kong.Flag) bool {
	switch f.Target.Interface().(type) {
	case recipients, graceSignal:
		return true
	}
	return false
}

// checkSwitches refuses a true, false, yes or no that follows a switch as a word of its own, if a -- follows.
func (a *app) checkSwitches() error {
	if a.command == nil {
		return nil
	}
	start := len(a.args) - len(a.earlyCommand())
	for i := 1; i <= start && i < len(a.args); i++ {
		typed, word := a.args[i-1], a.args[i]
		on := strings.EqualFold(word, "true") || strings.EqualFold(word, "yes")
		off := strings.EqualFold(word, "false") || strings.EqualFold(word, "no")
		hasArguments := i == start && i+1 < len(a.args) && !strings.HasPrefix(a.args[i+1], "-")
		f := a.switchOf(typed)
		isBoolean := on || off
		if f == nil || !isBoolean || hasArguments {
			continue
		}
		advice := "write only " + typed
		switch {
		case on:
		case hasOptionalValue(f):
			advice = "omit both words"
		case strings.HasPrefix(typed, "--"):
			advice = "write " + typed + "=false"
		default:
			advice = "write --" + f.Name + "=false"
		}
		return &failure.Usage{Text: fmt.Sprintf("%q after %s would not be its value; %s", word, typed, advice)}
	}
	return nil
}

// showEarlyCommand prints the command if it begins before --, with the words early.
func (a *app) showEarlyCommand(early, command []string) {
	refused := a.verb == "again" || (a.verb == "hold" && !a.given("session"))
	if refused || !slices.Equal(early, a.earlyCommand()) { // rc ssh --ttl builds a command of its own
		return
	}
	text := "the command begins before --, so it is: " + textfmt.Chars(human.WholeCommand(command), maxShownCommand)
	if f := a.switchOf(a.args[len(a.args)-len(early)-1]); f != nil && hasOptionalValue(f) {
		text += fmt.Sprintf("; to give --%s a value, write --%[1]s=%s", f.Name, textfmt.ShellWord(early[0]))
	}
	if a.outcome != nil {
		a.outcome.warn(suggest.Text(text))
		return
	}
	a.logf("%s", text)
}
