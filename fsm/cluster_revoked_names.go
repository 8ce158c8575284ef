package fsm

import (
	"cmp"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// A user's jobs, results, services, groups and Unix account belong to the name, and outlive its
// tokens. This file records the names whose access was revoked, so that an administrator cannot give
// one to somebody else by accident.

// maxRevokedNames limits the recorded names. A revocation must never fail, so the oldest name is
// forgotten instead.
const maxRevokedNames = 10_000

// revokedName is a user name that a revocation left without a valid token, and that has not had one
// since.
type revokedName struct {
	Name     string `cbor:"1,keyasint"`
	UptimeMS int64  `cbor:"2,keyasint"` // of the revocation
}

// isUserToken reports whether a row is the token of a user. A join code gives no access until it is
// exchanged.
func isUserToken(row *model.Token) bool { return row.Uses == 0 && row.Role.IsUser() }

// activeUsers returns the user names that have a valid token.
func (v *View) activeUsers() map[string]bool {
	active := map[string]bool{}
	for _, row := range v.tokens.scan {
		if isUserToken(row) && !row.Expired(v.UptimeMS()) {
			active[row.Name] = true
		}
	}
	return active
}

// recordRevokedNames records those of the names that have no valid token left.
func (t *txn) recordRevokedNames(names ...string) {
	if t.meta.Feature < command.LevelRevokedNames {
		return
	}
	active := t.activeUsers()
	for _, name := range names {
		if !active[name] {
			t.revoked.put(revokedName{Name: name, UptimeMS: t.UptimeMS()})
		}
	}
	if excess := t.revoked.len() - maxRevokedNames; excess > 0 {
		rows := t.revoked.all()
		slices.SortStableFunc(rows, func(a, b *revokedName) int { return cmp.Compare(a.UptimeMS, b.UptimeMS) })
		for _, row := range rows[:excess] {
			t.revoked.remove(row.Name)
		}
	}
}

// isFormerUser reports whether a name is not recorded as revoked, although a new token would inherit
// something. Such a user can be revoked even after their last token has expired and been deleted.
func (v *View) isFormerUser(name string) bool {
	if v.meta.Feature < command.LevelRevokedNames || v.revoked.get(name) != nil {
		return false
	}
	for _, j := range v.jobs.scan {
		if j.Identity == model.UserScope(name) {
			return true
		}
	}
	for _, s := range v.services.scan {
		sharedWith := name != model.ShareAll && slices.Contains(s.Share, name)
		if sharedWith || s.Identity == model.UserScope(name) {
			return true
		}
	}
	for _, u := range v.usage.scan { // it outlasts the jobs, like the files on the hosts
		if u.By == model.UsageByUser && u.Name == name {
			return true
		}
	}
	return slices.ContainsFunc(v.Groups(), func(g *model.Group) bool { return g.Has(name) })
}

// revokedNameLike returns the revoked name whose data a new credential for name would inherit, or
// "". It ignores case, as the user databases of some hosts do.
func (v *View) revokedNameLike(name string) string {
	if v.meta.Feature < command.LevelRevokedNames || v.activeUsers()[name] {
		return ""
	}
	if v.revoked.get(name) != nil {
		return name
	}
	for other := range v.revoked.scan {
		if strings.EqualFold(name, other) {
			return other
		}
	}
	for other, p := range v.people.scan {
		if p.Blocked && strings.EqualFold(name, other) { // the block may date from an earlier feature level
			return other
		}
	}
	return ""
}

// checkNameReuse rejects a new credential for a revoked name, unless it is for the same user.
func (v *View) checkNameReuse(name string, sameUser bool) outcome {
	revoked := v.revokedNameLike(name)
	switch {
	case sameUser, revoked == "":
		return outcome{}
	case revoked != name:
		return reject(command.NameRevoked, "the user %q was revoked, and hosts that ignore case would give %q the same Unix account; "+
			"choose another name, or if this is the same user, use %[1]q and add --same-user", revoked, name)
	}
	return reject(command.NameRevoked, "the user %q was revoked, and whoever gets this name inherits their jobs, files, groups and services; "+
		"choose another name, or if this is the same user, add --same-user", name)
}
