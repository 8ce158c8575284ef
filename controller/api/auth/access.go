package auth

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"rcd/fsm"
	"rcd/internal/clock"
	"rcd/internal/text/textfile"
	"rcd/model"
)

// checkEvery is the interval at which open requests and sessions are checked. It covers a change of
// leadership and a restored snapshot without messages between controllers.
const checkEvery = time.Second

// Access checks the credentials of clients and agents, and ends what they have open after their
// token was revoked or has expired. Its methods may be called concurrently.
type Access struct {
	tokens atomic.Pointer[Tokens] // of RC_TOKENS
	table  func() *fsm.View
	logger *slog.Logger
	use    *Use

	mu   sync.Mutex // guards the fields below
	open map[*access]struct{}
	// refused contains the networks that sent refused credentials within the last minute.
	refused map[netip.Prefix]*refusals
}

// access is a request or a session that is open.
type access struct {
	who Identity
	end func()
}

// NewAccess returns the access to a controller with the tokens of RC_TOKENS and those of its lease
// table. table returns the current view of this controller; it must not block.
func NewAccess(tokens Tokens, table func() *fsm.View, logger *slog.Logger) *Access {
	a := &Access{table: table, logger: logger, open: map[*access]struct{}{}, refused: map[netip.Prefix]*refusals{}}
	a.use = &Use{turn: make(chan struct{}, 1), pending: map[uint64]bool{}}
	a.SetTokens(tokens)
	return a
}

// SetTokens replaces the tokens of RC_TOKENS. What was opened with a token that is no longer in the list,
// or has another role now, ends within checkEvery.
func (a *Access) SetTokens(tokens Tokens) { a.tokens.Store(&tokens) }

// Identify returns the identity of a token, or false if it is unknown, revoked or expired. The token
// can have quotes or punctuation around it, unless they are part of a token of RC_TOKENS.
func (a *Access) Identify(secret string) (Identity, bool) {
	if who, ok := a.tokens.Load().Identify(secret); ok {
		return who, true
	}
	secret = textfile.Pasted(secret)
	if who, ok := a.tokens.Load().Identify(secret); ok {
		return who, true
	}
	return a.find(secret, (*fsm.View).Token)
}

// JoinCode returns the identity of a join code, or false if it is unknown or expired.
func JoinCode(a *Access, code string) (Identity, bool) { return a.find(code, (*fsm.View).JoinCode) }

// Table returns the lease table against which a checks credentials. It does not block.
func Table(a *Access) *fsm.View { return a.table() }

// find returns the identity of a credential in the lease table.
func (a *Access) find(secret string, in func(view *fsm.View, hash []byte) *model.Token) (Identity, bool) {
	sum, view := sha256.Sum256([]byte(secret)), a.table()
	row := in(view, sum[:])
	if row == nil || row.Expired(view.UptimeMS()) {
		return Identity{}, false
	}
	a.use.note(view, row)
	who := Named(row)
	who.hash = string(sum[:])
	return who, true
}

// Watch calls end within checkEvery after the token of who was revoked, removed or has expired, unless
// done is called first. end must not block.
func (a *Access) Watch(who Identity, end func()) (done func()) {
	if who.hash == "" && !who.listed {
		return func() {} // an administrator of this machine, or a token that another controller checks
	}
	one := &access{who, end}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open[one] = struct{}{}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.open, one)
	}
}

// Run ends requests and sessions whose token is no longer valid, until ctx ends.
func (a *Access) Run(ctx context.Context) {
	for clock.Sleep(ctx, checkEvery) == nil {
		for _, end := range a.invalid() {
			end()
		}
	}
}

// invalid removes the requests and sessions whose token is no longer valid, and returns how to end
// them.
func (a *Access) invalid() (ends []func()) {
	view, tokens := a.table(), a.tokens.Load()
	valid := func(who Identity) bool {
		if who.listed {
			return tokens.contains(who)
		}
		if who.Role == model.RoleJob {
			_, _, runs := OfJob(view, who.job, Hash(who))
			return runs
		}
		row := view.Token([]byte(who.hash))
		if row == nil || row.Expired(view.UptimeMS()) {
			return false
		}
		a.use.note(view, row) // a session can last for months
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for one := range a.open {
		if !valid(one.who) {
			delete(a.open, one)
			ends = append(ends, one.end)
		}
	}
	return ends
}

// Limits of refused credentials. Guessing a token is slow, and a log shows each address once a
// minute. A valid token is never delayed, because many users can share an address.
const (
	refusedMemory = time.Minute
	freeRefusals  = 5 // responses without a delay within refusedMemory, for typing errors
	refusedDelay  = time.Second
	// maxDelayed limits the delayed responses to one network. Above it, the connection closes.
	maxDelayed = 16
	// maxRefused limits the remembered networks.
	maxRefused = 10_000
)

// refusals are the refused credentials from one network.
type refusals struct {
	since   time.Time // when the log last showed it
	count   int       // since then
	delayed int

	explained bool // the log has shown a reason since then
}

// Refused records a refused credential from an address, and waits before the caller may respond. It
// returns false if the caller must close the connection without a response.
func (a *Access) Refused(ctx context.Context, address string) bool {
	return RefusedFor(ctx, a, address, "")
}

// RefusedFor is Access.Refused with a reason for the log.
func RefusedFor(ctx context.Context, a *Access, address, reason string) bool {
	from, now := network(address), time.Now()
	a.mu.Lock()
	r := a.refused[from]
	if r == nil || now.Sub(r.since) >= refusedMemory {
		a.forget(now)
		if r == nil && len(a.refused) >= maxRefused {
			a.mu.Unlock()
			return false
		}
		earlier := 0
		if r != nil {
			earlier = r.count
		} else {
			r = &refusals{}
			a.refused[from] = r
		}
		r.since, r.count, r.explained = now, 0, false
		a.logger.Warn("refused a credential", "address", address, "earlier", earlier)
	}
	if reason != "" && !r.explained {
		r.explained = true
		a.logger.Warn("refused a sign-in", "address", address, "reason", reason)
	}
	r.count++
	wait, closes := r.count > freeRefusals, r.delayed >= maxDelayed
	if wait && !closes {
		r.delayed++
	}
	a.mu.Unlock()
	if !wait || closes {
		return !closes
	}
	_ = clock.Sleep(ctx, refusedDelay)
	a.mu.Lock()
	defer a.mu.Unlock()
	r.delayed--
	return true
}

// forget deletes networks without recent refusals.
func (a *Access) forget(now time.Time) {
	for from, r := range a.refused {
		if r.delayed == 0 && now.Sub(r.since) >= 2*refusedMemory {
			delete(a.refused, from)
		}
	}
}

// network returns the network that an address belongs to. One host usually has a whole /64 of IPv6.
func network(address string) netip.Prefix {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return netip.Prefix{}
	}
	bits := ip.BitLen()
	if ip.Is6() {
		bits = 64
	}
	prefix, _ := ip.Prefix(bits)
	return prefix
}
