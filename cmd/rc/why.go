package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/cmd/rc/internal/term"
	"rcd/wire"
)

type whyCmd struct {
	Device string `arg:"" help:"Device ID or job ID, or a unique prefix of at least 3 characters."`
	N      int    `name:"limit" short:"n" default:"20" help:"Maximum number of entries, 1 to 100: the last ones."`
	nodeFlag
	format
	staleFlag
}

// Help is shown by rc why --help.
func (whyCmd) Help() string {
	return `Prints the present state of a job or a device, and the entries of the log that led to it, oldest first, as sentences for a ticket. For a device, these are its jobs, quarantines and registrations.

A message shows if older entries are gone. Another controller may still have them: --node. With -o wide, each line contains the index in the log.

Examples:

    rc why j-48213
    rc why box:gpu0 -n 5
    rc why box:gpu0 --node c2 -o json`
}

func (v *whyCmd) Run(a *app, c *client.Client) error {
	id := v.Device
	if !describe.JobID.MatchString(id) {
		var err error
		if id, err = a.cluster(c).ResolveDevice(a.ctx, id); err != nil {
			return err
		}
	}
	why, err := c.Why(a.ctx, v.Node, id, v.N)
	if err != nil {
		return err
	}
	if !why.Complete && len(why.Steps) == v.N {
		defer a.logf("only the last %d entries are listed; use -n for up to 100, or rc raft log with --job or --device", v.N)
	}
	return v.show(a.stdout, why, why.ID, func() error { return printWhy(a.stdout, why, v.Output == table.FormatWide) })
}

// printWhy prints a state and its history. Long sentences continue on the next line.
func printWhy(w io.Writer, why *wire.Why, wide bool) error {
	cols := term.TextWidth(w)
	var text strings.Builder
	paragraph := func(first, sentence string) {
		for _, part := range human.Wrap(human.Clean(sentence), max(cols-len(first), table.MinLast)) {
			fmt.Fprintf(&text, "%s%s\n", first, part)
			first = strings.Repeat(" ", len(first))
		}
	}
	paragraph("", why.State+".")
	if len(why.Steps) > 0 || !why.Complete {
		text.WriteString("\n")
	}
	noted := why.Complete || why.From == nil
	gone := func() {
		if !noted {
			paragraph("", fmt.Sprintf("%s shows all entries only since %s; older ones may be missing.", why.Node, human.FullTime(why.From)))
		}
		noted = true
	}
	for _, step := range why.Steps {
		if step.Index != 0 {
			gone()
		}
		first := step.Time.UTC().Format(time.RFC3339) + "  "
		if wide {
			first += fmt.Sprintf("%-8s", indexText(step.Index))
		}
		paragraph(first, step.Text+".")
	}
	gone()
	_, err := io.WriteString(w, text.String())
	return err
}

// indexText returns the index of an entry, or a dash for a step whose entry is gone.
func indexText(index uint64) string {
	if index == 0 {
		return "-"
	}
	return fmt.Sprint(index)
}
