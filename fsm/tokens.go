package fsm

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"unicode"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// Join codes are typed or pasted on other hosts, so by default they last an hour. The code for
// controllers has two uses, because a cluster of one grows to three.
const (
	joinCodeMS       = hourMS
	maxJoinCodeMS    = 7 * dayMS
	controllerUses   = 2
	maxTokenTTLMS    = maxRuntimeS * secondMS
	tokenNameInvalid = "the name of a token needs 1 to 256 bytes without spaces and control characters, and cannot be the ID of a token"
)

// badTokenName reports whether a text cannot be the name of a token. It is the submitter of jobs.
func badTokenName(name string) bool {
	_, isID := model.ParseTokenID(name)
	return name == "" || badName(name) || strings.ContainsFunc(name, unicode.IsSpace) || isID
}

// isTokenRole reports whether a token can have a role at a feature level.
func isTokenRole(r model.Role, level uint32) bool {
	return r != 0 && r <= model.RoleController || r == model.RoleCaller && level >= command.LevelServices
}

// tokenCreate creates a token or a join code.
func (t *txn) tokenCreate(b *command.TokenCreate) outcome {
	switch {
	case badTokenName(b.Name):
		return reject(command.BadRequest, tokenNameInvalid)
	case badName(b.By):
		return reject(command.BadRequest, submitterTooLong)
	case b.Role == model.RoleCaller && t.meta.Feature < command.LevelServices:
		return reject(command.FeatureRefused, "the role caller needs feature level %d; complete the upgrade", command.LevelServices).
			with(steps.ShowVersions)
	case !isTokenRole(b.Role, t.meta.Feature):
		return reject(command.BadRequest, "unknown role; use client, agent, viewer, caller, admin or controller")
	case b.Role == model.RoleController && !b.Join:
		return reject(command.BadRequest, "a controller needs a join code, not a token")
	case b.TTLMS < 0 || b.TTLMS > maxTokenTTLMS:
		return reject(command.BadRequest, "the lifetime of a token must be from 0s to 3650d")
	case b.ValidMS < 0 || b.ValidMS > maxJoinCodeMS || b.ValidMS != 0 && !b.Join:
		return reject(command.BadRequest, "a join code can be valid for up to 7d; for the lifetime of a token, use --ttl")
	case len(b.Hash) != sha256.Size || t.tokens.get(string(b.Hash)) != nil:
		return reject(command.BadRequest, "the hash of the secret is not a SHA-256, or already in use; generate a new secret")
	}
	if b.Role.IsUser() {
		if a := t.checkNameReuse(b.Name, b.SameUser); a.Code != command.OK {
			return a
		}
	}
	row := model.Token{Hash: b.Hash, Name: b.Name, Role: b.Role, By: b.By}
	if !b.Join {
		return t.addToken(row, b.TTLMS)
	}
	row.Uses, row.TTLMS = 1, b.TTLMS
	if b.Role == model.RoleController {
		row.Uses = controllerUses
	}
	return t.addToken(row, cmp.Or(b.ValidMS, joinCodeMS))
}

// addToken stores a new row that expires after ttlMS, or never if that is 0.
func (t *txn) addToken(row model.Token, ttlMS int64) outcome {
	if int64(t.tokens.len()) >= t.settings.MaxTokens {
		return reject(command.LimitExceeded, "there are already %d tokens and join codes; revoke some, or raise max_tokens", t.tokens.len())
	}
	t.meta.LastToken++
	row.Number, row.CreatedAtMS, row.CreatedUptimeMS = t.meta.LastToken, t.NowMS(), t.UptimeMS()
	if ttlMS > 0 {
		row.ExpiryUptimeMS = t.UptimeMS() + ttlMS
	}
	t.tokens.put(row)
	t.reserveName(row.Name)
	if isUserToken(&row) {
		t.revoked.remove(row.Name)
	}
	return outcome{}
}

