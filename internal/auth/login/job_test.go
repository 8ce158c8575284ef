package login

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/auth/jobtoken"
)

func TestTheTokenOfAJobNeverReplacesALogin(t *testing.T) {
	if localController() != "" {
		t.Skip("a controller runs on this host")
	}
	pin := strings.Repeat("ab", 32)
	token := jobtoken.Token{Job: 1, Lease: 1, Secret: strings.Repeat("A", 26), Pin: pin, Addresses: []string{"c1:7400"}}.Text()
	const login = "{controller: 'mine:1', token: rc_ann}"
	for _, c := range []struct{ name, file, variable, value, controller, token string }{
		{name: "no login", controller: "c1:7400", token: token},
		{name: "a file without a token", file: "{controller: 'mine:1'}", controller: "c1:7400", token: token},
		{name: "a login", file: login, controller: "mine:1", token: "rc_ann"},
		{name: "a socket", file: "{controller: 'unix:/run/rc'}", controller: "unix:/run/rc"},
		{name: "a context", file: "{contexts: {far: {controller: 'far:1'}}}", variable: "RC_CONTEXT", value: "far", controller: "far:1"},
		{name: "another cluster", variable: "RC_CONTROLLER", value: "far:1", controller: "far:1"},
		{name: "selected in spite of a login", file: login, variable: "RC_TOKEN", value: token, controller: "c1:7400", token: token},
	} {
		path := filepath.Join(t.TempDir(), "config.yaml")
		if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		env := func(name string) string {
			return map[string]string{"RC_CONFIG": path, jobtoken.Env: token, c.variable: c.value}[name]
		}
		got := Load("", env, nil)
		if got.Err != nil || got.FileErr != nil || strings.Join(got.Controllers, ",") != c.controller || got.Token != c.token || (got.Pin.String() == pin) != (c.token == token) {
			t.Errorf("%s: %+v", c.name, got)
		}
		if got := OfJob(env); got.Err != nil || got.Token != token || got.Controllers[0] != "c1:7400" {
			t.Errorf("%s, as the job: %+v", c.name, got)
		}
	}
	if got := OfJob(func(string) string { return "" }); !errors.Is(got.Err, ErrNotInJob) {
		t.Errorf("outside of a job: %+v", got)
	}
}
