package main

import (
	"rcd/client"
	"rcd/cmd/rc/internal/admin"
)

type quotaCmd struct {
	List  quotaListCmd  `cmd:"" default:"withargs" help:"List the quotas and the devices in use."`
	Set   quotaSetCmd   `cmd:"" help:"Set the quota of a user (admin)."`
	Unset quotaUnsetCmd `cmd:"" help:"Remove the quota of a user (admin)."`
}

// Help is shown by rc quota --help.
func (quotaCmd) Help() string {
	return `A quota is a number of devices. A job that would exceed the quota of its submitter starts only on devices that no other queued job could use now.

Examples:

    rc quota
    rc quota set '*' --devices 4
    rc quota set ann --devices 8
    rc quota unset ann`
}

type quotaListCmd struct {
	format
	staleFlag
}

// Help is shown by rc quota list --help.
func (quotaListCmd) Help() string {
	return `Lists the quotas, and the users without a quota of their own that have devices now. The quota of * applies to them.

Examples:

    rc quota
    rc quota list -o json`
}

func (v *quotaListCmd) Run(a *app, c *client.Client) error {
	list, err := c.Quotas(a.ctx)
	if err != nil {
		return err
	}
	return admin.QuotaListing(list).Print(a.stdout, v.Output, list, nil)
}

type quotaSetCmd struct {
	User    string `arg:"" help:"Submitter of the jobs, or '*' for all users without a quota of their own."`
	Devices int64  `required:"" placeholder:"N" help:"Number of devices, from 0."`
	resultFlag
}

// Help is shown by rc quota set --help.
func (quotaSetCmd) Help() string {
	return `Applies immediately to queued jobs. Running jobs continue.

Examples:

    rc quota set ann --devices 8
    rc quota set '*' --devices 4`
}

func (v *quotaSetCmd) Run(a *app, c *client.Client) error {
	if err := c.SetQuota(a.ctx, v.User, &v.Devices); err != nil {
		return err
	}
	return a.done("quota of %s: %d devices", v.User, v.Devices)
}

type quotaUnsetCmd struct {
	User string `arg:"" help:"Submitter of the jobs, or '*'."`
	resultFlag
}

// Help is shown by rc quota unset --help.
func (quotaUnsetCmd) Help() string {
	return `The quota of * applies to the user again, if there is one.

Example:

    rc quota unset ann`
}

func (v *quotaUnsetCmd) Run(a *app, c *client.Client) error {
	if err := c.SetQuota(a.ctx, v.User, nil); err != nil {
		return err
	}
	return a.done("removed the quota of %s", v.User)
}
