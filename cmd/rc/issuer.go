package main

import (
	"fmt"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/failure"
	"rcd/internal/pki"
	"rcd/internal/textfile"
	"rcd/internal/textfmt"
	"rcd/wire"
)

type issuerCmd struct {
	List    issuerListCmd    `cmd:"" default:"withargs" help:"List the issuers, or show one with its link."`
	Set     issuerSetCmd     `cmd:"" help:"Create or replace an issuer (admin)."`
	Rm      issuerRmCmd      `cmd:"" help:"Remove an issuer, and revoke its tokens (admin)."`
	People  issuerPeopleCmd  `cmd:"" help:"List who has signed in, with their jobs (admin)."`
	Bind    issuerBindCmd    `cmd:"" help:"Give a name to a person, or confirm it (admin)."`
	Unblock issuerUnblockCmd `cmd:"" help:"Let a person sign in again after rc token revoke (admin)."`
}

type issuerListCmd struct {
	Issuer string `arg:"" optional:"" help:"Show this issuer."`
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
		return failure.NotFound(fmt.Sprintf("no such issuer %q; see: rc issuer", v.Issuer))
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
	Issuer       string   `arg:"" help:"Name of the issuer in rc."`
	URL          string   `arg:"" name:"url" help:"Its URL, exactly as in its tokens."`
	Client       string   `required:"" placeholder:"ID" help:"ID of the public client that is registered there."`
	ClientSecret string   `placeholder:"SECRET" help:"Client secret, if the provider requires one, as Google does. Users can read it."`
	NameClaim    string   `required:"" placeholder:"CLAIM" help:"Claim with a person's name in rc, such as preferred_username."`
	Require      []string `required:"" sep:"none" placeholder:"CLAIM=VALUE" help:"Who may sign in, such as groups=gpu; repeatable."`
	Scope        []string `placeholder:"SCOPE" help:"Further scope that a claim needs, such as groups; repeatable."`
	CA           string   `name:"ca" placeholder:"FILE" help:"Certificate of its private CA, in PEM."`
	FixedNames   bool     `help:"Declare that people cannot edit the claim with their name."`
	format
}

func (v *issuerSetCmd) Run(a *app, c *client.Client) error {
	in := wire.IssuerRequest{
		Provider: wire.Provider{URL: v.URL, Client: v.Client, ClientSecret: v.ClientSecret, Scopes: v.Scope}, NameClaim: v.NameClaim, Require: v.Require, FixedNames: v.FixedNames,
	}
	if v.CA != "" {
		data, err := textfile.Read(v.CA)
		if err != nil {
			return &failure.Usage{Text: "--ca: " + err.Error()}
		}
		if len(data) == 0 {
			return &failure.Usage{Text: "--ca: " + v.CA + " is empty; it needs a certificate in PEM"}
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
	Issuer string `arg:"" help:"Name of the issuer."`
	resultFlag
}

func (v *issuerRmCmd) Run(a *app, c *client.Client) error {
	if err := c.RemoveIssuer(a.ctx, v.Issuer); err != nil {
		return err
	}
	return a.done("removed issuer %s; the jobs of its people continue, see: rc issuer people --lapsed", v.Issuer)
}

type issuerPeopleCmd struct {
	Lapsed bool `help:"Only people without a valid sign-in who still have jobs or services."`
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
	Person  string `arg:"" help:"Name in rc."`
	Issuer  string `and:"account" placeholder:"NAME" help:"Issuer of the person's account."`
	Subject string `and:"account" placeholder:"ID" help:"ID of that account, its claim sub."`
	Replace bool   `help:"End another binding of the name or of the account."`
	resultFlag
}

func (v *issuerBindCmd) Run(a *app, c *client.Client) error {
	name := textfmt.ShellWord(v.Person)
	err := c.SetPerson(a.ctx, v.Person, wire.PersonRequest{Issuer: v.Issuer, Subject: v.Subject, Replace: v.Replace, Confirm: true})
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
	Person string `arg:"" help:"Name in rc."`
	resultFlag
}

func (v *issuerUnblockCmd) Run(a *app, c *client.Client) error {
	if err := c.SetPerson(a.ctx, v.Person, wire.PersonRequest{Unblock: true}); err != nil {
		return err
	}
	return a.done("%s can sign in again with: rc login", v.Person)
}
