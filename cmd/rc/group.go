package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

type groupCmd struct {
	List groupListCmd `cmd:"" default:"withargs" help:"List the groups, or show one."`
	Set  groupSetCmd  `cmd:"" help:"Create or update a group (admin)."`
	Rm   groupRmCmd   `cmd:"" help:"Remove a group and open its hosts to all users (admin)."`
}

type groupListCmd struct {
	Group string `arg:"" optional:"" help:"Group to show, including jobs that violate its host access rules."`
	format
	staleFlag
}

func (v *groupListCmd) Run(a *app, c *client.Client) error {
	groups, err := c.Groups(a.ctx)
	if err != nil {
		return err
	}
	if v.Group == "" {
		return admin.GroupListing.Print(a.stdout, v.Output, groups, nil)
	}
	at := slices.IndexFunc(groups, func(g wire.Group) bool { return g.Name == v.Group })
	if at < 0 {
		return failure.NotFound(fmt.Sprintf("no such group %q", v.Group), steps.ListGroups)
	}
	return a.showGroup(v.format, &groups[at])
}

func (a *app) showGroup(f format, g *wire.Group) error {
	return f.show(a.stdout, g, g.Name, func() error { return admin.PrintGroup(a.stdout, g, a.now()) })
}

type groupSetCmd struct {
	Group   string   `arg:"" help:"Name of the group."`
	Members *string  `placeholder:"NAMES" help:"Replace the member list with these token names (comma-separated)."`
	Add     []string `placeholder:"NAMES" help:"Add these members to the group."`
	Remove  []string `placeholder:"NAMES" help:"Remove these members from the group."`
	Claim   *string  `placeholder:"CLAIM=VALUE" help:"Also grant membership to users who sign in with this OpenID Connect claim, e.g. groups=vision."`
	Issuer  string   `placeholder:"NAME" help:"Identity provider that --claim applies to, if several are configured."`
	Hosts   *string  `placeholder:"HOSTS" help:"Replace the group's host list (comma-separated). The hosts can join the cluster later."`
	Guests  *string  `placeholder:"RULE" help:"Jobs that non-members can run on the group's hosts: preemptible (the initial setting) or none."`
	format
}

func (v *groupSetCmd) Run(a *app) error {
	if v.Members == nil && v.Hosts == nil && v.Guests == nil && v.Claim == nil && len(v.Add)+len(v.Remove) == 0 {
		return &failure.Usage{Text: "nothing to set; use --members, --add, --remove, --claim, --hosts or --guests"}
	}
	in := wire.GroupRequest{Members: namesIn(v.Members), Hosts: namesIn(v.Hosts), Claim: v.Claim, Issuer: v.Issuer}
	if len(v.Add)+len(v.Remove) > 0 {
		in.Add, in.Remove = namesIn(new(strings.Join(v.Add, ","))), namesIn(new(strings.Join(v.Remove, ",")))
	}
	if v.Guests != nil {
		if in.Guests = wire.Guests(strings.ToLower(*v.Guests)); in.Guests != wire.GuestsPreemptible && in.Guests != wire.GuestsNone {
			return &failure.Usage{Text: fmt.Sprintf("--guests is %q; use preemptible or none", *v.Guests)}
		}
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	before, err := c.Groups(a.ctx)
	if failure.CodeOf(err) == failure.ExitUnreachable { // the change reports other errors
		return err
	}
	g, err := c.SetGroup(a.ctx, v.Group, in)
	if err != nil {
		return err
	}
	if err := a.showGroup(v.format, g); err != nil {
		return err
	}
	if note := admin.SimilarGroupNote(g.Name, before); note != "" {
		a.logf("note: %s", note)
	}
	return nil
}

// namesIn splits the value of a flag at commas. It returns nil if the flag was omitted.
func namesIn(flag *string) *[]string {
	if flag == nil {
		return nil
	}
	names := []string{}
	for name := range strings.SplitSeq(*flag, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return &names
}

type groupRmCmd struct {
	Group string `arg:"" help:"Name of the group."`
	resultFlag
}

func (v *groupRmCmd) Run(a *app, c *client.Client) error {
	removed, err := c.RemoveGroup(a.ctx, v.Group)
	if err != nil {
		return err
	}
	if len(removed.Hosts) == 0 {
		return a.done("removed group %s", v.Group)
	}
	return a.done("removed group %s; its hosts are now unowned, so all users can use them: %s", v.Group, strings.Join(removed.Hosts, ", "))
}

// groupsWithin limits the wait for the groups in rc whoami, which also works without a leader.
const groupsWithin = 2 * time.Second

// groupsOf returns the names of the groups of a person, or nil if they cannot be read.
func (a *app) groupsOf(c *client.Client, who *wire.Whoami) (names []string) {
	isPerson := who.Role == model.RoleClient.String() || who.Role == model.RoleAdmin.String()
	if who.Name == "" || !isPerson {
		return nil
	}
	ctx, cancel := context.WithTimeout(a.ctx, groupsWithin)
	defer cancel()
	groups, _ := c.Groups(ctx)
	for _, g := range groups {
		if slices.Contains(g.AllMembers(), who.Name) {
			names = append(names, g.Name)
		}
	}
	return names
}
