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
	"rcd/internal/text/textfmt"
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
			a.logf("%s", message)
		}
		if j := aborted.Job; a.fetches && a.outcome == nil && j != nil && !client.Terminal(j) {
			a.logf("nothing was fetched. "+textfmt.Step+"When it finishes: rc wait --fetch %s", j.ID)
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
	var outage *client.OutageError
	if errors.As(err, &outage) { // one line for each controller
		f, lines := failure.Of(err), strings.Split(outage.Error(), "\n")
		if step := a.staleStep(); step != "" && outage.StaleHelps() {
			f.Hint, lines = f.Hint+" "+step, append(lines, step)
			f = f.Suggesting(step)
		}
		a.report(f, lines...)
	} else {
		a.report(failure.Of(err), failure.Text(err))
	}
	return failure.CodeOf(err)
}

// report prints an error: f as JSON, or lines as text. Without lines, the text is
// the message and the hint of f.
func (a *app) report(f failure.Result, lines ...string) {
	if a.outcome != nil {
		a.outcome.set(f)
		return
	}
	if !a.forPrograms {
		if len(lines) == 0 {
			lines = []string{strings.TrimSuffix(f.Message+". "+f.Hint, ". ")}
		}
		a.logf("%s", lines[0])
		for _, line := range lines[1:] {
			fmt.Fprintln(a.stderr, term.LayOut(a.stderr, line))
		}
		return
	}
	line, err := json.Marshal(a.encodable(f))
	if err != nil {
		panic(err) // f contains only plain data
	}
	fmt.Fprintf(a.stderr, "%s\n", human.EscapeJSON(line))
}

// encodable prepares f for JSON: it fills in Steps, and removes the step markers from the texts.
func (a *app) encodable(f failure.Result) failure.Result {
	for _, step := range f.NextSteps(a.verb) {
		step.Command = a.withScope(step.Command)
		f.Steps = append(f.Steps, step.InContext(a.givenContext()))
	}
	return f.Inline()
}

// givenContext returns the value of --context, or "" if it is absent or could not be loaded.
func (a *app) givenContext() string {
	if a.line == nil || a.conf.Err != nil {
		return ""
	}
	for _, step := range a.line.Path {
		if step.Flag != nil && step.Flag.Name == "context" {
			return a.line.Value(step).String()
		}
	}
	return ""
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
