package main

import (
	"context"
	"fmt"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/net/pki"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

type issuerCmd struct {
	List    issuerListCmd    `cmd:"" default:"withargs" help:"List identity providers, or show one with its sign-in link."`
	Set     issuerSetCmd     `cmd:"" help:"Add or replace an identity provider (admin)."`
	Rm      issuerRmCmd      `cmd:"" help:"Remove an identity provider and revoke its tokens (admin)."`
	People  issuerPeopleCmd  `cmd:"" help:"List users who have signed in, with their jobs (admin)."`
	Bind    issuerBindCmd    `cmd:"" help:"Assign or confirm the owner of an rc username (admin)."`
	Unblock issuerUnblockCmd `cmd:"" help:"Let a user sign in again after rc token revoke (admin)."`
}

type issuerListCmd struct {
	Issuer string `arg:"" optional:"" help:"Identity provider to show."`
	format
	staleFlag
}

func (v *issuerListCmd) Run(a *app, c *client.Client) error {
	issuers, err := c.Issuers(a.ctx)
	if err != nil {
		return err
	}
	if v.Issuer == "" {
		return admin.IssuerListing().Print(a.stdout, v.Output, issuers, nil)
	}
	at := slices.IndexFunc(issuers, func(i wire.Issuer) bool { return i.Name == v.Issuer })
	if at < 0 {
		return failure.NotFound(fmt.Sprintf("no such issuer %q", v.Issuer), steps.ListIssuers)
	}
	return a.showIssuer(v.format, &issuers[at])
}

func (a *app) showIssuer(f format, i *wire.Issuer) error {
	if link, err := pki.ParseInvitation(i.Link); err == nil && link.LoopbackOnly() {
		a.logf("warning: the link works only on the controller's machine; start rcd serve with --advertise HOST:PORT")
	}
	return f.show(a.stdout, i, i.Name, func() error { return admin.PrintIssuer(a.stdout, i) })
}

type issuerSetCmd struct {
	Issuer       string   `arg:"" help:"Name of the identity provider in rc."`
	URL          string   `arg:"" name:"url" help:"Issuer URL, exactly as it appears in the provider's tokens."`
	Client       string   `required:"" placeholder:"ID" help:"Public client ID registered with the identity provider."`
	ClientSecret string   `placeholder:"SECRET" help:"Client secret, for providers such as Google that require one. Users can read this secret."`
	NameClaim    string   `required:"" placeholder:"CLAIM" help:"Token claim to use as the rc username, e.g. preferred_username."`
	Require      []string `required:"" sep:"none" placeholder:"CLAIM=VALUE" help:"Allow sign-in only with this claim value, e.g. groups=gpu. Repeatable."`
	Scope        []string `placeholder:"SCOPE" help:"Additional OAuth scope to request, e.g. groups. Repeatable."`
	CA           string   `name:"ca" placeholder:"FILE" help:"PEM certificate of the identity provider's private CA."`
	FixedNames   bool     `help:"Declare that users cannot edit their username claim at the identity provider."`
	format
}

func (v *issuerSetCmd) Run(a *app, c *client.Client) error {
	in := wire.IssuerRequest{
		Provider: wire.Provider{URL: v.URL, Client: v.Client, ClientSecret: v.ClientSecret, Scopes: v.Scope}, NameClaim: v.NameClaim, Require: v.Require, FixedNames: v.FixedNames,
	}
	if v.CA != "" {
		data, err := pki.ReadPEM(v.CA)
		if err != nil {
			return &failure.Usage{Text: "--ca: " + err.Error()}
		}
		if len(data) == 0 {
			return &failure.Usage{Text: "--ca: " + v.CA + " is empty; it must contain a PEM certificate"}
		}
		in.CA = string(data)
	}
	issuer, err := c.SetIssuer(a.ctx, v.Issuer, in)
	if err != nil {
		return err
	}
	if v.ClientSecret != "" {
		a.logf("warning: anyone who can reach a controller can read the client secret; use only the secret of a desktop client that is dedicated to rc")
	}
	return a.showIssuer(v.format, issuer)
}

type issuerRmCmd struct {
	Issuer string `arg:"" help:"Name of the identity provider in rc."`
	resultFlag
}

func (v *issuerRmCmd) Run(a *app, c *client.Client) error {
	if err := c.RemoveIssuer(a.ctx, v.Issuer); err != nil {
		return err
	}
	err := a.doneWith(suggest.Textf("removed issuer %s; its users' jobs keep running", v.Issuer).
		With(suggest.RC("List the users who have jobs", "issuer", "people", "--lapsed")))
	v.warnOfVolumes(a, c)
	return err
}

// warnOfVolumes lists the volumes of the users who signed in with the removed issuer.
func (v *issuerRmCmd) warnOfVolumes(a *app, c *client.Client) {
	ctx, cancel := context.WithTimeout(a.ctx, revokedInventoryTimeout)
	defer cancel()
	people, err := c.People(ctx)
	if err != nil { // the caller may have signed in with that issuer
		a.warn(suggest.Text("the volumes of its users are unknown. Before you delete a Unix account, check its ~/rc-volumes"))
	}
	var users []string
	for _, p := range people {
		if p.Issuer == v.Issuer {
			users = append(users, p.Name)
		}
	}
	if len(users) > 0 {
		a.warnOfUserVolumes(c, users...)
		a.warnOfUserResults(c, users...)
	}
}

type issuerPeopleCmd struct {
	Lapsed bool `help:"List only users who still own jobs or services but lack a valid sign-in."`
	format
	staleFlag
}

func (v *issuerPeopleCmd) Run(a *app, c *client.Client) error {
	people, err := c.People(a.ctx)
	if err != nil {
		return err
	}
	if v.Lapsed {
		people = slices.DeleteFunc(people, func(p wire.Person) bool { return p.Access == wire.AccessActive || len(p.Jobs)+len(p.Services) == 0 })
	}
	return admin.PeopleListing().Print(a.stdout, v.Output, people, nil)
}

type issuerBindCmd struct {
	Person  string `arg:"" help:"Username in rc."`
	Issuer  string `and:"account" placeholder:"NAME" help:"Identity provider that manages the user's account."`
	Subject string `and:"account" placeholder:"ID" help:"User's account ID at the identity provider (the sub claim)."`
	Replace bool   `help:"Proceed even if the username or provider account is already linked to another, replacing that link."`
	sameUserFlag
	resultFlag
}

func (v *issuerBindCmd) Run(a *app, c *client.Client) error {
	name := textfmt.ShellWord(v.Person)
	err := c.SetPerson(a.ctx, v.Person, wire.PersonRequest{Issuer: v.Issuer, Subject: v.Subject, Replace: v.Replace, Confirm: true, SameUser: v.SameUser})
	if failure.HasCode(err, "name_taken") {
		a.logf("warning: if someone else signed in as %s, --replace would let their queued jobs and services use that Unix account. "+
			"In that case, first run: rc token revoke %[1]s && rc kill --user %[1]s", name)
	}
	if err != nil {
		return err
	}
	if v.Subject == "" {
		a.logf("warning: this trusts whoever signed in as %s, who may be a stranger. "+
			"To verify, look up the right person's ID at the identity provider, then run: rc issuer bind %[1]s --issuer ISSUER --subject ID", name)
	}
	return a.done("bound the name %s, with its jobs, files and Unix account", v.Person)
}

type issuerUnblockCmd struct {
	Person string `arg:"" help:"Username in rc."`
	resultFlag
}

func (v *issuerUnblockCmd) Run(a *app, c *client.Client) error {
	if err := c.SetPerson(a.ctx, v.Person, wire.PersonRequest{Unblock: true}); err != nil {
		return err
	}
	return a.done("%s can sign in again with: rc login", v.Person)
}
