package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

type tokenCmd struct {
	Create tokenCreateCmd `cmd:"" help:"Create a join code, or a token for a program (admin)."`
	List   tokenListCmd   `cmd:"" help:"List the tokens and join codes (admin)."`
	Revoke tokenRevokeCmd `cmd:"" help:"Revoke tokens and end their sessions (admin)."`
}

type tokenCreateCmd struct {
	Role   string        `required:"" enum:"client,agent,viewer,caller,admin,controller" placeholder:"ROLE" help:"Token role: client, agent, viewer, caller, admin or controller."`
	Name   string        `required:"" placeholder:"NAME" help:"Username that will own the token's jobs, or the host name for an agent token."`
	TTL    time.Duration `name:"ttl" placeholder:"D" help:"Lifetime of the token, such as 30d; default: unlimited."`
	Valid  time.Duration `placeholder:"D" help:"How long the join code stays valid, up to 7d; default: 1h."`
	Secret bool          `help:"Print a token instead of a join code, for programs that read RC_TOKEN."`
	sameUserFlag
	format
}

type sameUserFlag struct {
	SameUser bool `help:"Confirm that this is the user who had the name before, even if the name was revoked."`
}

// createdToken is the output of rc token create. One of JoinCode and Token is set.
type createdToken struct {
	wire.Token
	JoinCode string `json:"join_code,omitempty"`
	Secret   string `json:"token,omitempty"`
}

func (v *tokenCreateCmd) Run(a *app, c *client.Client) error {
	if err := v.confirmSameUser(a, c); err != nil {
		return err
	}
	secret, created, err := c.CreateToken(a.ctx, client.TokenOptions{Name: v.Name, Role: v.Role, TTL: v.TTL, Join: !v.Secret, Valid: v.Valid, SameUser: v.SameUser})
	if err != nil {
		return err
	}
	if created.BesideSignIn {
		a.logf("warning: a person signs in as %s; this token shares that name, and stays valid after they leave", v.Name)
	}
	out := createdToken{Token: created.Token, Secret: secret}
	if !v.Secret {
		pin, err := pki.ParsePin(created.Pin)
		if err != nil {
			return err
		}
		invitation := pki.Invitation{Pin: pin, Addresses: created.Addresses, Code: secret}
		if invitation.LoopbackOnly() {
			a.logf("warning: %s", invitation.Advice())
		}
		out.JoinCode, out.Secret = invitation.String(), ""
	}
	return v.show(a.stdout, out, out.ID, func() error {
		_, err := fmt.Fprintln(a.stdout, human.FirstOf(out.JoinCode, out.Secret))
		if err == nil && !v.Secret && term.OnTerminal(a.stdout) {
			a.logf("%s", v.hint())
		}
		return err
	})
}

// confirmSameUser asks a person before a name that is in use gets another token. The controllers
// cannot refuse that, because scripts add machines and rotate tokens this way.
func (v *tokenCreateCmd) confirmSameUser(a *app, c *client.Client) error {
	if v.SameUser || !admin.IsUserRole(v.Role) || !term.CanAsk() {
		return nil
	}
	tokens, err := c.Tokens(a.ctx)
	if err != nil {
		return err
	}
	people, err := c.People(a.ctx)
	if err != nil {
		return err
	}
	use := admin.UseOfName(v.Name, tokens, people, time.Now())
	if use == "" {
		return nil
	}
	a.logf("warning: %s, and whoever gets this name shares their jobs, files, groups and services", use)
	yes, err := term.Confirm(a.ctx, "Is this the same user?")
	if err == nil && !yes {
		err = errors.New("not confirmed, so nothing was created; choose another name")
	}
	return err
}

// hint returns what to type with the join code.
func (v *tokenCreateCmd) hint() string {
	within := "within an hour"
	if v.Valid > 0 {
		within = "within " + model.Seconds(int64(v.Valid/time.Second))
	}
	switch v.Role {
	case "agent":
		return within + ", run on the host " + v.Name + ": sudo rcd init CODE"
	case "controller":
		return within + ", run on up to two machines: sudo rcd init CODE"
	}
	return within + ", " + v.Name + " logs in with: rc login CODE"
}

type tokenListCmd struct {
	format
	staleFlag
}

func (v *tokenListCmd) Run(a *app, c *client.Client) error {
	list, err := c.Tokens(a.ctx)
	if err != nil {
		return err
	}
	return admin.TokenListing.Print(a.stdout, v.Output, list, nil)
}

type tokenRevokeCmd struct {
	Token string `arg:"" help:"Token ID, join code ID, or a name to revoke all tokens with that name."`
	resultFlag
}

