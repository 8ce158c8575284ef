package peruser

import (
	"fmt"
	"slices"
	"testing"
)

func TestOnlyAccountsThatRCCreatedAndNeverExpiredAreExpired(t *testing.T) {
	ann := accountOf("user=ann")
	for _, test := range []struct {
		what, name string
		uid, gid   uint32
		comment    string
		want       bool
	}{
		{"a created account", ann.name, ann.id, ann.id, ann.mark, true},
		{"one with a room number", ann.name, ann.id, ann.id, ann.mark + ",12,,", true},
		{"one that was expired", ann.name, ann.id, ann.id, ann.mark + ",expired once", false},
		{"another comment", ann.name, ann.id, ann.id, "Ann", false},
		{"another name", "ann", ann.id, ann.id, ann.mark, false},
		{"a lower ID", ann.name, FirstID - 1, FirstID - 1, ann.mark, false},
		{"a higher ID", ann.name, FirstID + idCount, FirstID + idCount, ann.mark, false},
		{"another group", ann.name, ann.id, 100, ann.mark, false},
	} {
		passwd := fmt.Sprintf("root:x:0:0:root:/root:/bin/sh\n+\n\n%s:x:%d:%d:%s:/home/ann:/bin/sh\n", test.name, test.uid, test.gid, test.comment)
		var want []passwdEntry
		if test.want {
			want = []passwdEntry{{ann, test.comment}}
		}
		if got := neverExpiredIn(passwd); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", test.what, got, want)
		}
	}
}
