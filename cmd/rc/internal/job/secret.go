package job

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/auth/mask"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// TakeSecrets adds the variables of --secret to env from the environment of rc, unless env has them. It returns a
// specification with only these, whose checks find their values in other texts.
func TakeSecrets(names []string, env map[string]string) (*model.JobSpec, error) {
	refuse := func(format string, args ...any) (*model.JobSpec, error) {
		return nil, &failure.Usage{Text: fmt.Sprintf(format, args...)}
	}
	for _, name := range names {
		if _, set := env[name]; set {
			continue
		}
		if value, set := os.LookupEnv(name); set {
			env[name] = value
			continue
		}
		if meant := variableWith(name); meant != "" {
			return refuse("--secret was given the value of %s; write the name without $", meant)
		}
		if name == "" || strings.Contains(name, "=") {
			return refuse("--secret takes only a name, so that the value stays out of your shell's history; export the variable, or add --env-file")
		}
		return refuse("--secret %.100q: your environment has no such variable; export it, or add --env-file", name)
	}
	secrets := &model.JobSpec{Env: map[string]string{}, Secrets: slices.Compact(slices.Sorted(slices.Values(names)))}
	for _, name := range names {
		if env[name] == "" {
			return refuse("the secret %.100s is empty; give it a value, or remove it from the env-file or --env that replaces your variable", name)
		}
		secrets.Env[name] = env[name]
	}
	if err := secrets.CheckSecrets(); err != nil {
		return refuse("%v", err)
	}
	return secrets, nil
}

// UnmaskedSecrets returns the sorted names of the variables that seem to be secrets, and that --secret
// would accept in addition to these secrets. A variable that contains such a value counts, too, such
// as a URL with a password: a submit is refused without it. The guess includes weak passwords, which
// are not tokens, so use it only to advise or to hide, never to refuse or to change a job's logs.
func UnmaskedSecrets(env map[string]string, secrets []string) (names []string) {
	all := slices.Sorted(maps.Keys(env))
	add := func(name string) {
		if len(secrets)+len(names) >= model.MaxSecrets || slices.Contains(secrets, name) || slices.Contains(names, name) {
			return
		}
		alone := model.JobSpec{Env: map[string]string{name: env[name]}, Secrets: []string{name}}
		if alone.CheckSecrets() == nil {
			names = append(names, name)
		}
	}
	for _, name := range all {
		if mask.IsSecretName(name) && !seemsPublic(env[name]) && !isLookupKey(name, env[name]) {
			add(name)
		}
	}
	for _, secret := range slices.Clone(names) {
		for _, name := range all {
			if strings.Contains(env[name], strings.TrimSpace(env[secret])) {
				add(name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// isLookupKey reports whether a variable is like METRIC_KEY=val_loss. A generated key is longer, or
// has digits or capitals.
func isLookupKey(name, value string) bool {
	const shortestGenerated = 16
	use, isKey := strings.CutSuffix(strings.ToUpper(name), "_KEY")
	grantsAccess := slices.ContainsFunc([]string{"API", "ACCESS", "SECRET"}, func(word string) bool { return strings.Contains(use, word) })
	isWords := len(value) < shortestGenerated && strings.Trim(value, "abcdefghijklmnopqrstuvwxyz_/.") == ""
	return isKey && isWords && !grantsAccess
}

// seemsPublic reports whether a value is a placeholder, a token of a language model such as
// <|endoftext|>, or the path of a key. Base64 can begin with a slash, but has no point.
func seemsPublic(value string) bool {
	between := func(first, last string) bool {
		return strings.HasPrefix(value, first) && strings.HasSuffix(value, last)
	}
	isAxis := between("{", "}") && !strings.Contains(value, ":")
	isPath := strings.HasPrefix(strings.TrimLeft(value, "~."), "/") && strings.Contains(value, ".")
	return between("<", ">") || isAxis || isPath
}

// UnmaskedText returns the risk of a result of UnmaskedSecrets, without the next step.
func UnmaskedText(names []string) string {
	return fmt.Sprintf("if the job prints %s, the value is not masked in its logs", strings.Join(names, " or "))
}

// variableWith returns the name of a variable of rc's environment that has this value, or "".
func variableWith(value string) string {
	for _, pair := range os.Environ() {
		if name, is, _ := strings.Cut(pair, "="); is == value && value != "" {
			return name
		}
	}
	return ""
}

// CheckSecretsUnshown refuses a command or flags --each that contain a value of the result of TakeSecrets.
func CheckSecretsUnshown(secrets *model.JobSpec, command, each []string) error {
	if err := cmp.Or(secrets.CheckNotShownBy(&model.JobSpec{Command: command}), secrets.CheckNoSecretIn("--each", each...)); err != nil {
		return &failure.Usage{Text: err.Error()}
	}
	return nil
}

// SecretOfShell is the Again.Secret of rc again.
func SecretOfShell(id, name string) (string, error) {
	value, set := os.LookupEnv(name)
	if !set {
		return "", &failure.Usage{Text: fmt.Sprintf("%s had the secret %s, and your environment has no such variable; export it, add --env-file, or remove it with --unset %[2]s", id, textfmt.Line(name))}
	}
	return value, nil
}

// addSecrets adds the secrets of the earlier job to the changes, unless these replace or remove them.
func (r *Tracker) addSecrets(a *Again, earlier *wire.Job) (err error) {
	c := &a.Changes
	a.secrets, a.reread = slices.Concat(earlier.Secrets, c.Secrets), map[string]secretFile{}
	for _, name := range earlier.Secrets {
		if _, given := c.Env[name]; given || slices.Contains(c.UnsetEnv, name) {
			continue
		}
		value := r.rereadSecret(a, name)
		if value == "" {
			if value, err = a.Secret(a.ID, name); err != nil {
				return err
			}
		}
		env := map[string]string{name: value}
		maps.Copy(env, c.Env)
		c.Env, c.Secrets = env, append(slices.Clip(c.Secrets), name)
	}
	return nil
}

// warnOfSharedAccount reports the hosts on which other users could read the secrets of a submit.
func (r *Tracker) warnOfSharedAccount(job *wire.Job) {
	var hosts []string
	if job != nil {
		hosts = job.SharedHosts
	} else if r.Service != nil {
		hosts = r.Service.Result.SharedHosts
	} else if r.Array != nil {
		hosts = r.Array.SharedHosts
	}
	if len(hosts) == 0 {
		return
	}
	where := "host " + hosts[0]
	if len(hosts) > 1 {
		where = fmt.Sprintf("%d hosts, such as %s", len(hosts), hosts[0])
	}
	r.emit(Warning{Text: fmt.Sprintf("other users can read the secrets on %s, where jobs share an account; to avoid that, use a personal login and --select '%s!=%s'",
		where, model.AccountLabel, model.AccountShared)})
}
