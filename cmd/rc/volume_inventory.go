package main

import (
	"io"
	"slices"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/volume"
	"rcd/internal/text/suggest"
)

// listAll implements rc volume list --all.
func (v *volumeListCmd) listAll(a *app) error {
	s, err := a.volumeSessionWithoutProject(volumeFlags{})
	if err != nil {
		return err
	}
	defer s.Cluster.Client.Close()
	rows, err := s.ListAll(a.ctx)
	if err != nil {
		return err
	}
	printed := rows
	if v.Output == "name" {
		printed = slices.DeleteFunc(slices.Clone(rows), func(r volume.StoredRow) bool { return r.Location() == "" })
	}
	// A table that fits the terminal would shorten the directories, which rc volume remove needs in full.
	unlimitedWidth := struct{ io.Writer }{a.stdout}
	if err := volume.StoredListing().Print(unlimitedWidth, v.Output, printed, nil); err != nil {
		return err
	}
	if len(rows) == 0 && !table.IsData(v.Output) {
		a.say(suggest.Text("no host has volumes to list").With(suggest.RC("See", "volume", "add", "--help")))
	}
	for _, row := range rows {
		if row.Message != "" {
			a.logf("%s", row.Message)
		}
	}
	return nil
}
