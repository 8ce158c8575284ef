package api

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/peer"
	"rcd/fsm/command"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfile"
	"rcd/model"
	"rcd/wire"
)

// Trusted is implemented by connections whose requests need no token, because the client is known
// to be an administrator of the controller's machine. Administrator returns that client's name.
type Trusted interface{ Administrator() string }

// Exposed is implemented by connections that others could eavesdrop on. Requests with the admin or
// controller role are rejected on them.
type Exposed interface{ Exposed() }

// identify authenticates the caller. role is the role that the route requires. If it is 0, the
// credential must be a join code, the short-lived code that a new user or machine exchanges for a
// token. identify also rejects a running job's token on a route that jobs may not use.
func (s *server) identify(r *http.Request, role model.Role) (auth.Identity, error) {
	if s.internal {
		who, ok := peer.Caller(r.Header)
		if !ok {
			return auth.Identity{}, refuse(wire.CodeUnauthorized, "the forwarded request does not identify the caller").with(steps.ShowLogin)
		}
		if who.Role == model.RoleJob {
			return s.admitJob(r, who)
		}
		return who, nil
	}
	if c, ok := r.Context().Value(connection{}).(Trusted); ok {
		who := auth.Named(&model.Token{Role: model.RoleAdmin, Name: c.Administrator()})
		who.Address = addressOf(r.RemoteAddr)
		return who, nil
	}
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	inURL := r.URL.Path == pathEvents && r.URL.Query().Has("token")
	switch {
	case strings.EqualFold(scheme, "Bearer"):
	case inURL && s.EventsTokenInURL != nil && s.EventsTokenInURL():
		secret = r.URL.Query().Get("token")
	case inURL:
		return auth.Identity{}, refuse(wire.CodeUnauthorized,
			"this controller accepts no tokens in URLs; send Authorization: Bearer TOKEN, or start it with --events-token-in-url").
			with(steps.ShowLogin)
	default:
		secret = ""
	}
	secret = strings.TrimSpace(secret)
	if token, ok := jobtoken.Parse(secret); ok && role != 0 {
		return s.admitJob(r, auth.ClaimsJob(model.JobRef{Job: token.Job, Lease: token.Lease}, token.Hash(), addressOf(r.RemoteAddr)))
	}
	find := s.Access.Identify
	if role == 0 {
		find = func(code string) (auth.Identity, bool) { return auth.JoinCode(s.Access, code) }
	}
	who, ok := find(secret)
	if !ok && strings.HasPrefix(textfile.Pasted(secret), wire.TokenPrefix) {
		// The token may be so new that this controller has not applied its Raft log entry yet.
		// Catch up with the leader, and look again.
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		_, err := s.viewOnce(ctx, ReadOptions{})
		cancel()
		if err != nil {
			// Do not call the token invalid: after a restart, this controller's state is incomplete
			// until there is a leader.
			return auth.Identity{}, s.cannotVerify(r)
		}
		who, ok = find(secret)
	}
	if !ok && role == 0 {
		return auth.Identity{}, refuse(wire.CodeUnauthorized, "%s", invalidJoinCode).with(steps.ShowLogin)
	}
	if !ok && s.isCall(r) {
		return auth.Identity{}, refuse(wire.CodeUnauthorized, "the token is missing, invalid, revoked or expired; "+
			"send an rc token as the API key (Authorization: Bearer TOKEN, or X-Api-Key), or for a browser run rc forward with the name of the service").
			with(steps.ShowLogin)
	}
	if !ok {
		return auth.Identity{}, refuse(wire.CodeUnauthorized, "the token is missing, invalid, revoked or expired; set RC_TOKEN, or run rc login with a join code from an administrator").
			with(steps.ShowLogin)
	}
	who.Address = addressOf(r.RemoteAddr)
	return who, nil
}

// addressOf returns the IP address in the address of a connection, or "" for a Unix socket.
func addressOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return ""
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return ""
	}
	return ip.Unmap().WithZone("").String()
}

var errRevoked = refuse(wire.CodeUnauthorized, "the token was revoked or has expired; get a new one from an administrator").with(steps.ShowLogin)

// watched returns a copy of r whose context is canceled when the caller's token becomes invalid.
func watched(a *auth.Access, r *http.Request, who auth.Identity) (_ *http.Request, done func()) {
	ctx, cancel := context.WithCancelCause(r.Context())
	cause := errRevoked
	if who.Role == model.RoleJob {
		cause = errJobToken
	}
	unwatch := a.Watch(who, func() { cancel(cause) })
	return r.WithContext(ctx), func() {
		unwatch()
		cancel(nil)
	}
}

// submitterOf returns the token's name or, if the token has none, the name that the client gave.
func submitterOf(who auth.Identity, claimed string) string { return cmp.Or(who.Name, claimed) }

func callerOf(who auth.Identity) command.Caller {
	if who.Role == model.RoleJob && who.Scope != model.UserScope(who.Name) {
		who.Name = "" // the job was submitted with a shared token, so its owner's name is unverified
	}
	return command.Caller{Name: who.Name, Role: who.Role, Address: who.Address}
}
