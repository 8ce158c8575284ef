package main

import (
	"fmt"
	"regexp"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/model"
)

// This file has what differs when a person follows a job on a terminal.

// useKeyboard requests a terminal for the job that rc follows, and its keys, if --interactive applies.
func (r *runner) useKeyboard(wanted bool) {
	if !wanted || r.Stdio != "" || !term.Interactive() {
		return
	}
	r.Screen = "80x24"
	if cols, rows, ok := term.TerminalSize(); ok {
		r.Screen = model.Screen(fmt.Sprintf("%dx%d", cols, rows))
	}
	if typed := r.Screen + model.Screen(" "+r.app.env("TERM")); typed.Check() == nil {
		r.Screen = typed
	}
	notifyLeave(r.app.signals)
}

// waitsForNetwork reports whether a person can end the wait for a job that continues without rc.
func (a *app) waitsForNetwork() bool {
	follows := a.verb == "run" || a.verb == "again" || a.verb == "attach"
	attended := follows && (term.CanAsk() || a.interactive)
	return attended && !a.given("session") && !a.given("timeout") && !a.given("tty")
}

// routineLine joins the messages that each run has, so that they do not bury the output of a short job.
type routineLine struct {
	on    bool
	quiet bool // omit the details of the upload, which --explain shows
	mu    sync.Mutex
	parts []string // guarded by mu
}

// logRoutine is logf for such a message. It may wait for endRoutine or the next other message.
func (a *app) logRoutine(text string) {
	if !a.routine.on {
		a.logf("%s", text)
		return
	}
	a.routine.mu.Lock()
	defer a.routine.mu.Unlock()
	a.routine.parts = append(a.routine.parts, human.Clean(text))
}

// endRoutine prints the messages that wait, wrapped between words.
func (a *app) endRoutine() {
	a.routine.mu.Lock()
	defer a.routine.mu.Unlock()
	if a.routine.parts == nil {
		return
	}
	term.EndRow(a.stderr)
	_, _ = fmt.Fprintf(a.stderr, "rc: %s\n", wrapped(strings.Join(a.routine.parts, "; ")))
	a.routine.parts = nil
}

// inlineCommand matches the start of a command within a sentence, as in "see: rc hosts".
var inlineCommand = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(: \(?| \()(rcd?|cd|echo|printf|rm) `) })

// wrapped breaks a message between words, up to its first command, which must stay on one line.
func wrapped(message string) string {
	prose, command := message, ""
	if at := inlineCommand().FindStringIndex(message); at != nil {
		prose, command = message[:at[0]], message[at[0]:]
	}
	return strings.Join(human.Wrap(prose, term.ErrorWidth()-len("rc: ")), "\n    ") + command
}
