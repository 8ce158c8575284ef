package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file binds user names to single sign-on identities. A name grants access to jobs, files and
// a Unix account, so a new identity must not receive a previously used name merely by signing in.

// Person returns the person who is bound to a name, or nil.
func (v *View) Person(name string) *model.Person {
	if p := v.people.get(name); p != nil && p.Subject != "" {
		return p
	}
	return nil
}

// People returns everyone who is bound to a name, sorted by name. The caller owns the slice.
func (v *View) People() []*model.Person {
	return slices.DeleteFunc(v.people.all(), func(p *model.Person) bool { return p.Subject == "" })
}

// PersonWith returns the person with the given subject, as built by model.SubjectAt, or nil.
func (v *View) PersonWith(subject string) *model.Person {
	for _, p := range v.people.scan {
		if p.Subject == subject && subject != "" {
			return p
		}
	}
	return nil
}

// IsSelfChosen reports whether a person may have picked this name at the identity provider. Such a
// name does not prove ownership of the matching Unix account.
func (v *View) IsSelfChosen(name string) bool {
	p := v.people.get(name)
	return p != nil && p.Issuer != "" && !p.Vouched && !p.Fixed
}

// eachUsedName calls use for each user name in tokens, jobs, services, usage and audit records,
// and for each revoked name. Names can repeat.
func (v *View) eachUsedName(use func(string)) {
	use("root") // the administrators of a controller's machine need no token
	use("rcd")
	for _, row := range v.tokens.scan {
		use(row.Name)
	}
	for name := range v.revoked.scan {
		use(name)
	}
	for _, j := range v.jobs.scan {
		use(j.Submitter)
	}
	for _, s := range v.services.scan {
		use(s.Spec.Submitter)
	}
	for _, u := range v.usage.scan {
		if u.By == model.UsageByUser {
			use(u.Name)
		}
	}
	for _, record := range v.audit.scan {
		c, _ := command.Decode(record.Command) // dispatchAndRecord has encoded it
		use(c.Caller.Name)
		switch b := c.Body.(type) {
		case *command.TokenCreate:
			use(b.Name)
		case *command.TokenRevoke:
			use(b.Target)
		}
	}
}

// reserveName prevents a sign-in from taking a name even after that name's records are pruned. It
// does nothing in a cluster that has never had an issuer.
func (t *txn) reserveName(name string) {
	if t.issuers.len()+t.people.len() > 0 && isPlainName(name) && t.people.get(name) == nil {
		t.people.put(model.Person{Name: name})
	}
}

// isTaken reports whether a name is unavailable to a new identity. It ignores case, as some user
// databases do. Groups can list members who have no token yet, and only an issuer with FixedNames
// may assign those names.
func (v *View) isTaken(name string, issuer *model.Issuer) (taken bool) {
	same := func(other string) bool { return strings.EqualFold(name, other) }
	v.eachUsedName(func(other string) { taken = taken || same(other) })
	for other := range v.people.scan {
		taken = taken || same(other)
	}
	for _, g := range v.groups.scan {
		if !taken && !issuer.FixedNames {
			taken = slices.ContainsFunc(g.Members, same)
		}
	}
	return taken
}

// block revokes a person's sign-in tokens and rejects further sign-ins. It reports whether the name
// is bound to a person.
func (t *txn) block(name string) bool {
	p := t.Person(name)
	if p != nil {
		row := *p
		row.Blocked = true
		t.revokeSignIns(row)
	}
	return p != nil
}

func (t *txn) personSet(b *command.PersonSet) outcome {
	old, other := t.Person(b.Name), t.PersonWith(b.Subject)
	switch {
	case badTokenName(b.Name):
		return reject(command.BadRequest, tokenNameInvalid)
	case b.Subject == "" && old == nil:
		return reject(command.NotFound, "no person has signed in as %s", b.Name).with(suggest.RC("List the people", "issuer", "people"))
	case b.Subject == "", old != nil && old.Subject == b.Subject:
		// The name stays bound to the same subject.
	case t.Issuer(b.Issuer) == nil:
		return noIssuer(b.Issuer)
	case old != nil && !b.Replace:
		return reject(command.NameTaken, "%s is bound to another subject; to give this one the name with its jobs and files, add --replace", b.Name)
	case other != nil && !b.Replace:
		return reject(command.NameTaken, "this subject has the name %s; to take that name and its files from it, add --replace", other.Name)
	default:
		// For a bound name, Replace has already confirmed that its jobs and files change hands.
		if a := t.checkNameReuse(b.Name, b.SameUser || old != nil); a.Code != command.OK {
			return a
		}
		t.unbind(old)
		t.unbind(other)
		blocked := (old != nil && old.Blocked) || (other != nil && other.Blocked)
		old = &model.Person{Name: b.Name, Subject: b.Subject, Issuer: b.Issuer, Blocked: blocked, History: t.historyOfName(b.Name)}
		previous := t.people.get(b.Name)
		nameWasBound := previous != nil && previous.Issuer != ""
		if nameWasBound || other != nil { // no token of an earlier binding may return under this one
			t.recordRevocation(old, nil)
		}
	}
	row := *old
	if row.Blocked { // the block may date from a feature level that recorded no history
		t.recordRevocation(&row, nil)
	}
	row.Vouched, row.Blocked = row.Vouched || b.Vouch, row.Blocked && !b.Unblock
	t.people.put(row)
	return outcome{}
}

// unbind detaches a person's identity from their name and revokes their sign-in tokens. The name
// stays reserved. p can be nil.
func (t *txn) unbind(p *model.Person) {
	if p != nil {
		row := *p
		row.Subject = ""
		t.revokeSignIns(row)
	}
}
