package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/fsm/command"
	"rcd/internal/net/pki"
	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/wire"
)

func (s *server) issuerRoutes() []route {
	return []route{{
		pattern: "GET /v1/issuers", role: model.RoleViewer, show: s.listIssuers,
		summary: "List the OpenID Connect issuers for single sign-on, with their rc login links.", query: staleParams, response: []wire.Issuer{},
	}, {
		pattern: "PUT /v1/issuers/{id}", role: model.RoleAdmin, write: change(s.setIssuer),
		summary: "Create or replace an issuer. The issuer must be reachable from the leader.", request: wire.IssuerRequest{}, response: wire.Issuer{},
		codes: []command.Code{wire.CodeIssuerUnavailable, command.LimitExceeded, command.FeatureRefused},
	}, {
		pattern: "DELETE /v1/issuers/{id}", role: model.RoleAdmin, write: s.removeIssuer,
		summary: "Remove an issuer and revoke its tokens. Its users keep their names.", codes: []command.Code{wire.CodeNotFound, command.FeatureRefused},
	}, {
		pattern: "GET /v1/people", role: model.RoleAdmin, show: (*view).listPeople,
		summary: "List the names that are bound to accounts at issuers, with their jobs and services.", query: staleParams, response: []wire.Person{},
	}, {
		pattern: "PATCH /v1/people/{id}", role: model.RoleAdmin, write: change(s.setPerson),
		summary: "Bind a name to an account at an issuer, confirm the binding, or unblock the name.", request: wire.PersonRequest{},
		codes: []command.Code{wire.CodeNotFound, command.NameTaken, command.NameRevoked, command.FeatureRefused},
	}}
}

func providerOf(i *model.Issuer) wire.Provider {
	return wire.Provider{URL: i.URL, Client: i.Client, Scopes: i.Scopes, CA: i.CA, ClientSecret: i.ClientSecret}
}

func (s *server) wireIssuer(i *model.Issuer) wire.Issuer {
	pin, _ := pki.ParsePin(s.backend.CA().Pin) // the fingerprint of the cluster's own CA is always valid
	return wire.Issuer{
		Name: i.Name, Link: pki.SignInLink(pin, s.backend.Cluster().Addresses, i.Name).String(),
		IssuerRequest: wire.IssuerRequest{Provider: providerOf(i), NameClaim: i.NameClaim, Require: i.Require, FixedNames: i.FixedNames},
	}
}

func (s *server) listIssuers(v *view, _ *http.Request, _ auth.Identity) (any, error) {
	out := []wire.Issuer{}
	for _, i := range v.Issuers() {
		out = append(out, s.wireIssuer(i))
	}
	return out, nil
}

func (s *server) setIssuer(ctx context.Context, c *call, in wire.IssuerRequest) (any, error) {
	if _, err := s.viewAtLevel(ctx, command.LevelSignIn, "issuers"); err != nil {
		return nil, err
	}
	if in.ClientSecret != "" {
		if _, err := s.viewAtLevel(ctx, command.LevelClientSecret, "client secrets"); err != nil {
			return nil, err
		}
	}
	if s.Issuers == nil {
		return nil, badRequest("this controller cannot contact issuers; use join codes")
	}
	if strings.Contains(in.CA, "PRIVATE KEY") {
		return nil, badRequest("the CA includes a private key, which would become public; pass only its certificate")
	}
	issuer := model.Issuer{Name: c.target, URL: in.URL, Client: in.Client, NameClaim: in.NameClaim, Require: in.Require, Scopes: in.Scopes, CA: in.CA, FixedNames: in.FixedNames, ClientSecret: in.ClientSecret}
	stop := progress.Busy(ctx, issuerWithin)
	err := s.Issuers.Check(ctx, &issuer)
	stop()
	if err != nil {
		return nil, refuse(wire.CodeIssuerUnavailable, "%s; check the URL, and for a private CA use --ca", logtext.OneLine(err.Error(), reasonBytes))
	}
	_, err = s.propose(ctx, c, &command.IssuerSet{Issuer: issuer})
	return s.wireIssuer(&issuer), err
}

func (s *server) removeIssuer(ctx context.Context, c *call) (any, error) {
	_, err := s.viewAtLevel(ctx, command.LevelSignIn, "issuers")
	if err == nil {
		_, err = s.propose(ctx, c, &command.IssuerRemove{Name: c.target})
	}
	return nil, err
}

func (s *server) setPerson(ctx context.Context, c *call, in wire.PersonRequest) (any, error) {
	v, err := s.viewAtLevel(ctx, command.LevelSignIn, "issuers")
	if err != nil {
		return nil, err
	}
	b := &command.PersonSet{Name: c.target, Issuer: in.Issuer, Replace: in.Replace, Vouch: in.Confirm, Unblock: in.Unblock}
	b.SameUser = in.SameUser && v.FeatureLevel() >= command.LevelRevokedNames // no name is refused before
	switch issuer := v.Issuer(in.Issuer); {
	case (in.Issuer == "") != (in.Subject == ""):
		return nil, badRequest("a binding needs both an issuer and a subject")
	case issuer != nil:
		b.Subject = model.SubjectAt(issuer.URL, in.Subject)
	case in.Issuer != "":
		return nil, noIssuer(in.Issuer)
	}
	_, err = s.propose(ctx, c, b)
	return nil, err
}

func (v *view) listPeople(*http.Request, auth.Identity) (any, error) {
	active, jobs, services := map[string]bool{}, map[string][]string{}, map[string][]string{}
	for _, t := range v.Tokens() {
		signedIn := t.Issuer != "" && !t.Expired(v.UptimeMS())
		active[t.Name] = active[t.Name] || signedIn
	}
	for _, j := range slices.AppendSeq(v.Active(), v.Queued()) {
		jobs[j.Account()] = append(jobs[j.Account()], j.ID())
	}
	for _, s := range v.Services() {
		services[s.Identity] = append(services[s.Identity], s.Name)
	}
	out := []wire.Person{}
	for _, p := range v.People() {
		row := wire.Person{
			Name: p.Name, Issuer: p.Issuer, Access: wire.AccessLapsed, Confirmed: !v.IsSelfChosen(p.Name), SeenAt: optionalTime(p.SeenMS),
			Jobs: append([]string{}, jobs[p.Name]...), Services: append([]string{}, services[model.UserScope(p.Name)]...),
		}
		if p.Blocked {
			row.Access = wire.AccessBlocked
		} else if active[p.Name] {
			row.Access = wire.AccessActive
		}
		out = append(out, row)
	}
	return out, nil
}
