package mcp

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/auth/mask"
	"rcd/internal/text/textfmt"
)

// secrets are the variables of rc mcp --secret. The tools take no other value from the environment of rc, and no
// argument can name one, so a model neither sends nor receives a value.
type secrets struct {
	names  []string // sorted
	values map[string]string
	mask   *mask.Set
}

// PassSecrets makes each job of the tool run get these variables of rc's environment as secrets. Call it before the
// first tool. If one is missing or invalid, each tool reports that, because no agent sees the stderr of this server.
func (t *Tools) PassSecrets(names []string) {
	spec, err := job.TakeSecrets(names, map[string]string{})
	if err != nil {
		t.err = cmp.Or(t.err, err)
		return
	}
	values := spec.SecretValues()
	for _, value := range spec.SecretValues() { // tools make a text printable before it is masked
		values = append(values, strings.TrimSpace(textfmt.Lines(value)))
	}
	t.secrets = secrets{names: spec.Secrets, values: spec.Env, mask: mask.New(values)}
}

// guide returns a line for the instructions of the server, or "".
func (s *secrets) guide() string {
	if len(s.names) == 0 {
		return ""
	}
	return "\nEach command receives these secret environment variables: " + strings.Join(s.names, ", ") + ". Use them by name; output shows asterisks for their values."
}

// addTo returns a job with the secrets. It does not change the environment of o.
func (s *secrets) addTo(o client.SubmitOptions) (client.SubmitOptions, error) {
	if len(s.names) == 0 {
		return o, nil
	}
	if err := checkNotInEnv(s.names, o.Env); err != nil {
		return o, err
	}
	env := maps.Clone(s.values)
	maps.Copy(env, o.Env)
	o.Env, o.Secrets = env, s.names
	return o, nil
}

// value is the job.Again.Secret of the tool again.
func (s *secrets) value(id, name string) (string, error) {
	if !slices.Contains(s.names, name) {
		return "", &failure.Usage{Text: fmt.Sprintf("%s had the secret %s, which this server does not pass; ask the user to start it as: rc mcp --secret %[2]s", id, name)}
	}
	return s.values[name], nil
}

// checkNotInEnv refuses an argument env that sets one of these secrets.
func checkNotInEnv(names []string, env map[string]string) error {
	for _, name := range names {
		if _, set := env[name]; set {
			return &failure.Usage{Text: fmt.Sprintf("env: %s is a secret, whose value only this server can pass; omit it", name)}
		}
	}
	return nil
}

// checkCommandTokens refuses a token in the argument command, with advice that an agent can follow.
// env has the job's variables.
func checkCommandTokens(command string, env map[string]string) error {
	found := job.FindTokens(os.Environ(), env).In(command)
	if found == nil {
		return nil
	}
	token := found[0]
	advice := fmt.Sprintf(`write "$%s" in its place`, token.Name)
	switch {
	case token.Unnamed():
		advice = fmt.Sprintf(`pass the whole URL as %s in env, which other users cannot read, and %s`, token.Name, advice)
	case !token.Passable():
		advice = "ask the user to export it under another name for rc mcp --secret"
	case !token.InJob():
		advice += "; the job receives the variable if the user starts this server with rc mcp --secret " + token.Name
	}
	return &failure.Usage{Text: found.Revealed("the command") + "; " + advice}
}