func (v *tokenRevokeCmd) Run(a *app, c *client.Client) error {
	tokens, err := c.Tokens(a.ctx)                      // afterwards, an ID has no name
	if failure.CodeOf(err) == failure.ExitUnreachable { // the revocation reports other errors
		return err
	}
	if err := c.RevokeToken(a.ctx, v.Token); err != nil {
		return err
	}
	user, blocked := v.userWithoutAccess(a, c, tokens)
	if blocked {
		a.logf("%s is signed out everywhere, and blocked. To lift that, first end their sessions at the issuer, or a stolen machine can sign in again. Then run: rc issuer unblock %s", user, textfmt.ShellWord(user))
	}
	if user != "" {
		a.warnOfRemainingWork(a.cluster(c), user)
	} else if i := slices.IndexFunc(tokens, v.revokesOwner); i >= 0 {
		a.warnOfRemainingWork(a.cluster(c), tokens[i].Name)
	}
	if name := cmp.Or(user, admin.NameWithoutTokens(tokens, v.Token)); name != "" {
		a.warnOfMemberships(c, name)
	}
	if name := admin.NameWithOnlyCodes(tokens, v.Token); name != "" {
		a.logf("warning: %s still has a join code, which stays valid. To revoke it too, run: rc token revoke %s", name, textfmt.ShellWord(name))
	}
	err = a.done("revoked %s", v.Token)
	// Volumes come last, because listing them waits for the hosts.
	if user != "" {
		a.warnOfUserVolumes(c, user)
		a.warnOfUserResults(c, user)
	}
	if host := admin.HostWithoutTokens(tokens, v.Token); host != "" {
		a.warnOfHostVolumes(c, host, revokedInventoryTimeout)
	}
	return err
}

// userWithoutAccess returns the owner of jobs who has lost access through the revocation, or "", and
// whether their single sign-on is blocked. tokens are those from before the revocation.
func (v *tokenRevokeCmd) userWithoutAccess(a *app, c *client.Client, tokens []wire.Token) (user string, blocked bool) {
	if user := admin.BlockedBy(tokens, v.Token); user != "" {
		return user, true
	}
	if slices.ContainsFunc(tokens, v.revokesOwner) {
		return admin.NameWithoutTokens(tokens, v.Token), false
	}
	if tokens == nil || slices.ContainsFunc(tokens, v.revokes) {
		return "", false
	}
	// The target is a user whose tokens have all expired.
	ctx, cancel := context.WithTimeout(a.ctx, job.CleanupTimeout)
	defer cancel()
	people, _ := c.People(ctx) // the revocation has succeeded, and only a hint depends on this
	return v.Token, slices.ContainsFunc(people, func(p wire.Person) bool { return p.Name == v.Token })
}

// warnOfMemberships names the groups of a person who has no token any more.
func (a *app) warnOfMemberships(c *client.Client, name string) {
	ctx, cancel := context.WithTimeout(a.ctx, job.CleanupTimeout)
	defer cancel()
	groups, err := c.Groups(ctx)
	if err != nil { // the caller may have revoked its own token
		a.logf("warning: could not check whether %s is still a member of a group; see: rc group", name)
	}
	for _, warning := range admin.MembershipWarnings(name, groups) {
		a.logf("warning: %s", warning)
	}
}

func (v *tokenRevokeCmd) revokes(t wire.Token) bool { return t.ID == v.Token || t.Name == v.Token }

// revokesOwner reports whether the command revokes t, and t can have submitted jobs.
func (v *tokenRevokeCmd) revokesOwner(t wire.Token) bool {
	if !v.revokes(t) {
		return false
	}
	return t.Uses == 0 && (t.Role == model.RoleClient.String() || t.Role == model.RoleAdmin.String())
}

// warnOfRemainingWork names the jobs and services of a user whose token was revoked.
func (a *app) warnOfRemainingWork(cluster job.Cluster, user string) {
	ctx, cancel := context.WithTimeout(a.ctx, job.CleanupTimeout)
	defer cancel()
	jobs, _, jobsErr := cluster.JobsOf(ctx, user, "")
	services, servicesErr := cluster.StartedServicesOf(ctx, user, "")
	kill := "rc kill --user " + textfmt.ShellWord(user)
	if jobsErr != nil || servicesErr != nil { // the caller may have revoked its own token
		a.logf("warning: could not check whether %s has jobs or services, which would continue. Their job tokens stay valid until you run: %s", user, kill)
		return
	}
	var work []string
	if len(jobs) > 0 {
		work = append(work, "running or queued jobs ("+admin.FirstNames(jobs)+")")
	}
	if len(services) > 0 {
		work = append(work, "services ("+admin.FirstNames(services)+")")
	}
	if len(work) > 0 {
		a.logf("warning: %s still has %s, which continue. Their job tokens stay valid until you run: %s", user, strings.Join(work, " and "), kill)
	}
}
