package fsm

import (
	"encoding/binary"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// A refresh recreates an expired sign-in token with the same secret, so deleting a token does not
// revoke it permanently. This file keeps the history that distinguishes revoked from expired
// tokens.

// maxSignInHistory limits each list in a model.SignInHistory. It exceeds model.MaxSignIns to leave
// space for the expired tokens of rarely used machines.
const maxSignInHistory = 32

// hashPrefix identifies a token among those of one person. hash must be a SHA-256.
func hashPrefix(hash []byte) uint64 { return binary.BigEndian.Uint64(hash) }

// withNewest returns a copy of list that ends with added, without the oldest entries over the limit.
func withNewest(list []uint64, added ...uint64) []uint64 {
	list = slices.DeleteFunc(slices.Clone(list), func(old uint64) bool { return slices.Contains(added, old) })
	list = append(list, added...)
	return list[max(len(list)-maxSignInHistory, 0):]
}

func signInHistory(p *model.Person) model.SignInHistory {
	if p.History == nil {
		return model.SignInHistory{}
	}
	return *p.History
}

// historyOfName returns the history that a new binding of the name inherits, or nil.
func (v *View) historyOfName(name string) *model.SignInHistory {
	if p := v.people.get(name); p != nil {
		return p.History
	}
	return nil
}

// restoresRevoked reports whether a sign-in, whose token is not in the table, may bring back a
// revoked token. The Revoked list lacks old tokens and those deleted at an earlier feature level,
// so after a revocation, a refresh must name a token that is known to be newer.
func restoresRevoked(p *model.Person, b *command.SignIn) bool {
	history, token := signInHistory(p), hashPrefix(b.Hash)
	if slices.Contains(history.Renewable, token) {
		return false
	}
	mayPredateRevocation := b.Refresh && history.EverRevoked
	return mayPredateRevocation || slices.Contains(history.Revoked, token)
}

// recordSignIn marks a token as renewable. The caller stores the row.
func (t *txn) recordSignIn(row *model.Person, hash []byte) {
	if t.meta.Feature < command.LevelFinalRevocation {
		return
	}
	history := signInHistory(row)
	history.Renewable = withNewest(history.Renewable, hashPrefix(hash))
	row.History = &history
}

// recordRevocation prevents a person's current and expired sign-in tokens from being restored.
// current lists the tokens that are still in the table. The caller deletes them and stores the row.
func (t *txn) recordRevocation(row *model.Person, current []*model.Token) {
	if t.meta.Feature < command.LevelFinalRevocation {
		return
	}
	history := signInHistory(row)
	revoked := withNewest(history.Revoked, history.Renewable...)
	for _, token := range current {
		revoked = withNewest(revoked, hashPrefix(token.Hash))
	}
	row.History = &model.SignInHistory{Revoked: revoked, EverRevoked: true}
}

// revokeSignIns stores the row and revokes all of the person's sign-in tokens.
func (t *txn) revokeSignIns(row model.Person) {
	t.recordRevocation(&row, t.signInsOf(row.Name))
	t.people.put(row)
	t.keepSignIns(row.Name, 0)
	t.recordRevokedNames(row.Name)
}

// revokeIssuerTokens revokes the current and expired tokens that an issuer's sign-ins created. It
// returns the names of the affected people.
func (t *txn) revokeIssuerTokens(issuer string) (names []string) {
	revoked := map[string][]*model.Token{}
	for _, row := range t.tokens.all() {
		if row.Issuer == issuer {
			t.tokens.remove(string(row.Hash))
			revoked[row.Name] = append(revoked[row.Name], row)
		}
	}
	for _, p := range t.People() {
		if p.Issuer == issuer || len(revoked[p.Name]) > 0 {
			row := *p
			t.recordRevocation(&row, revoked[p.Name])
			t.people.put(row)
			names = append(names, p.Name)
		}
	}
	return names
}

// signOut permanently revokes one sign-in token. The person's other tokens stay valid and renewable.
func (t *txn) signOut(number uint64) outcome {
	for _, token := range t.tokens.all() {
		if token.Number != number || token.Issuer == "" {
			continue
		}
		t.tokens.remove(string(token.Hash))
		if p := t.people.get(token.Name); p != nil {
			history, prefix := signInHistory(p), hashPrefix(token.Hash)
			history.Renewable = slices.DeleteFunc(slices.Clone(history.Renewable), func(other uint64) bool { return other == prefix })
			history.Revoked = withNewest(history.Revoked, prefix)
			row := *p
			row.History = &history
			t.people.put(row)
		}
		return outcome{}
	}
	return reject(command.NotFound, "this token is not from a sign-in; an administrator can use rc token revoke ID to revoke it").
		with(steps.ListTokens)
}
