package main

import (
	"slices"
	"time"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// staleFlag is the flag --stale of commands that read.
type staleFlag struct {
	Stale bool `help:"Show the last known cluster state and its age. Works without a leader."`
}

func isStale(f *kong.Flag) bool { return f != nil && f.Name == "stale" }

// readsStale reports whether a command line contains --stale.
func readsStale(line *kong.Context) bool {
	return slices.ContainsFunc(line.Path, func(step *kong.Path) bool { return isStale(step.Flag) && line.Value(step).Bool() })
}

// staleStep returns the next step for a read that fails without a leader, if the command has --stale.
func (a *app) staleStep() (step suggest.Step, ok bool) {
	if a.line == nil || a.stale || a.line.Selected() == nil || !slices.ContainsFunc(a.line.Selected().Flags, isStale) {
		return step, false
	}
	if a.verb == "run" && !slices.Contains(a.args, "--explain") {
		return step, false // it reads the state of its own job
	}
	words := slices.DeleteFunc(slices.Clone(a.args), func(word string) bool {
		return slices.Contains([]string{"-w", "--watch", "-f", "--follow"}, word) // not possible with --stale
	})
	return suggest.RC("Show the last known state", append(words, "--stale")...), true
}

// errStaleFollow is the error for --stale together with --watch or --follow.
func errStaleFollow(flag string) error {
	return &failure.Usage{Text: "--stale shows the state once; omit " + flag}
}

// explainNewerContacts prints a note if a host's last contact is more recent than the stale state
// in the rest of the table. That is not an error: agents keep contacting every controller while
// they look for a leader.
func (a *app) explainNewerContacts(hosts []wire.Host) {
	out, ok := a.stdout.(*table.Output)
	if !ok || out.Stale == nil {
		return
	}
	node, old, known := out.Stale()
	const precision = time.Second // of LastContactAt
	isNewer := func(h wire.Host) bool { return a.now().Sub(h.LastContactAt)+precision < old }
	if known && slices.ContainsFunc(hosts, isNewer) {
		a.logf("LAST CONTACT is newer than the other columns, because agents have since contacted controller %s directly", node)
	}
}

// reportAge prints the age of the state that the command has read.
func (a *app) reportAge() {
	if out, ok := a.stdout.(*table.Output); ok && out.Stale != nil {
		if node, old, ok := out.Stale(); ok {
			a.logf("this is the state of controller %s, at most %s old", node, human.Age(int64((old+time.Second-1)/time.Second)))
		}
	}
}
