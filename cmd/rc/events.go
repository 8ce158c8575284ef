package main

import (
	"fmt"
	"io"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
)

// eventsCmd prints each event when it arrives, one per line.
type eventsCmd struct {
	After string `placeholder:"ID" help:"Start after this event instead of with the next new one."`
	format
}

// Help is shown by rc events --help.
func (eventsCmd) Help() string {
	return `Prints the events of jobs and devices, one per line, until Ctrl-C. Then prints the command that continues after the last event. A line marks places where events may be missing.

With -o json and -o jsonl, each line is one JSON object. -o wide adds the IDs of the events, and -o name prints only the IDs.

Examples:

    rc events
    rc events -o json
    rc events --after 1-4120-0`
}

func (v *eventsCmd) Run(a *app, c *client.Client) error {
	last, err := c.Events(a.ctx, client.EventsOptions{LastEventID: v.After}, func(e client.Event) error {
		return v.print(a.stdout, e)
	})
	if !a.interrupted() {
		return err
	}
	if last != "" {
		return a.endInterrupted(fmt.Sprintf("interrupted after event %s", human.Clean(last)), "Continue: rc events --after "+human.Clean(last))
	}
	return a.stoppedWatching()
}

// print prints one event. Formats for programs contain it as a part of a list.
func (v *eventsCmd) print(w io.Writer, e client.Event) error {
	id, text := human.FirstOf(e.ID, "-"), describe.EventLine(e)
	switch v.Output {
	case table.FormatWide:
		text = human.Clean(id) + "  " + text
	case table.FormatJSON:
		return table.PrintJSON(w, e, false)
	case table.FormatJSONL, table.FormatYAML, table.FormatName:
		return table.Listing[client.Event]{Name: func(client.Event) string { return id }}.Print(w, v.Output, []client.Event{e}, nil)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
