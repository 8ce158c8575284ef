package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

type statusCmd struct {
	nodeFlag
	format
}

func (v *statusCmd) Run(a *app, c *client.Client) error {
	s, err := c.Status(a.ctx, v.Node)
	if err != nil {
		return err
	}
	if err := v.show(a.stdout, s, string(s.Health), func() error { return printClusterStatus(a.stdout, s, a.now(), v.Output == table.FormatWide) }); err != nil {
		return err
	}
	switch s.Health {
	case wire.Healthy:
		return nil
	case wire.Degraded:
		return failure.Exit(failure.ExitNoCode)
	}
	return failure.Exit(failure.ExitUnreachable)
}

// printClusterStatus prints a status for people: each topic as a name and some lines. Unless it
// is wide, it has each cause once.
func printClusterStatus(w io.Writer, s *wire.Status, now time.Time, wide bool) error {
	problems, changes := s.OwnProblems(), s.Changes
	if !wide {
		problems, changes = s.Causes(), s.MergedChanges()
	}
	cols := term.TextWidth(w)
	width := max(cols-statusIndent, statusIndent)
	var text strings.Builder
	unwrapped := func(name string, lines []string) {
		for _, line := range lines {
			fmt.Fprintf(&text, "%-*s%s\n", statusIndent, name, line)
			name = ""
		}
	}
	topic := func(name, line string) { unwrapped(name, human.Wrap(human.Clean(line), width)) }
	topic("cluster", s.HealthLine())
	if s.AgeMS > 0 {
		topic("", staleLine(s))
	}
	topic("quorum", s.QuorumLine())
	for _, id := range s.TieBreakers {
		if id == s.Leader {
			topic("", id+" is a tie-breaker, and leads until it can transfer leadership")
		} else {
			topic("", id+" is a tie-breaker")
		}
	}
	if len(s.Addresses) > 0 {
		topic("address", strings.Join(s.Addresses, ", "))
	}
	if s.Racks != nil {
		topic("racks", s.Racks.Message)
	}
	var list []string
	for _, p := range problems {
		list = append(list, problemLines(p, now, width)...)
	}
	unwrapped("to check", list)
	topic("devices", describe.DeviceLine(s, now))
	if line := describe.ServicesLine(s.Services); line != "" {
		topic("services", line)
	}
	topic("last hour", endedLine(s.Ended))
	for _, change := range changes {
		topic("", fmt.Sprintf("%-8s %s", human.Ago(&change.At, now), change.Message))
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// problemLines returns a problem as a list item, followed by its commands with the recommended one
// first. A command is never wrapped, so that it can be pasted.
func problemLines(p wire.Problem, now time.Time, width int) []string {
	message := p.Message
	if p.Since != nil {
		message += " (began " + human.Age(int64(now.Sub(*p.Since)/time.Second)) + " ago)"
	}
	lines := human.Wrap("  "+human.Clean(strings.TrimSpace(message)), width)
	lines[0] = "-" + lines[0][1:]
	if p.Command != "" {
		lines = append(lines, "    "+human.Clean(p.Command))
	}
	for _, a := range p.Alternatives {
		lines = append(lines, human.Wrap("  "+human.Clean(a.When)+":", width)...)
		lines = append(lines, "    "+human.Clean(a.Command))
	}
	return lines
}

// staleLine returns why no leader has confirmed a status, and how old it is.
func staleLine(s *wire.Status) string {
	age := human.Age(s.AgeMS / 1000)
	replays := func(id string) bool {
		return slices.ContainsFunc(s.Problems, func(p wire.Problem) bool { return p.Code == wire.ProblemReplaying && p.Controller == id })
	}
	overloaded := slices.ContainsFunc(s.Problems, func(p wire.Problem) bool { return p.Code == wire.ProblemOverloaded })
	switch {
	case replays(s.Node):
		return fmt.Sprintf("%s is replaying its log, so the devices and jobs below are out of date", s.Node)
	case s.Health != wire.Unavailable:
		return fmt.Sprintf("%s is the leader, but %s cannot follow it; the devices and jobs below are as %[2]s last saw them %s ago", s.Leader, s.Node, age)
	case replays(s.Leader), overloaded:
		return fmt.Sprintf("the devices and jobs below are as %s last saw them, and may be out of date", s.Node)
	}
	return fmt.Sprintf("%s has no leader; the devices and jobs below are as it last saw them %s ago", s.Node, age)
}

// statusIndent is the width of the names in a status.
const statusIndent = 11

// endedLine returns how many jobs ended, by state.
func endedLine(ended map[string]int) string {
	var parts []string
	for _, state := range []string{"succeeded", "failed", "killed", "lost"} {
		if n := ended[state]; n > 0 {
			parts = append(parts, fmt.Sprintf("%s %s", textfmt.Count(n, "job"), state))
		}
	}
	if parts == nil {
		return "no job ended"
	}
	return strings.Join(parts, ", ")
}
