package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/auth/login"
	"rcd/internal/net/dial"
	"rcd/internal/net/pki"
)

// moveTimeout limits the check of a new address, which may be mistyped. It allows for an election.
const moveTimeout = 10 * time.Second

var errNoLoginToChange = &failure.Usage{Text: "there is no login to update; select one with --name, or log in with a join code", Verb: "login"}

type loginCmd struct {
	Code string   `arg:"" optional:"" name:"code" help:"Join code, sign-in link, or a controller's new HOST:PORT. Omit to sign in again."`
	Flow string   `default:"auto" enum:"auto,browser,device" placeholder:"FLOW" help:"Sign-in method: browser, or device to confirm a code on any machine."`
	As   string   `name:"name" placeholder:"NAME" help:"Context name to save the login under. If omitted, a new context is named \"default\"."`
	Via  []string `placeholder:"HOST:PORT" help:"Controller addresses to try first, such as forwarded ports (comma-separated). Working addresses are saved."`
	resultFlag
}

func (v *loginCmd) Run(a *app) error {
	if login.InSharedAccount(a.env) {
		return failure.Forbidden("jobs of other users run in this account, and could read your login; " + login.Advice(a.env))
	}
	path := login.LoginsPath(a.env)
	if path == "" {
		return errors.New("cannot save the token: set HOME or RC_CONFIG")
	}
	if err := v.normalizeVia(); err != nil {
		return err
	}
	if v.Code == "" && len(v.Via) > 0 {
		return v.replaceVia(a, path)
	}
	if isAddress(v.Code) {
		return v.move(a, path)
	}
	invitation, err := v.invitation(a, path)
	if err != nil {
		return &failure.Usage{Text: err.Error(), Verb: "login"}
	}
	v.As = cmp.Or(v.As, "default")
	logins, err := login.ReadFile(path)
	if err != nil {
		return err
	}
	if old, ok := logins.Contexts[v.As]; ok && old.CAPin != invitation.Pin.String() {
		return &failure.Usage{Text: fmt.Sprintf("the context %q already exists with a different CA; choose another name with --name, or remove it from %s", v.As, path), Verb: "login"}
	}
	// A file that cannot be written must not cost the join code.
	if err := login.Store(path, logins); err != nil {
		return err
	}
	route := v.findRoute(a, invitation, logins.Contexts[v.As].Via)
	if _, isLink := invitation.Issuer(); isLink {
		return v.signIn(a, path, invitation, route, logins.Contexts[v.As].Token)
	}
	secret, hash := client.NewSecret()
	c, err := client.New(client.Options{Controllers: route.controllers, RetryTimeout: route.retryTimeout, Pin: invitation.Pin, Token: invitation.Code,
		Notify: func(n client.Notice) { a.logf("%s; %s", n, loginAdvice(invitation)) }})
	if err != nil {
		return err
	}
	defer c.Close()
	joined, err := c.Join(a.ctx, hash, "client", "viewer", "caller", "admin")
	if err != nil {
		return joinFailure(invitation, err)
	}
	return v.store(a, path, logins, login.Cluster{Controllers: joined.Addresses, Via: route.via, Token: secret, CAPin: invitation.Pin.String(), Owner: joined.Name}, joined.Role)
}

// store adds a login, which becomes the current context.
func (v *loginCmd) store(a *app, path string, logins login.File, cluster login.Cluster, role string) error {
	if logins.Contexts == nil {
		logins.Contexts = map[string]login.Cluster{}
	}
	logins.Contexts[v.As] = cluster
	logins.CurrentContext = v.As
	if err := login.Store(path, logins); err != nil {
		return err
	}
	if conf := config.Load("", a.env, a.stderr); conf.Context != v.As {
		a.logf("%s overrides this login; use rc --context %s", cmp.Or(conf.From.Context, conf.From.Controllers), v.As)
	}
	return a.done("logged in as %s (%s)", cluster.Owner, role)
}

// isAddress reports whether a text is HOST:PORT.
func isAddress(text string) bool {
	host, port, _ := net.SplitHostPort(text) // both are "" after an error
	_, err := strconv.ParseUint(port, 10, 16)
	return host != "" && err == nil
}

// move stores a new address in a login, after a controller of its cluster has accepted the token there.
func (v *loginCmd) move(a *app, path string) error {
	logins, err := login.ReadFile(path)
	if err != nil {
		return err
	}
	name := cmp.Or(v.As, a.conf.Context)
	stored, ok := logins.Contexts[name]
	pin, err := pki.ParsePin(stored.CAPin)
	if !ok || err != nil {
		return errNoLoginToChange
	}
	stored.Controller, stored.Controllers = "", []string{v.Code}
	stored.Via = nil
	if dial.IsLoopback(v.Code) { // a forwarded port, which the cluster does not advertise
		stored.Via = []string{v.Code}
	}
	c, err := client.New(client.Options{
		Controllers: stored.Controllers, Pin: pin, Token: stored.Token, RetryTimeout: moveTimeout, LoginsFile: path,
		Dial:               new(net.Dialer).DialContext, // no other address may respond instead
		PinChanged:         func(now pki.Pin) { stored.CAPin = now.String() },
		ControllersChanged: func(all []string) { stored.Controllers = all },
	})
	if err != nil {
		return &failure.Usage{Text: err.Error(), Verb: "login"}
	}
	defer c.Close()
	_, err = c.Whoami(a.ctx)
	if outage, ok := errors.AsType[*client.OutageError](err); ok {
		return &failure.State{Exit: failure.CodeOf(err), Code: outage.Code(),
			Text: outage.Message() + "; the login is unchanged; compare the address with rc status on the controller's machine"}
	}
	if err != nil {
		return err
	}
	logins.Contexts[name] = stored
	if err := login.Store(path, logins); err != nil {
		return err
	}
	return a.done("the login %s now uses %s", name, strings.Join(stored.Controllers, ", "))
}

// joinFailure replaces the advice of an outage, which assumes an existing login.
func joinFailure(invitation pki.Invitation, err error) error {
	outage, ok := errors.AsType[*client.OutageError](err)
	if !ok || outage.Code() != "unreachable" {
		return err
	}
	return &failure.State{Exit: failure.CodeOf(err), Code: outage.Code(), Text: outage.Message() + "; " + loginAdvice(invitation)}
}
