package main

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/envfile"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

func isAssignment(word string) bool {
	name, _, assigns := strings.Cut(word, "=")
	return assigns && name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// takeAssignments removes the words such as LR=0.5 in front of a program from the words before and behind --,
// and returns them. Without a program, they may be the arguments of an image.
func takeAssignments(before, behind *[]string, each []string) []string {
	words := slices.Concat(*before, *behind)
	program := slices.IndexFunc(words, func(word string) bool { return !isAssignment(word) })
	if program <= 0 || strings.HasPrefix(words[program], "-") {
		return nil
	}
	name, _, _ := strings.Cut(words[0], "=")
	if len(*before) > 0 && slices.ContainsFunc(each, func(axis string) bool { return strings.HasPrefix(axis, name+"=") }) {
		return nil // the shell has expanded --each seed={0..2}, which a later check reports
	}
	n := min(program, len(*before))
	*before, *behind = (*before)[n:], (*behind)[program-n:]
	return words[:program]
}

// A .env file is usually written for the user's own machine. These warnings name what has another
// effect in a cluster. They are also printed with -o json.

// leaveOutGPUs removes the variables that select GPUs from those of a file, and names them.
func (a *app) leaveOutGPUs(path string, variables map[string]string) {
	var names []string
	for name := range variables {
		if envfile.SelectsGPUs(name) {
			names = append(names, name)
			delete(variables, name)
		}
	}
	if names == nil {
		return
	}
	slices.Sort(names)
	_, _ = fmt.Fprintf(a.stderr, "rc: warning: --env-file %q: ignored %.200s, because the lease selects the GPUs; only --env overrides that\n",
		path, strings.Join(names, ", "))
}

// warnOfVariables names the secrets that the job does not get, or gets without protection.
func (v *runCmd) warnOfVariables(a *app, env map[string]string) {
	a.adviseSecrets(env, v.Secret)
	if v.project == nil {
		return
	}
	for _, name := range v.project.Emptied {
		if !slices.Contains(v.Env, name+"=") && !slices.Contains(v.Env, name) {
			_, _ = fmt.Fprintf(a.stderr, "rc: warning: %s is empty in --env-file, so the job does not get this secret of %s; remove that line, or give it the value\n",
				name, project.FileName)
		}
	}
}

// adviseSecrets names the variables that seem to be secrets, and are not among these.
func (a *app) adviseSecrets(env map[string]string, secrets []string) {
	if names := job.UnmaskedSecrets(env, secrets); names != nil {
		text := fmt.Sprintf("%s; add --secret %s", job.UnmaskedText(names), textfmt.ShellWord(strings.Join(names, ",")))
		_, _ = fmt.Fprintf(a.stderr, "rc: warning: %s\n", a.layOut(a.stderr, suggest.Text(text)))
	}
}
