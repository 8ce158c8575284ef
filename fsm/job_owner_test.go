package fsm

import (
	"testing"

	"rcd/model"
)

func TestOnlyAPossibleOwnerIsToldToUseAnotherToken(t *testing.T) {
	for _, c := range []struct{ owner, caller, by, want string }{
		{"user=cat", "user=bob", "bob", "job j-1 belongs to cat; ask cat or an administrator"},
		{"user=cat", "client:1", "bob", "job j-1 belongs to cat; ask cat or an administrator"},
		{"user=cat", "client:1", "cat", "job j-1 was submitted by cat with another token; use that token, or ask an administrator"},
		{"client:1", "user=catherine", "catherine", "job j-1 belongs to cat; if that is you, use the token that submitted it, else ask them or an administrator"},
		{"client:1", "client:1", "bob", "job j-1 belongs to cat; if that is you, use --as cat, else ask them or an administrator"},
	} {
		j := &model.Job{Number: 1, Identity: c.owner, JobSpec: model.JobSpec{Submitter: "cat"}}
		if got := NotOwnerAs(j, c.caller, c.by); got != c.want {
			t.Errorf("owner %s, caller %s as %s: got %q, want %q", c.owner, c.caller, c.by, got, c.want)
		}
	}
}
