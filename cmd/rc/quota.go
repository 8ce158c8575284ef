package main

import (
	"fmt"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

type quotaCmd struct {
	List  quotaListCmd  `cmd:"" default:"withargs" help:"List quotas, hard limits and current GPU usage."`
	Set   quotaSetCmd   `cmd:"" help:"Set a user's soft quota or hard limit (admin)."`
	Unset quotaUnsetCmd `cmd:"" help:"Remove a user's soft quota and hard limit (admin)."`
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
	User    string `arg:"" help:"Submitter name, or '*' for the default that applies to users without their own limits."`
	Devices *int64 `placeholder:"N" help:"Soft quota: when the user exceeds N devices, other users' jobs start first."`
	Max     *int64 `placeholder:"N" help:"Hard limit: allow at most N devices on hosts that no group owns. Preemptible jobs are exempt."`
	resultFlag
}

func (v *quotaSetCmd) Run(a *app) error {
	if v.Devices == nil && v.Max == nil {
		return &failure.Usage{Text: "nothing to set; use --devices N for a soft quota, --max N for a hard limit, or both"}
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	if err := c.ChangeQuota(a.ctx, wire.QuotaChange{QuotaRequest: wire.QuotaRequest{User: v.User, Devices: v.Devices, Max: v.Max}}); err != nil {
		return err
	}
	var parts []string
	if v.Devices != nil {
		parts = append(parts, fmt.Sprintf("%s quota is now %s", whoseQuota(v.User), textfmt.Count(int(*v.Devices), "device")))
	}
	if v.Max != nil {
		parts = append(parts, fmt.Sprintf("%s hard limit is now %s", whoseQuota(v.User), textfmt.Count(int(*v.Max), "device")))
	}
	if err := a.done("%s", strings.Join(parts, "; ")); err != nil {
		return err
	}
	a.noteUnknownUser(c, v.User)
	return nil
}

// whoseQuota returns the words before "quota" or "hard limit".
func whoseQuota(user string) string {
	if user == model.EveryUser {
		return "the default"
	}
	return user + "'s"
}

// noteUnknownUser prints a note if a limit probably binds nobody. It prints none if the names cannot be read.
func (a *app) noteUnknownUser(c *client.Client, user string) {
	if user == model.EveryUser {
		return
	}
	tokens, err := c.Tokens(a.ctx)
	if err != nil {
		return
	}
	var people []string
	for _, t := range tokens {
		if t.Role == model.RoleClient.String() || t.Role == model.RoleAdmin.String() {
			people = append(people, t.Name)
		}
	}
	if who, err := c.Whoami(a.ctx); err == nil && who.Name != "" { // the administrator of a controller's machine needs no token
		people = append(people, who.Name)
	}
	groups, _ := c.Groups(a.ctx) // without them, the note only lacks a hint
	for _, note := range admin.QuotaNotes(user, people, groups) {
		a.logf("note: %s", note)
	}
}

type quotaUnsetCmd struct {
	User    string `arg:"" help:"Submitter name, or '*' for the default that applies to users without their own limits."`
	Devices bool   `help:"Remove only the soft quota."`
	Max     bool   `help:"Remove only the hard limit."`
	resultFlag
}

func (v *quotaUnsetCmd) Run(a *app, c *client.Client) error {
	change := wire.QuotaChange{QuotaRequest: wire.QuotaRequest{User: v.User}, UnsetDevices: v.Devices || !v.Max, UnsetMax: v.Max || !v.Devices}
	if err := c.ChangeQuota(a.ctx, change); err != nil {
		return err
	}
	switch {
	case !change.UnsetMax:
		return a.done("removed %s soft quota", whoseQuota(v.User))
	case !change.UnsetDevices:
		return a.done("removed %s hard limit", whoseQuota(v.User))
	}
	return a.done("removed %s quota", whoseQuota(v.User))
}
