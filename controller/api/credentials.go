package api

import (
	"context"
	"encoding/hex"
	"net/http"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/net/pki"
	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/wire"
)

// createToken stores the hash of a new token or join code.
func (s *server) createToken(ctx context.Context, c *call, in wire.TokenRequest) (any, error) {
	role, known := model.ParseRole(in.Role)
	if !known {
		return nil, badRequest("role %q is unknown; use client, agent, viewer, caller, admin or controller", in.Role)
	}
	if in.TTLSeconds < 0 || in.TTLSeconds > longestRuntime {
		return nil, badRequest("ttl_seconds is %d; use 0 to %d", in.TTLSeconds, longestRuntime)
	}
	hash, err := hashIn(in.Hash)
	if err != nil {
		return nil, err
	}
	if in.ValidSeconds != 0 {
		if _, err := s.viewAtLevel(ctx, command.LevelSignIn, "join codes with a custom lifetime"); err != nil {
			return nil, err
		}
	}
	validMS := min(max(in.ValidSeconds, -1), longestRuntime) * 1000 // the lease table checks the range
	b := &command.TokenCreate{Hash: hash, Name: in.Name, Role: role, TTLMS: in.TTLSeconds * 1000, Join: in.Join, By: c.who.Name, ValidMS: validMS}
	if in.SameUser {
		if !role.IsUser() {
			return nil, badRequest("the name of a host or controller can always be reused; omit --same-user")
		}
		v, err := s.viewOnce(ctx, ReadOptions{})
		if err != nil {
			return nil, err
		}
		b.SameUser = v.FeatureLevel() >= command.LevelRevokedNames // no name is refused before
	}
	if _, err := s.propose(ctx, c, b); err != nil {
		return nil, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // this controller has applied the change
	if err != nil {
		return nil, err
	}
	cluster := s.backend.Cluster()
	out := wire.TokenCreated{Pin: s.backend.CA().Pin, Addresses: cluster.Addresses}
	for _, row := range v.Tokens() {
		if string(row.Hash) == string(hash) {
			out.Token = v.wireToken(row)
		}
	}
	return out, nil
}

func hashIn(text string) ([]byte, error) {
	hash, err := hex.DecodeString(text)
	if err != nil {
		return nil, badRequest("hash needs the SHA-256 of the secret in 64 hexadecimal digits")
	}
	return hash, nil
}

// revokeToken deletes a token, or all with a name.
func (s *server) revokeToken(ctx context.Context, c *call) (any, error) {
	_, err := s.propose(ctx, c, &command.TokenRevoke{Target: c.target})
	return nil, err
}

const invalidJoinCode = "the join code is unknown, used or expired; create a new one with rc token create"

// join exchanges the join code of the caller for a token.
func (s *server) join(ctx context.Context, c *call, in wire.JoinRequest) (any, error) {
	hash, err := hashIn(in.Hash)
	if err != nil {
		return nil, err
	}
	if role := c.who.Role.String(); len(in.Roles) > 0 && !slices.Contains(in.Roles, role) {
		next := "rc login"
		if c.who.Role == model.RoleAgent || c.who.Role == model.RoleController {
			next = "rcd join on the host of the " + role
		}
		return nil, refuse(wire.CodeForbidden, "the join code has the role %s; use it with %s", role, next)
	}
	// Codes that have no use left must not fill the log.
	table := auth.Table(s.Access)
	if code := table.JoinCode(auth.Hash(c.who)); code == nil || code.Uses == 0 && table.Token(hash) == nil {
		return nil, refuse(string(command.InvalidJoinCode), "%s", invalidJoinCode)
	}
	if _, err := s.propose(ctx, c, &command.TokenExchange{Code: auth.Hash(c.who), Hash: hash}); err != nil {
		return nil, err
	}
	cluster := s.backend.Cluster()
	out := wire.Joined{Role: c.who.Role.String(), Name: c.who.Name, ClusterID: cluster.ID, Addresses: cluster.Addresses}
	if c.who.Role == model.RoleController {
		out.Secret, out.Links = cluster.Secret, cluster.Links
	}
	return out, nil
}

func (v *view) listTokens(*http.Request, auth.Identity) (any, error) {
	out := []wire.Token{}
	for _, row := range v.Tokens() {
		out = append(out, v.wireToken(row))
	}
	return out, nil
}

// wireToken returns the public form of a token. Its lifetime is measured in uptime, so the end moves
// if the cluster has no leader for a time.
func (v *view) wireToken(t *model.Token) wire.Token {
	out := wire.Token{ID: t.ID(), Name: t.Name, Role: t.Role.String(), CreatedAt: wireTime(t.CreatedAtMS), CreatedBy: t.By, Uses: int(t.Uses)}
	out.Issuer, out.BesideSignIn = t.Issuer, t.Issuer == "" && v.Person(t.Name) != nil
	if t.UsedDay != 0 {
		out.LastUsed = time.UnixMilli(t.UsedDay * usageDay.Milliseconds()).UTC().Format(time.DateOnly)
	}
	if t.ExpiryUptimeMS != 0 {
		at := wireTime(v.NowMS()).Add(time.Duration(t.ExpiryUptimeMS-v.UptimeMS()) * time.Millisecond)
		out.ExpiresAt = &at
	}
	return out
}

// rotateCA replaces the certificate authority of the cluster.
func (s *server) rotateCA(ctx context.Context, c *call) (any, error) {
	var ca wire.CA
	err := s.changeCA(ctx, c, func(record func(string) error) (err error) {
		ca, err = s.backend.RotateCA(ctx, record)
		return err
	})
	if err != nil {
		return nil, err
	}
	return ca, nil
}

// rotateCATo replaces the CA with the one that a given secret defines.
func (s *server) rotateCATo(ctx context.Context, c *call, in wire.CARequest) (any, error) {
	const create = "create a new one with: openssl rand -hex 32"
	stop := progress.Busy(ctx, changeCAWithin)
	next, err := pki.NewAuthority(in.Secret)
	stop()
	if err != nil {
		return nil, badRequest("%v; %s", err, create)
	}
	if now := s.backend.Cluster(); in.Secret != now.Secret && next.InLinks(now.Links) {
		return nil, badRequest("the cluster has used this key before, so removed controllers may know it; %s", create)
	}
	var ca wire.CA
	err = s.changeCA(ctx, c, func(record func(string) error) (err error) {
		ca, err = s.backend.RotateCATo(ctx, in.Secret, record)
		return err
	})
	return ca, err
}

// changeCAWithin is how long a change of the CA can extend the deadline of its request. The derivation of
// a CA takes seconds on a busy machine, and three steps on all controllers follow.
const changeCAWithin = 40 * time.Second

// changeCA calls change, which replaces the certificate authority and records its pin in the log. The
// log must not contain the secret.
func (s *server) changeCA(ctx context.Context, c *call, change func(record func(pin string) error) error) error {
	defer progress.Busy(ctx, changeCAWithin)()
	var unrecorded error
	err := change(func(pin string) error {
		// A repeated request replaces the CA again, and is another change.
		request := command.Request{Scope: "pin=" + pin, ID: c.request().ID}
		_, unrecorded = s.proposeBoth(ctx, c, request, command.Request{}, &command.CARotate{Pin: pin})
		return unrecorded
	})
	switch {
	case unrecorded != nil:
		return unrecorded
	case err != nil:
		return refuse(wire.CodeMemberSilent, "%v", err)
	}
	return nil
}
