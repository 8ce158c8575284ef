package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/auth/login"
	"rcd/internal/text/suggest"
	"rcd/internal/text/yamlconf"
)

var listContexts = suggest.RC("List the contexts", "context", "list")

type contextCmd struct {
	List contextListCmd `cmd:"" help:"List the contexts (saved cluster connections)."`
	Show contextShowCmd `cmd:"" help:"Show the effective configuration and its sources."`
	Use  contextUseCmd  `cmd:"" help:"Select the current context."`
}

type contextListCmd struct{ format }

// contextRow is a row of rc context list.
type contextRow struct {
	Name        string   `json:"name"`
	InUse       bool     `json:"in_use"`
	Controllers []string `json:"controllers"`
	Submitter   string   `json:"submitter"`
	Token       bool     `json:"token"` // whether a token is set
}

var contextListing = table.Listing[contextRow]{
	Name: func(c contextRow) string { return c.Name },
	Columns: []table.Column[contextRow]{
		{Heading: "CONTEXT", In: table.AllTables, Cell: func(c contextRow) string { return c.Name }},
		{Heading: "IN USE", In: table.AllTables, Cell: func(c contextRow) string { return human.YesNo(c.InUse) }},
		{Heading: "CONTROLLERS", In: table.AllTables, Cell: func(c contextRow) string { return strings.Join(c.Controllers, ",") }},
		{Heading: "SUBMITTER", In: table.AllTables, Cell: func(c contextRow) string { return c.Submitter }},
		{Heading: "TOKEN", In: table.AllTables, Cell: func(c contextRow) string { return human.YesNo(c.Token) }},
	},
}

func (v *contextListCmd) Run(a *app) error {
	file, err := login.Read(a.env)
	if err != nil {
		return err
	}
	var rows []contextRow
	for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
		c := file.Contexts[name]
		rows = append(rows, contextRow{name, name == a.conf.Context, login.SplitAddresses(c.Addresses()), c.Submitter, c.Token != ""})
	}
	return contextListing.Print(a.stdout, v.Output, rows, nil)
}

type contextShowCmd struct {
	Context string `arg:"" optional:"" name:"name" help:"Context to show. Default: the current context."`
	format
}

func (v *contextShowCmd) Run(a *app) error {
	conf := a.conf
	if v.Context != "" {
		conf = config.Load(v.Context, a.env, a.stderr)
	}
	if conf.Err != nil {
		return conf.Err
	}
	token := "none"
	if conf.Token != "" {
		token = "set"
	}
	type part struct {
		Value string `json:"value"`
		From  string `json:"from"`
	}
	shown := struct {
		Context     part     `json:"context"`
		Controllers []string `json:"controllers"`
		From        string   `json:"controllers_from"`
		Token       part     `json:"token"`
		Submitter   part     `json:"submitter"`
	}{part{conf.Context, conf.From.Context}, conf.Controllers, conf.From.Controllers, part{token, conf.From.Token}, part{conf.Submitter, conf.From.Submitter}}
	return v.show(a.stdout, shown, conf.Context, func() error {
		t := tabwriter.NewWriter(a.stdout, 0, 0, 2, ' ', 0)
		for _, row := range [][3]string{
			{"context", human.FirstOf(conf.Context, "none"), conf.From.Context},
			{"controllers", strings.Join(conf.Controllers, ","), conf.From.Controllers},
			{"token", token, conf.From.Token},
			{"submitter", conf.Submitter, conf.From.Submitter},
		} {
			fmt.Fprintf(t, "%s\t%s\t%s\n", row[0], human.Clean(row[1]), human.Clean(human.FirstOf(row[2], "-")))
		}
		return t.Flush()
	})
}

type contextUseCmd struct {
	Context string `arg:"" name:"name" help:"Context to switch to, from rc context list."`
	resultFlag
}

func (v *contextUseCmd) Run(a *app) error {
	path := login.ConfigPath(a.env)
	file, err := login.Read(a.env)
	if err != nil {
		return err
	}
	if _, known := file.Contexts[v.Context]; !known {
		return failure.NotFound(file.NoContext(path, v.Context, "").Error(), listContexts)
	}
	data, err := login.ReadText(path)
	if errors.Is(err, fs.ErrNotExist) { // there are only logins
		path = login.LoginsPath(a.env)
		data, err = login.ReadText(path)
	}
	if err != nil {
		return err
	}
	if data, err = yamlconf.SetKey(path, data, "current-context", v.Context); err != nil {
		return err
	}
	if err := config.ReplaceFile(path, data); err != nil {
		return err
	}
	for _, variable := range []string{"RC_CONTEXT", "RC_CONTROLLER", "RC_TOKEN"} {
		if a.env(variable) != "" {
			a.logf("%s is set and overrides the current context", variable)
		}
	}
	return a.done("%s", v.Context)
}

type whoamiCmd struct {
	Token bool `help:"Print only your token, e.g. to use as a service's API key."`
	format
}

// whoamiOutput is what rc whoami prints for programs.
type whoamiOutput struct {
	Role      string   `json:"role"`
	Submitter string   `json:"submitter"`
	Groups    []string `json:"groups,omitempty"`
}

func (v *whoamiCmd) Run(a *app, c *client.Client) error {
	who, err := c.Whoami(a.ctx)
	if err != nil {
		return err
	}
	if v.Token {
		return v.printToken(a)
	}
	submitter := human.FirstOf(who.Name, a.conf.Submitter)
	groups := a.groupsOf(c, who)
	shown := whoamiOutput{Role: who.Role, Submitter: submitter, Groups: groups}
	return v.show(a.stdout, shown, submitter, func() error {
		return table.PrintDetails(a.stdout, [][2]string{{"role", who.Role}, {"submitter", submitter}, {"groups", strings.Join(groups, ", ")}})
	})
}

func (v *whoamiCmd) printToken(a *app) error {
	token := a.conf.Token
	if token == "" {
		return failure.NotFound("rc uses no token on this machine",
			suggest.Template("Create one", "token", "create", "--role", "client", "--name", "NAME", "--secret"), listContexts)
	}
	return v.show(a.stdout, map[string]string{"token": token}, token, func() error {
		_, err := fmt.Fprintln(a.stdout, token)
		return err
	})
}
