package login

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/auth/jobtoken"
)

func TestAJobUsesNoLoginOfAnotherPerson(t *testing.T) {
	if localController() != "" {
		t.Skip("a controller runs on this host")
	}
	pin, otherPin := strings.Repeat("ab", 32), strings.Repeat("cd", 32)
	ofJob := jobtoken.Token{Job: 1, Lease: 1, Secret: strings.Repeat("A", 26), Pin: pin, Addresses: []string{"c1:7400"}}.Text()
	const stored = "rc_stored"
	errOutage := errors.New("no controller responds")
	for name, test := range map[string]struct {
		owner, flag              string
		reported                 string // by the cluster
		shared, outside, foreign bool   // the account; no job; the login is for another cluster
		outage                   error
		token                    string // "": an error
		requests                 int    // of two calls
	}{
		"its own":                         {owner: "ann", shared: true, token: stored},
		"another's":                       {owner: "bob", shared: true, token: ofJob},
		"another's, selected":             {owner: "bob", shared: true, flag: "lab"},
		"another's, for another cluster":  {owner: "bob", shared: true, foreign: true, token: ofJob},
		"outside of a job":                {owner: "bob", outside: true, token: stored},
		"its own, of an earlier version":  {reported: "ann", shared: true, token: stored, requests: 1},
		"another's, of an earlier one":    {reported: "bob", shared: true, token: ofJob, requests: 1},
		"revoked":                         {shared: true, token: ofJob, requests: 2},
		"unknown during an outage":        {shared: true, outage: errOutage, requests: 2},
		"private, another name":           {owner: "bob", token: ofJob},
		"private, another name, selected": {owner: "bob", flag: "lab", token: stored},
		"private, for another cluster":    {owner: "ann.lee", foreign: true, token: stored},
		"private, of an earlier version":  {token: stored},
	} {
		variables := map[string]string{"RC_CONFIG": filepath.Join(t.TempDir(), "config.yaml"), "RC_SUBMITTER": "ann"}
		env := func(name string) string { return variables[name] }
		login := Cluster{Controllers: addresses{"c2:7400"}, Token: stored, CAPin: pin, Owner: test.owner}
		if !test.outside {
			variables[jobtoken.Env] = ofJob
		}
		if test.shared {
			variables[jobtoken.SharedAccountEnv] = "1"
		}
		if test.foreign {
			login.CAPin = otherPin
		}
		if err := Store(LoginsPath(env), File{Contexts: map[string]Cluster{"lab": login}, CurrentContext: "lab"}); err != nil {
			t.Fatal(err)
		}
		requests := 0
		identify := func(Config) (string, error) {
			requests++
			return test.reported, test.outage
		}
		for range 2 {
			got := Load(test.flag, env, identify)
			wrongToken := got.Err == nil && got.Token != test.token
			if (got.Err != nil) != (test.token == "") || wrongToken || got.FileErr != nil {
				t.Errorf("%s: %+v, want the token %q", name, got, test.token)
			}
		}
		if requests != test.requests {
			t.Errorf("%s: %d requests, want %d", name, requests, test.requests)
		}
	}
}
