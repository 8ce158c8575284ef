package main

import (
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

type auditCmd struct {
	Who    string `placeholder:"NAME" help:"List only changes made by this user, host or program."`
	Since  string `placeholder:"TIME" help:"List only changes since this time or duration ago, e.g. 03:00 or 7d."`
	Until  string `placeholder:"TIME" help:"List only changes before this time or duration ago."`
	Follow bool   `short:"f" help:"Print new changes until Ctrl-C."`
	nodeFlag
	format
}

func (v *auditCmd) Run(a *app, c *client.Client) error {
	p, err := parsePeriod(v.Since, v.Until, v.Follow)
	if err != nil {
		return err
	}
	o := client.AuditOptions{Who: v.Who, Since: p.since}
	begun := false
	series := admin.TransferSeries{}
	note := sync.OnceFunc(func() {
		a.logf("only the first of a series of file transfers or connections is listed; use -o wide for all")
	})
	var gaps gapNotes
	defer gaps.flush(a)
	return printPages(a, admin.ChangeListing, v.Output, v.Follow, func() ([]wire.Change, bool, error) {
		page, err := c.Audit(a.ctx, v.Node, o)
		if err != nil {
			return nil, false, err
		}
		if !begun {
			for _, line := range admin.AuditReach(page) {
				a.logf("%s", line)
			}
			begun = true
		}
		o.Index = page.Next
		gaps.add(page.Node, p.gapsIn(page.Gaps))
		if v.Follow && !page.More {
			gaps.flush(a)
		}
		all, passed := cutPage(page.Changes, func(c wire.Change) bool { return p.isAfter(c.Time) })
		changes := all
		if omitsTransfers(v.Output) {
			changes = series.Shorten(changes)
		}
		if len(changes) < len(all) {
			note()
		}
		return changes, page.More && !passed, nil
	})
}

// omitsTransfers reports whether a format is the plain table. All others show each copy and connection.
func omitsTransfers(format string) bool {
	return !table.IsData(format) && format != table.FormatName && format != table.FormatWide
}
