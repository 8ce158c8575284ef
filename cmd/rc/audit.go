package main

import (
	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/wire"
)

type auditCmd struct {
	Who    string `placeholder:"NAME" help:"List only changes of this person, host or program."`
	Since  string `placeholder:"TIME" help:"List only changes after this time, or within this duration, such as 7d."`
	Follow bool   `short:"f" help:"Print new changes until Ctrl-C."`
	nodeFlag
	format
}

// Help is shown by rc audit --help.
func (auditCmd) Help() string {
	return `Prints each change that a person, a host or a program requested, oldest first, with the decision: accepted, repeated, or the code of the rejection. The list reaches back as far as the log of the controller that responds; a message shows that time. Also works without a leader.

The log does not contain decisions. After a restart, a controller shows older changes as request_accepted (with this attempt or another one) or unknown. With -o wide, the list also shows the index in the log, the role, the address and the request ID. "(claimed)" marks a name that the cluster cannot verify, because the token is from RC_TOKENS.

Examples:

    rc audit
    rc audit --who ann --since 7d
    rc audit -f
    rc audit --since 2026-03-01T12:00:00Z -o json`
}

func (v *auditCmd) Run(a *app, c *client.Client) error {
	o := client.AuditOptions{Who: v.Who, Since: localSince(v.Since)}
	begun := false
	return printPages(a, admin.ChangeListing, v.Output, v.Follow, func() ([]wire.Change, bool, error) {
		page, err := c.Audit(a.ctx, v.Node, o)
		if err != nil {
			return nil, false, err
		}
		if !begun {
			a.logf("the log of %s begins at %s", page.Node, page.From)
			begun = true
		}
		o.Index = page.Next
		return page.Changes, page.More, nil
	})
}
