package samepath

import (
	"os/user"
	"testing"
)

func TestAGroupIsPrivateOnlyWithoutOtherMembers(t *testing.T) {
	for _, c := range []struct {
		gid, file string
		want      bool
	}{
		{"1001", "root:x:0:\nann:x:1001:\n", true},
		{"1000", "ann:x:1000:ann\n", true},
		{"1000", "ann:x:1000:bob\n", false},
		{"1000", "users:x:1000:\n", false},
		{"1000", "", true},
		{"513", "", false},
	} {
		if got := isPrivateGroup(user.User{Username: "ann", Uid: "1000", Gid: c.gid}, c.file); got != c.want {
			t.Errorf("group %s in %q: got %v, want %v", c.gid, c.file, got, c.want)
		}
	}
}
