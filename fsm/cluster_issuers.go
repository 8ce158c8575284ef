package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// Issuer returns the issuer with a name, or nil.
func (v *View) Issuer(name string) *model.Issuer { return v.issuers.get(name) }

// Issuers returns all single sign-on issuers, sorted by name. The caller owns the slice.
func (v *View) Issuers() []*model.Issuer { return v.issuers.all() }

// badCondition reports whether a text is not CLAIM=VALUE.
func badCondition(text string) bool {
	claim, value, _ := strings.Cut(text, "=")
	return claim == "" || value == "" || badName(text)
}

func noIssuer(name string) outcome {
	return reject(command.NotFound, "no such issuer %q", short(name)).with(steps.ListIssuers)
}

func (t *txn) issuerSet(b *command.IssuerSet) outcome {
	switch i := b.Issuer; {
	case !isGroupName(i.Name):
		return reject(command.BadRequest, "invalid name %q for an issuer; use up to %d letters, digits, and . _ - after the first", short(i.Name), maxGroupName)
	case slices.ContainsFunc([]string{i.URL, i.Client, i.NameClaim}, func(text string) bool { return text == "" || badName(text) }):
		return reject(command.BadRequest, "an issuer needs a URL, a client and the claim with the name, each of up to 256 bytes")
	case i.ClientSecret != "" && badName(i.ClientSecret):
		return reject(command.BadRequest, "the client secret is longer than 256 bytes or contains control characters; copy it from the provider again")
	case len(i.Require) == 0 || slices.ContainsFunc(i.Require, badCondition):
		return reject(command.BadRequest, "an issuer needs to know who may sign in; use --require CLAIM=VALUE, such as groups=gpu")
	case t.Issuer(i.Name) == nil && t.issuers.len() >= model.MaxIssuers:
		return reject(command.LimitExceeded, "there are already %d issuers; remove one with: rc issuer rm NAME", model.MaxIssuers)
	}
	if t.Issuer(b.Issuer.Name) == nil { // it may have been removed at a feature level that recorded no history
		t.revokeIssuerTokens(b.Issuer.Name)
	}
	t.issuers.put(b.Issuer)
	t.eachUsedName(t.reserveName)
	for _, p := range t.people.all() {
		if p.Issuer == b.Issuer.Name && p.Fixed && !b.Issuer.FixedNames {
			row := *p
			row.Fixed = false
			t.people.put(row)
		}
	}
	return outcome{}
}

func (t *txn) issuerRemove(b *command.IssuerRemove) outcome {
	if t.issuers.remove(b.Name) == nil {
		return noIssuer(b.Name)
	}
	t.recordRevokedNames(t.revokeIssuerTokens(b.Name)...)
	return outcome{}
}
