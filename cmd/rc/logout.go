package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/internal/auth/login"
	"rcd/internal/auth/signin"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// revokeTimeout limits each revocation, so that a logout also finishes offline. It allows for an election.
const revokeTimeout = 5 * time.Second

type logoutCmd struct {
	As  string `name:"name" placeholder:"NAME" help:"Context to log out of. Default: the current context."`
	Yes bool   `help:"Skip confirmation before deleting a token obtained with a join code."`
	resultFlag
}

func (v *logoutCmd) Run(a *app) error {
	if login.InSharedAccount(a.env) {
		return failure.Forbidden("other users share this account, so the login may not be yours; run rc logout outside of a job")
	}
	path := login.LoginsPath(a.env)
	logins, err := login.ReadFile(path)
	if err != nil {
		return err
	}
	if a.env("RC_TOKEN") != "" {
		a.logf("RC_TOKEN is set; unset it to stop using that token")
	}
	name := cmp.Or(v.As, a.conf.Context)
	saved, found := logins.Contexts[name]
	if !found {
		return failure.NotFound("the selected context has no login that rc login saved; choose one with --name", listContexts)
	}
	if err := v.confirm(a.ctx, path, saved.Token); err != nil {
		return err
	}
	delete(logins.Contexts, name)
	if logins.CurrentContext == name {
		logins.CurrentContext = "" // switching to another login could silently change the cluster or the role
	}
	var otherTokens []string
	for _, other := range logins.Contexts {
		otherTokens = append(otherTokens, other.Token)
	}
	records, err := signin.Remove(a.ctx, path, saved.Token, otherTokens)
	if err != nil {
		return fmt.Errorf("remove the refresh token: %w", err)
	}
	if err := login.Store(path, logins); err != nil {
		return err
	}
	if len(records) == 0 {
		a.logf("the token stays valid, because programs may use copies of it; an administrator can find it with rc token list, then run: rc token revoke ID")
	} else if err := a.revokeSignIn(saved, records); err != nil {
		a.logf("warning: could not confirm any revocation: %s; a copy of the token may stay valid for up to 12 hours, and a copy of the refresh token until you end the session at %s",
			human.Clean(err.Error()), human.Clean(records[0].URL))
	}
	unexpired := func(r signin.Record) bool { return time.Now().Before(r.Expires) }
	if len(records) > 1 && slices.ContainsFunc(records[1:], unexpired) {
		a.logf("tokens from your earlier sign-ins on this machine stay valid for up to 12 hours")
	}
	for _, other := range slices.Sorted(maps.Keys(logins.Contexts)) {
		if logins.Contexts[other].CAPin == saved.CAPin {
			a.logf("another login to this cluster remains; remove it with: rc logout --name %s", textfmt.ShellWord(other))
		}
	}
	return a.done("logged out of %s; your jobs and services keep running", name)
}

// confirm asks before the deletion of a token that the user cannot replace by signing in again.
func (v *logoutCmd) confirm(ctx context.Context, logins, token string) error {
	_, err := signin.Read(signin.Path(logins, token))
	if fromSignIn := err == nil; fromSignIn || v.Yes || !term.CanAsk() {
		return nil
	}
	yes, err := term.Confirm(ctx, "To log in again, you will need a new join code. Log out?")
	if err == nil && !yes {
		return errors.New("not confirmed, so you are still logged in")
	}
	return err
}

// revokeSignIn revokes a login's token and refresh tokens, and reports each result. It returns an
// error if the saved login is invalid.
func (a *app) revokeSignIn(saved login.Cluster, records []signin.Record) error {
	pin, err := pki.ParsePin(saved.CAPin)
	if err != nil {
		return err
	}
	addresses := login.SplitAddresses(saved.Addresses())
	if a.conf.Token == saved.Token && a.conf.Pin == pin {
		addresses = a.conf.Controllers // RC_CONTROLLER may name a forwarded port
	}
	c, err := client.New(client.Options{Controllers: addresses, Pin: pin, Token: saved.Token, RetryTimeout: revokeTimeout})
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.SignOut(a.ctx)
	offline := errors.As(err, new(*client.OutageError))
	switch {
	case err == nil, failure.HasCode(err, wire.CodeUnauthorized):
		a.logf("the cluster no longer accepts this login's token")
	case offline:
		a.logf("warning: a copy of the token may stay valid for up to 12 hours: the cluster did not respond")
	default:
		a.logf("warning: a copy of the token stays valid for up to 12 hours: %s", human.Clean(err.Error()))
	}
	records = slices.DeleteFunc(records, func(r signin.Record) bool { return r.Refresh == "" })
	if len(records) == 0 {
		return nil
	}
	issuer := human.Clean(records[0].URL)
	from := records[0].SavedIssuer()
	if !offline { // the settings may have changed since the last refresh
		if current, err := c.Provider(a.ctx, records[0].Issuer); err == nil {
			from = (*signin.Issuer)(current)
		}
	}
	if err := revokeRefreshTokens(a.ctx, from, records); err != nil {
		a.logf("the refresh token was deleted but not revoked: %s; a copy stays valid until you end the session at %s", human.Clean(err.Error()), issuer)
	} else {
		a.logf("revoked the refresh token; your browser may still be signed in at %s", issuer)
	}
	return nil
}

// revokeRefreshTokens tries every record, and returns the first error. from is nil if it is unknown.
func revokeRefreshTokens(ctx context.Context, from *signin.Issuer, records []signin.Record) (err error) {
	if from == nil {
		return errors.New("the cluster did not provide the issuer's settings")
	}
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	for _, r := range records {
		err = cmp.Or(err, r.Revoke(ctx, from))
	}
	return err
}
