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

type quotaListCmd struct {
	format
	staleFlag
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

func (v *quotaUnsetCmd) Run(a *app, c *client.Client) error {
	if err := c.SetQuota(a.ctx, v.User, nil); err != nil {
		return err
	}
	return a.done("removed the quota of %s", v.User)
}
