package samepath

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestAGroupIsPrivateOnlyWithoutOtherMembers(t *testing.T) {
	const annEntry = "ann:x:1000:1000:::\n"
	own := unix.Stat_t{Uid: 1000, Gid: 1000}
	for name, c := range map[string]struct {
		dir           unix.Stat_t
		users, groups string
		want          bool
	}{
		"different IDs":          {unix.Stat_t{Uid: 1000, Gid: 1001}, "ann:x:1000:1001:::\n", "root:x:0:\nann:x:1001:\n", true},
		"only member":            {own, annEntry, "ann:x:1000:ann\n", true},
		"other member":           {own, annEntry, "ann:x:1000:bob\n", false},
		"other primary member":   {own, "bob:x:1001:1000:::\n" + annEntry, "ann:x:1000:\n", false},
		"other name":             {own, annEntry, "users:x:1000:\n", false},
		"LDAP":                   {own, "", "", true},
		"LDAP, shared group":     {unix.Stat_t{Uid: 1000, Gid: 513}, "", "", false},
		"LDAP, root's directory": {unix.Stat_t{Gid: 1000}, "", "", false},
		"LDAP, setgid directory": {unix.Stat_t{Uid: 1000, Gid: 1000, Mode: unix.S_ISGID}, "", "", false},
	} {
		if got := hasPrivateGroup(c.dir, 1000, c.users, c.groups); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
