package fsm

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// PreviewSignIn returns the user name or rejection that a sign-in would produce, without applying
// it.
func (v *View) PreviewSignIn(b *command.SignIn) (string, command.Result) {
	p, a := v.personFor(b)
	return p.Name, a.Result
}

// personFor validates a sign-in and returns the person's row, which may not be stored yet.
func (v *View) personFor(b *command.SignIn) (p model.Person, _ outcome) {
	p = model.Person{Name: b.Name, Subject: b.Subject, History: v.historyOfName(b.Name)}
	switch issuer, known := v.Issuer(b.Issuer), v.PersonWith(b.Subject); {
	case issuer == nil:
		return p, noIssuer(b.Issuer)
	case known != nil && known.Blocked:
		return p, reject(command.SignInBlocked, "an administrator has revoked the access of %s", known.Name).
			with(suggest.RC("An administrator can lift that", "issuer", "unblock", known.Name))
	case known != nil:
		p = *known
	case len(v.People()) >= model.MaxPeople:
		return p, reject(command.LimitExceeded, "%d people have signed in, which is the limit; ask an administrator for a join code", model.MaxPeople)
	case v.Person(b.Name) == nil && v.provesName(b.Earlier, b.Name):
		// An existing token proves that this person already owns the name.
		p.Vouched = true
	case !isPlainName(b.Name):
		return p, reject(command.NameTaken, "%q cannot be a name, which has only ASCII letters, digits and . _ - + @", short(b.Name))
	case v.isTaken(b.Name, issuer):
		return p, reject(command.NameTaken, "the name %s is taken", b.Name)
	}
	old := v.tokens.get(string(b.Hash))
	usedByOther := old != nil && (old.Name != p.Name || old.Issuer != b.Issuer)
	if len(b.Hash) != sha256.Size || usedByOther {
		return p, reject(command.BadRequest, "the hash of the secret is not a SHA-256, or already in use; generate a new secret")
	}
	if old == nil && restoresRevoked(&p, b) {
		return p, reject(command.SignInBlocked, "this token was revoked").with(steps.SignInAgain)
	}
	if b.Subject == "" || b.TTLMS <= 0 || b.TTLMS > model.SignInLifetime.Milliseconds() {
		return p, reject(command.BadRequest, "the sign-in has no subject or an invalid lifetime; sign in again")
	}
	return p, outcome{}
}

// provesName reports whether hash identifies an unexpired token that can submit jobs as name.
func (v *View) provesName(hash []byte, name string) bool {
	t := v.Token(hash)
	if t == nil || t.Name != name || t.Expired(v.UptimeMS()) {
		return false
	}
	return t.Role == model.RoleClient || t.Role == model.RoleAdmin
}

// isPlainName reports whether a name is free of characters that could imitate another name, or that
// would split it in a shell command or list.
func isPlainName(name string) bool {
	return !badTokenName(name) && isGroupName(strings.NewReplacer("@", ".", "+", ".").Replace(name))
}

func (t *txn) signIn(b *command.SignIn) outcome {
	p, a := t.personFor(b)
	if a.Code != command.OK {
		return a
	}
	if old := t.Token(b.Hash); old != nil {
		row := *old
		row.ExpiryUptimeMS = max(row.ExpiryUptimeMS, t.UptimeMS()+b.TTLMS)
		t.tokens.put(row)
	} else if a := t.addToken(model.Token{Hash: b.Hash, Name: p.Name, Role: model.RoleClient, Issuer: b.Issuer}, b.TTLMS); a.Code != command.OK {
		return a
	}
	t.keepSignIns(p.Name, model.MaxSignIns)
	p.Issuer, p.SeenMS = b.Issuer, t.NowMS()
	if !p.Fixed {
		p.Fixed = t.Issuer(b.Issuer).FixedNames && b.Name == p.Name
	}
	t.recordSignIn(&p, b.Hash)
	t.people.put(p)
	// Synchronize group membership with the claims that the issuer just sent.
	for _, g := range t.Groups() {
		row := *g
		row.SignedIn = withMember(g.SignedIn, p.Name, g.Issuer == b.Issuer && slices.Contains(b.Claims, g.Claim))
		if len(row.SignedIn) != len(g.SignedIn) {
			t.changeGroups(func() { t.groups.put(row) })
			t.emit(command.Event{Kind: command.EventSettings, Reason: "group " + g.Name + " has followed its claim"})
		}
	}
	return outcome{}
}

// signInsOf returns the sign-in tokens of a name, by number. The caller owns the slice.
func (v *View) signInsOf(name string) []*model.Token {
	return slices.DeleteFunc(v.Tokens(), func(row *model.Token) bool { return row.Name != name || row.Issuer == "" })
}

// keepSignIns deletes a user's sign-in tokens, except the n that expire last.
func (t *txn) keepSignIns(name string, n int) {
	own := t.signInsOf(name)
	slices.SortStableFunc(own, func(a, b *model.Token) int { return cmp.Compare(a.ExpiryUptimeMS, b.ExpiryUptimeMS) })
	for _, row := range own[:max(len(own)-n, 0)] {
		t.tokens.remove(string(row.Hash))
	}
}

// ageSignIns shortens the lifetime of sign-in tokens by ms, a period without a leader. Tokens
// expire by uptime, which does not advance during such a period.
func (t *txn) ageSignIns(ms int64) {
	for _, old := range t.tokens.all() {
		if old.Issuer != "" && ms > 0 {
			row := *old
			if row.ExpiryUptimeMS -= ms; row.ExpiryUptimeMS > t.UptimeMS() {
				t.tokens.put(row)
			} else {
				t.tokens.remove(string(row.Hash))
			}
		}
	}
}
