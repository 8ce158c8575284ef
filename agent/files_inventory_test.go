package agent

import (
	"testing"

	"rcd/agent/config"
	"rcd/agent/peruser"
	"rcd/model"
)

func TestOnlyASharedAccountTrustsTheNameOfAVolumesDirectory(t *testing.T) {
	configured := map[string]config.Account{
		config.RunAsPerUser: {PerUser: true}, config.RunAsSubmitter: {}, "rc-jobs": {Name: "rc-jobs"},
	}
	const longName = "Bob Smith"
	hashed := peruser.NameOf(model.UserScope(longName))
	for _, c := range []struct{ account, named, want string }{
		{"rc-jobs", "ann", "ann"},
		{"rc-token_0123abc", "ann", "ann"},
		{"rc-bob", "ann", "bob"},
		{"bob", "ann", "bob"},
		{hashed, longName, longName},
		{hashed, "ann", hashed},
	} {
		got := c.named
		if userOf := volumeUserOf(configured, c.account); userOf != nil {
			got = userOf(c.named)
		}
		if got != c.want {
			t.Errorf("rc-volumes/%s in %s: got %q, want %q", c.named, c.account, got, c.want)
		}
	}
}
