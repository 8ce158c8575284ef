package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/cmd/rc/internal/term"
	"rcd/internal/textfmt"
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
		problems, changes = describe.Causes(s), describe.Changes(s)
	}
	cols := term.TextWidth(w)
	var text strings.Builder
	topic := func(name string, lines ...string) {
		for _, line := range lines {
			for _, part := range human.Wrap(human.Clean(line), max(cols-statusIndent, statusIndent)) {
				fmt.Fprintf(&text, "%-*s%s\n", statusIndent, name, part)
				name = ""
			}
		}
	}
	topic("cluster", describe.ClusterLine(s))
	if s.AgeMS > 0 {
		topic("", staleLine(s))
	}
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
	for i, p := range problems {
		name := ""
		if i == 0 {
			name = "to check"
		}
		line := "- " + p.Message
		if p.Since != nil {
			line += " (for " + human.Age(int64(now.Sub(*p.Since)/time.Second)) + ")"
		}
		topic(name, line)
		if p.Command != "" {
			topic("", "  "+p.Command)
		}
	}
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
		return fmt.Sprintf("%s leads, but %s cannot follow it; the devices and jobs below are as %[2]s last saw them %s ago", s.Leader, s.Node, age)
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
