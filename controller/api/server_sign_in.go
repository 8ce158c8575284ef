package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/fsm/command"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Issuers is a client for the OpenID Connect providers (issuers) through which users sign in.
type Issuers interface {
	// Check contacts the provider, and returns an error unless it identifies itself as issuer.
	Check(ctx context.Context, issuer *model.Issuer) error
	// Verify validates an ID token and returns its claims, including those listed in names. Any
	// error other than ErrIssuerUnavailable or ErrAccessTokenNeeded explains why the token was
	// rejected.
	Verify(ctx context.Context, issuer *model.Issuer, in wire.SignInRequest, names []string) (Claims, error)
}

// Claims are the facts that an OpenID Connect provider has stated about a person.
type Claims struct {
	Subject, Name string
	IssuedAt      time.Time
	Values        []string // as CLAIM=VALUE
}

// ErrIssuerUnavailable means that an OpenID Connect provider did not respond, or that its response
// was invalid.
var ErrIssuerUnavailable = errors.New("the controller cannot use the issuer")

// ErrAccessTokenNeeded means that a valid OpenID Connect ID token lacks a claim that rc needs. The
// provider's UserInfo endpoint could supply it, but the request contains no access token for that.
var ErrAccessTokenNeeded = errors.New("the ID token lacks a claim")

// issuerWithin is how much longer than usual an API request may take while it waits for an OpenID
// Connect provider.
const issuerWithin = 20 * time.Second

func (s *server) signInRoutes() []route {
	return []route{{
		pattern: "GET /v1/sign-in/{id}", plain: s.handleAnonymous(s.showProvider), edge: true,
		summary: "Show where an issuer's users obtain an ID token.", response: wire.Provider{},
		codes: []command.Code{wire.CodeNotFound, wire.CodeNoLeader},
	}, {
		pattern: "POST /v1/sign-in/{id}", write: change(s.signIn), anonymous: true, unlogged: true,
		summary: "Exchange an ID token of an issuer for a token with the role client, or extend that token. The request is idempotent.",
		request: wire.SignInRequest{}, response: wire.SignedIn{},
		codes: []command.Code{wire.CodeNotFound, wire.CodeForbidden, wire.CodeIssuerUnavailable, wire.CodeAccessTokenNeeded, command.NameTaken, command.SignInBlocked, command.LimitExceeded},
	}, {
		pattern: "DELETE /v1/sign-in", role: model.RoleClient, write: s.signOut,
		summary: "Revoke the caller's token, which must be from a sign-in. The caller's other tokens stay valid.",
		codes:   []command.Code{wire.CodeNotFound, command.FeatureRefused},
	}}
}

func (s *server) signOut(ctx context.Context, c *call) (any, error) {
	v, err := s.viewAtLevel(ctx, command.LevelSignOut, "sign-outs")
	if err != nil {
		return nil, err
	}
	b := &command.TokenRevoke{SignOut: true}
	if token := v.Token(auth.Hash(c.who)); token != nil {
		b.Target = token.ID()
	}
	_, err = s.propose(ctx, c, b)
	return nil, err
}

// handleAnonymous serves a route that needs no token. The connection remains subject to the limits
// for unauthenticated callers.
func (s *server) handleAnonymous(h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// Forwarding a request to the leader requires an identity, so use one that owns nothing.
		if err := h(w, r, auth.Identity{Role: model.RoleCaller, Scope: "sign-in", Address: addressOf(r.RemoteAddr)}); err != nil {
			s.fail(w, r, err)
		}
	}
}

func noIssuer(name string) error {
	return refuse(wire.CodeNotFound, "the cluster has no issuer %q", logtext.OneLine(name, logtext.MaxShownText)).
		with(suggest.RC("An administrator can list the issuers and their links", "issuer"))
}

func (s *server) showProvider(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	v, err := s.viewWithin(r.Context(), statusWithin, ReadOptions{})
	if err != nil {
		return refuse(wire.CodeNoLeader, "this controller has no leader; try again").with(steps.ShowPeers)
	}
	issuer := v.Issuer(r.PathValue("id"))
	if issuer == nil {
		return noIssuer(r.PathValue("id"))
	}
	return s.send(w, reply{status: http.StatusOK, body: providerOf(issuer)})
}

func (s *server) signIn(ctx context.Context, c *call, in wire.SignInRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	b, name, err := s.admitSignIn(ctx, v, c.target, in)
	if errors.Is(err, ErrAccessTokenNeeded) { // part of a normal sign-in, so neither logged nor throttled
		return nil, refuse(wire.CodeAccessTokenNeeded, "%s; repeat the request with access_token", err)
	}
	if err != nil {
		auth.RefusedFor(ctx, s.Access, c.who.Address, err.Error())
		return nil, err
	}
	// Leave the caller empty for a routine token refresh, so that rc audit omits the command.
	by := call{}
	if !in.Refresh || v.PersonWith(b.Subject) == nil {
		by.who = auth.Identity{Role: model.RoleClient, Name: name, Address: c.who.Address}
	}
	_, err = s.proposeBoth(ctx, &by, command.Request{}, command.Request{}, b)
	c.index = by.index
	return wire.SignedIn{Name: name, TTLSeconds: b.TTLMS / 1000, Addresses: s.backend.Cluster().Addresses}, err
}

