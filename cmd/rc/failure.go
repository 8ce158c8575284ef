package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
)

// fail prints err, unless it is nil or was printed before, and the final object. It returns the exit code.
func (a *app) fail(err error) int {
	code := a.failed(err)
	if finalErr := a.finish(code); finalErr != nil && code == failure.ExitOK {
		return failure.ExitFailed
	}
	return code
}

func (a *app) failed(err error) int {
	if aborted, ok := errors.AsType[*job.Aborted](err); ok {
		for _, message := range aborted.Messages {
			a.say(message)
		}
		if j := aborted.Job; a.fetches && a.outcome == nil && j != nil && !client.Terminal(j) {
			a.say(suggest.Text("nothing was fetched").With(suggest.RC("When it finishes", "wait", "--fetch", j.ID)))
		}
	}
	var code failure.Exit
	switch {
	case err == nil:
		return failure.ExitOK
	case errors.As(err, &code):
		return int(code)
	}
	var usage *failure.Usage
	if errors.As(err, &usage) {
		usage.Verb = human.FirstOf(usage.Verb, a.verb)
	}
	if a.interrupted() && usage == nil {
		return failure.CodeOf(a.requestInterrupted(err))
	}
	if term.BrokenPipe(err) {
		return failure.ExitFailed // the reader, such as head, has closed the pipe
	}
	if outage, ok := errors.AsType[*client.OutageError](err); ok { // one line for each controller
		f, lines := failure.Of(err), suggest.Texts(strings.Split(outage.Error(), "\n"))
		if stale, ok := a.staleStep(); ok && outage.StaleHelps() {
			f.Hint, lines = f.Hint.With(stale), append(lines, suggest.Steps(stale))
		}
		a.report(f, lines...)
	} else {
		a.report(failure.Of(err), failure.Message(err))
	}
	return failure.CodeOf(err)
}

// report prints an error: f as JSON, or lines as text. Without lines, the text is
// the message and the hint of f.
func (a *app) report(f failure.Result, lines ...suggest.Message) {
	if a.outcome != nil {
		a.outcome.set(f)
		return
	}
	if !a.forPrograms {
		if len(lines) == 0 {
			lines = []suggest.Message{suggest.Join(". ", f.Message, f.Hint)}
		}
		a.say(lines[0])
		for _, line := range lines[1:] {
			fmt.Fprintln(a.stderr, a.layOut(a.stderr, line))
		}
		return
	}
	line, err := json.Marshal(a.encodable(f))
	if err != nil {
		panic(err) // f contains only plain data
	}
	fmt.Fprintf(a.stderr, "%s\n", human.EscapeJSON(line))
}

// encodable prepares f for JSON: it fills in Steps, and adds the scope to all commands.
func (a *app) encodable(f failure.Result) failure.Result {
	scope := a.scope()
	f.Steps = failure.ForPrograms(scope.steps(f.NextSteps()))
	f.Message, f.Hint, f.Warnings = scope.message(f.Message), scope.message(f.Hint), slices.Clone(f.Warnings)
	for i, warning := range f.Warnings {
		f.Warnings[i] = scope.message(warning)
	}
	return f
}

// verbIn returns the command of a command line.
func verbIn(line *kong.Context) string {
	if verb := line.Selected(); verb != nil {
		return strings.TrimPrefix(verb.FullPath(), "rc ")
	}
	return ""
}

// forPrograms reports whether a command line requests JSON. After a parse error,
// it uses the flags before the error.
func forPrograms(line *kong.Context) bool {
	return slices.ContainsFunc(line.Path, func(step *kong.Path) bool {
		return step.Flag != nil && (step.Flag.Name == "json" || step.Flag.Name == "output" && table.IsJSON(line.Value(step).String()))
	})
}
