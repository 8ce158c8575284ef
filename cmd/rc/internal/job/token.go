package job

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"unicode"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/envfile"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Token is an environment variable for which envfile.IsToken is true, or a URL with a password. The
// whole URL is the value, because a password can be too short to mask.
type Token struct {
	Name  string
	value string
	// inShell is true if the user's shell exports the variable with this value.
	inShell bool
	// inJob is true if the job receives the variable with this value.
	inJob bool
	isURL bool
	// example is set for a URL that no variable has yet. It is the URL without its password, and Name
	// is a suggestion.
	example string
}

// urlEnv is the name that rc suggests for a URL with a password.
const urlEnv = "SECRET_URL"

// Unnamed reports whether the token is a URL that no variable has yet.
func (t Token) Unnamed() bool { return t.example != "" }

// Passable reports whether a job can receive the token as a secret under its own name.
func (t Token) Passable() bool {
	spec := model.JobSpec{Env: map[string]string{t.Name: t.value}, Secrets: []string{t.Name}}
	return isShellName(t.Name) && spec.CheckSecrets() == nil
}

// InJob reports whether the job receives the token under its name.
func (t Token) InJob() bool { return t.inJob }

func isShellName(name string) bool {
	const digits, letters = "0123456789", "_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	return strings.IndexAny(name, letters) == 0 && strings.Trim(name, letters+digits) == ""
}

// Tokens are the tokens that a submission must not reveal. No method returns or reports a value.
type Tokens []Token

// FindTokens returns the tokens among the shell's variables, given as NAME=VALUE, and the job's.
// Each value appears once, under the name that is the easiest to pass to the job.
func FindTokens(environ []string, env map[string]string) (tokens Tokens) {
	add := func(t Token) {
		isRandom := envfile.IsToken(t.Name, t.value)
		t.isURL = !isRandom && envfile.PasswordURLs(t.value) != nil
		if isRandom || t.isURL {
			tokens = append(tokens, t)
		}
	}
	for name, value := range env {
		add(Token{Name: name, value: value, inShell: slices.Contains(environ, name+"="+value), inJob: true})
	}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		add(Token{Name: name, value: value, inShell: true})
	}
	effort := func(t Token) int {
		switch {
		case !t.Passable():
			return 2
		case !t.inJob:
			return 1
		}
		return 0
	}
	// Longer values come first, because one token can contain another.
	slices.SortFunc(tokens, func(a, b Token) int {
		return cmp.Or(len(b.value)-len(a.value), strings.Compare(a.value, b.value), effort(a)-effort(b), strings.Compare(a.Name, b.Name))
	})
	return slices.CompactFunc(tokens, func(a, b Token) bool { return a.value == b.value })
}

// WithoutURLs returns the tokens for which envfile.IsToken is true.
func (tokens Tokens) WithoutURLs() Tokens {
	return slices.DeleteFunc(slices.Clone(tokens), func(t Token) bool { return t.isURL })
}

// In returns the tokens that appear in the texts, followed by the other URLs with a password.
func (tokens Tokens) In(texts ...string) Tokens {
	found := tokens.knownIn(texts...)
	for _, u := range envfile.PasswordURLs(strings.Join(texts, " ")) {
		covers := func(t Token) bool {
			inVariable := !t.Unnamed() && strings.Contains(t.value, u.Before+u.Password)
			return inVariable || t.value == u.Text() || t.value == u.Password
		}
		if slices.ContainsFunc(found, covers) {
			continue
		}
		name, taken := urlEnv, slices.Concat(tokens, found).Names()
		for n := 2; slices.Contains(taken, name); n++ {
			name = fmt.Sprintf("%s_%d", urlEnv, n)
		}
		found = append(found, Token{Name: name, value: u.Text(), isURL: true, example: u.Before + "PASSWORD" + u.After})
	}
	return found
}

// knownIn returns the tokens whose values appear in the texts, even if a shell has split a value at
// its white space.
func (tokens Tokens) knownIn(texts ...string) (found Tokens) {
	if len(tokens) == 0 {
		return nil
	}
	singleSpaced := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	all := singleSpaced(strings.Join(texts, " "))
	for _, t := range tokens {
		if strings.Contains(all, singleSpaced(t.value)) {
			found = append(found, t)
		}
	}
	return found
}

// Holders returns the sorted names of the variables in env that contain a token, such as a URL with
// a password. A job that has a token as a secret must have these as secrets too.
func (tokens Tokens) Holders(env map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(env)), func(name string) bool { return tokens.knownIn(env[name]) == nil })
}

// Check returns a usage error if a text that all users can read contains a token. what names the
// texts in the message.
func (tokens Tokens) Check(what string, texts ...string) error {
	found := tokens.In(texts...)
	if found == nil {
		return nil
	}
	return &failure.Usage{Text: fmt.Sprintf("%s; remove it there, and if a job needs it, %s", found.Revealed(what), found[0].secretAdvice())}
}

// CheckAxes is Check for the parameters of an array.
func (tokens Tokens) CheckAxes(each []wire.Axis) error {
	for _, axis := range each {
		if err := tokens.Check("--each", append([]string{axis.Name}, axis.Values...)...); err != nil {
			return err
		}
	}
	return nil
}

// CheckCommand is Check for a job's command.
func (tokens Tokens) CheckCommand(command []string) error {
	found := tokens.In(command...)
	if found == nil {
		return nil
	}
	return &failure.Usage{Text: found.Revealed("the command") + "; " + found[0].secretAdvice() + ", and let the job read the variable"}
}