// admitSignIn validates a sign-in request, and returns the command to propose and the person's
// name. Rejected requests never reach the Raft log.
func (s *server) admitSignIn(ctx context.Context, v *view, issuerName string, in wire.SignInRequest) (*command.SignIn, string, error) {
	issuer := v.Issuer(issuerName)
	if issuer == nil || s.Issuers == nil {
		return nil, "", noIssuer(issuerName)
	}
	var ofGroups []string
	for _, g := range v.Groups() {
		if g.Issuer == issuer.Name {
			ofGroups = append(ofGroups, g.Claim)
		}
	}
	claims, err := s.verify(ctx, issuer, in, ofGroups)
	if err != nil {
		return nil, "", err
	}
	b := &command.SignIn{
		Name: logtext.OneLine(claims.Name, logtext.MaxSummary), Issuer: issuer.Name, Subject: model.SubjectAt(issuer.URL, claims.Subject),
		TTLMS:  (model.SignInLifetime - max(time.Since(claims.IssuedAt), 0)).Milliseconds(),
		Claims: slices.DeleteFunc(ofGroups, func(claim string) bool { return !slices.Contains(claims.Values, claim) }),
	}
	b.Refresh = in.Refresh && v.FeatureLevel() >= command.LevelFinalRevocation
	if b.Hash, err = hashIn(in.Hash); err != nil {
		return nil, "", err
	}
	if in.EarlierToken != "" {
		sum := sha256.Sum256([]byte(in.EarlierToken))
		if v.Token(sum[:]) != nil {
			b.Earlier = sum[:]
		}
	}
	name, result := v.PreviewSignIn(b)
	if result.Code == command.NameTaken {
		result.Message += fmt.Sprintf("; if it is yours, sign in where your earlier login works. "+
			"Otherwise, an administrator must check at the identity provider who this subject is, then assign a name: rc issuer bind NAME --issuer %s --subject=%s",
			issuer.Name, textfmt.ShellWord(claims.Subject))
	}
	if refused := rejected(result); refused != nil {
		return nil, "", refused
	}
	if in.Name != "" && in.Name != name {
		return nil, "", refuse(wire.CodeUnauthorized, "the ID token now belongs to %s", name).with(steps.SignInAgain)
	}
	return b, name, nil
}

// verify validates the OpenID Connect ID token in the request, checks that it has the claims that
// the issuer's configuration requires, and returns its claims. ofGroups lists additional
// CLAIM=VALUE conditions to look up, which determine the user's groups.
func (s *server) verify(ctx context.Context, issuer *model.Issuer, in wire.SignInRequest, ofGroups []string) (Claims, error) {
	defer progress.Busy(ctx, issuerWithin)()
	var names []string
	for _, condition := range slices.Concat(issuer.Require, ofGroups) {
		name, _, _ := strings.Cut(condition, "=")
		names = append(names, name)
	}
	claims, err := s.Issuers.Verify(ctx, issuer, in, names)
	if errors.Is(err, ErrAccessTokenNeeded) {
		return claims, err
	}
	if errors.Is(err, ErrIssuerUnavailable) {
		return claims, refuse(wire.CodeIssuerUnavailable, "%s; try again later, or ask an administrator", textfmt.Ellipsis(err.Error(), reasonBytes))
	} else if err != nil {
		return claims, refuse(wire.CodeUnauthorized, "the ID token was refused: %s", textfmt.Ellipsis(err.Error(), reasonBytes)).
			with(steps.ShowLogin)
	}
	for _, name := range names[:len(issuer.Require)] {
		accepted := slices.DeleteFunc(slices.Clone(issuer.Require), func(condition string) bool { return !strings.HasPrefix(condition, name+"=") })
		if !slices.ContainsFunc(accepted, func(condition string) bool { return slices.Contains(claims.Values, condition) }) {
			return claims, refuse(wire.CodeForbidden, "this cluster requires %s, which %s does not state for %s; ask its administrators",
				strings.Join(accepted, " or "), issuer.URL, cmp.Or(logtext.OneLine(claims.Name, logtext.MaxShownText), "you")).with(steps.ShowSelf)
		}
	}
	return claims, nil
}

// reasonBytes limits the length of an error message that may quote a token or an issuer's response.
const reasonBytes = 400
