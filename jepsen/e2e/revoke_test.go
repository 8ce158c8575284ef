package e2e

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestARevokedNameReturnsOnlyToTheSameUser(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	create := []string{"token", "create", "--role", "client", "--name", "eve", "--secret"}
	c.MustRC(create...)
	c.MustRC("token", "revoke", "eve")
	stdout, refusal, code := c.exitOf("", create...)
	_, flag, advised := strings.Cut(refusal, " add ")
	if code == 0 || stdout != "" || !advised {
		t.Fatalf("exit code %d, want a refusal that names a flag: %s%s", code, stdout, refusal)
	}
	token := strings.TrimSpace(c.MustRC(append(create, strings.Fields(flag)[0])...))
	cmd, _, stderr := c.RC(t.Context(), "whoami")
	cmd.Env = c.Env(token)
	if err := cmd.Run(); err != nil {
		t.Errorf("the new token does not work: %v\n%s", err, stderr)
	}
}

func TestARevocationNamesTheWorkThatContinues(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	var token struct{ ID, Token string }
	for range 2 {
		if err := json.Unmarshal([]byte(c.MustRC("token", "create", "--role", "client", "--name", "eve", "--secret", "-o", "json")), &token); err != nil {
			t.Fatal(err)
		}
	}
	for _, command := range []string{"run", "run", "service set llm"} {
		cmd, _, stderr := c.RC(t.Context(), strings.Fields(command+" --detach -d box:gpu0 -- sleep 300")...)
		cmd.Env = c.Env(token.Token)
		if err := cmd.Run(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, stderr)
		}
	}
	_, warning, code := c.exitOf("", "token", "revoke", token.ID)
	_, flags, advised := strings.Cut(warning, "rc kill ")
	if code != 0 || !advised || !strings.Contains(warning, "j-2") || !strings.Contains(warning, "llm") {
		t.Fatalf("exit code %d, want 0 with the jobs, the service and rc kill: %s", code, warning)
	}
	c.MustRC(append([]string{"kill", "--reason", "has left"}, strings.Fields(flags)...)...)
	for _, id := range []string{"j-1", "j-2", "j-3"} {
		if stdout, stderr, _ := c.exitOf("", "wait", id); !strings.Contains(stdout+stderr, "has left") {
			t.Errorf("rc wait %s lacks the reason: %s%s", id, stdout, stderr)
		}
	}
	if _, warning, code = c.exitOf("", "token", "revoke", "eve"); code != 0 || strings.Contains(warning, "rc kill") {
		t.Errorf("exit code %d, want 0 and no advice without jobs: %s", code, warning)
	}
}