// Revealed returns the start of the message that refuses these tokens in what.
func (tokens Tokens) Revealed(what string) string {
	if slices.ContainsFunc(tokens, Token.Unnamed) {
		return what + " contains a URL with a password, and other users could read it"
	}
	return fmt.Sprintf("%s contains the value of %s, and other users could read it", what, textfmt.Line(strings.Join(tokens.Names(), " and ")))
}

// Names returns the sorted names of the tokens.
func (tokens Tokens) Names() (names []string) {
	for _, t := range tokens {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Exports returns the command that exports the unnamed URLs, with PASSWORD in place of each
// password. It returns nil if there are none, or if the command would reveal one of the tokens.
func (tokens Tokens) Exports() (command []string) {
	for _, t := range tokens {
		if t.Unnamed() {
			command = append(command, t.Name+"="+t.example)
		}
	}
	named := slices.DeleteFunc(slices.Clone(tokens), Token.Unnamed)
	if command == nil || named.knownIn(command...) != nil {
		return nil
	}
	return append([]string{"export"}, command...)
}

func (t Token) secretAdvice() string {
	if t.Unnamed() {
		return fmt.Sprintf("export the whole URL as %s, pass it with --secret %[1]s", t.Name)
	}
	if !t.Passable() {
		return "export it under another name for --secret"
	}
	return "pass it with --secret " + t.Name
}

// Script returns a line for sh -c that runs command, with variables in place of the tokens. It
// returns "" if the job, whose variables are env, could not get the same values from them.
func (tokens Tokens) Script(command []string, env map[string]string) string {
	for _, t := range tokens {
		own, set := env[t.Name]
		if replaced := set && own != t.value; replaced || !t.Passable() || strings.ContainsFunc(t.value, unicode.IsSpace) {
			return ""
		}
	}
	if isPlainScript(command) {
		return tokens.expand(command[2], func(text string) string { return text })
	}
	words := []string{"exec"} // so that the program receives the job's signals
	for _, word := range command {
		words = append(words, tokens.expand(word, textfmt.ShellWord))
	}
	return strings.Join(words, " ")
}

// isPlainScript reports whether command is sh -c with a script that has no quotes, escapes,
// expansions or here-documents, so that a variable can be inserted anywhere.
func isPlainScript(command []string) bool {
	return len(command) == 3 && path.Base(command[0]) == "sh" && command[1] == "-c" && !strings.ContainsAny(command[2], "'\"\\`$<")
}

// Line returns words as a line for the user's shell, with variables in place of the tokens. It
// returns "" if the line would reveal a token, or cannot be printed on one line.
func (tokens Tokens) Line(words []string) string {
	if slices.ContainsFunc(tokens.In(words...), func(t Token) bool { return !t.inShell || !isShellName(t.Name) }) {
		return ""
	}
	var quoted []string
	for _, word := range words {
		quoted = append(quoted, tokens.expand(word, textfmt.ShellWord))
	}
	line := strings.Join(quoted, " ")
	if tokens.In(line) != nil || line != textfmt.Line(line) {
		return ""
	}
	return line
}

// expand returns text with "$NAME" in place of each token, and the rest passed through quote.
func (tokens Tokens) expand(text string, quote func(string) string) string {
	rest := func(part string) string {
		if part == "" {
			return ""
		}
		return tokens.expand(part, quote)
	}
	for _, t := range tokens {
		if before, after, found := strings.Cut(text, t.value); found {
			return rest(before) + `"$` + t.Name + `"` + rest(after)
		}
	}
	return quote(text)
}

// checkTokens refuses a submission with a token in a field that all users can read. A job's
// variables and setup are private.
func (r *Tracker) checkTokens(o client.SubmitOptions) error {
	var each []wire.Axis
	if r.Members != nil {
		each = r.Members.Each
	}
	if r.again != nil {
		o, each = r.again.changedOptions(o), r.again.Members.Each
	}
	options := slices.Concat([]string{o.Cwd, o.Image, valueOf(o.Entrypoint), o.Selector, o.DeviceID}, o.Mounts, o.Results, o.From, o.Notify)
	if s := r.Service; s != nil {
		options = append(options, s.Name, s.Options.Ready)
	}
	tokens := FindTokens(os.Environ(), o.Env)
	return cmp.Or(
		tokens.CheckCommand(o.Command), tokens.Check("the name", o.Name), tokens.Check("the reason", o.Reason),
		tokens.CheckAxes(each), tokens.Check("an option", options...),
	)
}

// changedOptions returns the public fields that the changes set, and the command that the new job
// will have. earlier is the result of Repeat.
func (a *Again) changedOptions(earlier client.SubmitOptions) client.SubmitOptions {
	c := &a.Changes
	o := client.SubmitOptions{
		Command: c.Command, Env: c.Env, Name: valueOf(c.Name), Cwd: valueOf(c.Cwd), Image: valueOf(c.Image), Entrypoint: c.Entrypoint,
		Selector: c.Selector, DeviceID: c.DeviceID, Mounts: valueOf(c.Mounts), Results: valueOf(c.Results), From: valueOf(c.From), Notify: valueOf(c.Notify),
	}
	if len(o.Command) == 0 {
		o.Command = earlier.Command
	}
	return o
}

func valueOf[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// CheckPublic is Tokens.Check with the tokens of rc's environment, for texts outside a submission.
func CheckPublic(what, text string) error { return FindTokens(os.Environ(), nil).Check(what, text) }
