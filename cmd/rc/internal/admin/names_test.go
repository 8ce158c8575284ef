package admin

import (
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestANameIsInUseWhileAUserCanLogInWithIt(t *testing.T) {
	now := time.Now()
	later := now.Add(time.Hour)
	tokens := []wire.Token{
		{ID: "t-1", Name: "ann", Role: "client"}, {ID: "t-2", Name: "bob", Role: "admin", Uses: 1, ExpiresAt: &later},
		{ID: "t-3", Name: "ci", Role: "client", ExpiresAt: &now}, {ID: "t-4", Name: "box", Role: "agent"},
	}
	people := []wire.Person{{Name: "zoe", Access: wire.AccessLapsed}, {Name: "eve", Access: wire.AccessBlocked}}
	for name, want := range map[string]string{"ann": "t-1", "Ann": "t-1", "bob": "t-2", "zoe": "zoe", "ci": "", "box": "", "eve": "", "new": ""} {
		if got := UseOfName(name, tokens, people, now); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("the use of %s is %q, want %q", name, got, want)
		}
	}
}
