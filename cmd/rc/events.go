package main

import (
	"fmt"
	"io"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
)

// eventsCmd prints each event when it arrives, one per line.
type eventsCmd struct {
	After string `placeholder:"ID" help:"Resume after this event ID instead of showing only new events."`
	format
}

func (v *eventsCmd) Run(a *app, c *client.Client) error {
	last, err := c.Events(a.ctx, client.EventsOptions{LastEventID: v.After}, func(e client.Event) error {
		return v.print(a.stdout, e)
	})
	if !a.interrupted() {
		return err
	}
	if last != "" {
		return a.endInterrupted("interrupted after event "+human.Clean(last), suggest.RC("Continue", "events", "--after", last))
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