// tokenExchange exchanges a join code for a token. A client that got no response repeats the
// exchange with the same secret. That is accepted as long as the token exists, also if the code has
// no use left.
func (t *txn) tokenExchange(b *command.TokenExchange) outcome {
	if old := t.Token(b.Hash); old != nil && len(old.Code) > 0 && bytes.Equal(old.Code, b.Code) {
		return outcome{}
	}
	code := t.tokens.get(string(b.Code))
	switch {
	case code == nil || code.Uses == 0 || code.Expired(t.UptimeMS()):
		return reject(command.InvalidJoinCode, InvalidJoinCode)
	case len(b.Hash) != sha256.Size || t.tokens.get(string(b.Hash)) != nil:
		return reject(command.BadRequest, "the hash of the secret is not a SHA-256, or already in use; generate a new secret")
	}
	ttlMS := code.TTLMS
	if code.Role == model.RoleController {
		// It has the cluster secret now. The row only makes the exchange repeatable.
		ttlMS = joinCodeMS
	}
	a := t.addToken(model.Token{Hash: b.Hash, Name: code.Name, Role: code.Role, By: code.By, Code: b.Code}, ttlMS)
	if a.Code != command.OK {
		return a
	}
	if left := *code; left.Uses > 1 {
		left.Uses--
		t.tokens.put(left)
	} else {
		t.tokens.remove(string(b.Code))
	}
	return a
}

// InvalidJoinCode is the message for a join code that cannot be exchanged.
const InvalidJoinCode = "the join code is unknown, used or older than an hour; create a new one with rc token create"

// tokenRevoke deletes a token or a join code, or all with a name. The controllers then end their
// sessions and streams.
func (t *txn) tokenRevoke(b *command.TokenRevoke) outcome {
	number, isID := model.ParseTokenID(b.Target)
	if b.SignOut {
		return t.signOut(number)
	}
	found := !isID && t.block(b.Target) // also while all tokens of the person have expired
	user := ""
	for _, row := range t.Tokens() {
		if isID && row.Number == number || !isID && row.Name == b.Target {
			if row.Issuer != "" {
				t.block(row.Name) // first, so that it records this token
			}
			t.tokens.remove(string(row.Hash))
			found = true
			if isUserToken(row) {
				user = row.Name
			}
		}
	}
	if user == "" && !isID && t.isFormerUser(b.Target) {
		user = b.Target
	}
	if user != "" {
		t.recordRevokedNames(user)
	} else if !found {
		return reject(command.NotFound, "no such token %q", short(b.Target)).with(steps.ListTokens)
	}
	return outcome{}
}

func (t *txn) tokenUse(b *command.TokenUse) outcome {
	for _, row := range t.tokens.all() {
		if _, listed := slices.BinarySearch(b.Tokens, row.Number); listed {
			used := *row
			used.UsedDay = t.NowMS() / dayMS
			t.tokens.put(used)
		}
	}
	return outcome{}
}

func (t *txn) dropExpiredTokens() {
	for _, row := range t.Tokens() {
		if row.Expired(t.UptimeMS()) {
			t.tokens.remove(string(row.Hash))
		}
	}
}

// Tokens returns the tokens and join codes by number. The caller owns the slice.
func (v *View) Tokens() []*model.Token {
	rows := v.tokens.all()
	slices.SortFunc(rows, func(a, b *model.Token) int { return cmp.Compare(a.Number, b.Number) })
	return rows
}

// Token returns the token with this SHA-256, or nil. It never returns a join code.
func (v *View) Token(hash []byte) *model.Token {
	if t := v.tokens.get(string(hash)); t != nil && t.Uses == 0 {
		return t
	}
	return nil
}

// JoinCode returns the join code with this SHA-256 or, if it has no use left, a token that it was
// exchanged for, because the client may repeat the exchange. It returns nil for other hashes.
func (v *View) JoinCode(hash []byte) *model.Token {
	if t := v.tokens.get(string(hash)); t != nil {
		if t.Uses > 0 {
			return t
		}
		return nil
	}
	for _, t := range v.tokens.scan {
		if len(t.Code) > 0 && bytes.Equal(t.Code, hash) {
			return t
		}
	}
	return nil
}

// TokensExpired reports whether a job.prune at this uptime would delete a token or a join code.
func (v *View) TokensExpired(uptimeMS int64) bool {
	for _, row := range v.tokens.scan {
		if row.Expired(uptimeMS) {
			return true
		}
	}
	return false
}
