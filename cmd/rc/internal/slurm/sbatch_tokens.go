package slurm

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/job"
)

// checkTokens refuses a token in the name or the command line of a job. Slurm has no --secret, so
// the job reads the variable from its exported environment. options are those of the command line.
func (c *Call) checkTokens(r *submission, options []given) error {
	env := map[string]string{}
	for _, pair := range r.Env {
		name, value, _ := strings.Cut(string(pair), "=")
		env[name] = value
	}
	tokens := job.FindTokens(c.Environ, env)
	if found := tokens.In(r.Name); found != nil {
		return errors.New(found.Revealed("the job name") + "; choose another one with --job-name")
	}
	found := tokens.In(r.command...)
	if found == nil {
		return nil
	}
	problem := found.Revealed("the command")
	switch {
	case slices.ContainsFunc(found, func(t job.Token) bool { return !t.Passable() }):
		return errors.New(problem + "; export it under another name, and let the job read that variable")
	case slices.ContainsFunc(found, func(t job.Token) bool { return !t.InJob() }):
		return fmt.Errorf("%s; add %s to --export, and let the job read the variable", problem, strings.Join(found.Names(), ","))
	}
	advice := "the job inherits the variable, so let the job read it"
	if line := tokens.Line(c.withScript(r, options, found.Script(r.command, env))); line != "" {
		advice += ": " + line
	}
	return errors.New(problem + "; " + advice)
}

// withScript returns the command line with a shell script in place of the command of srun or --wrap.
// It returns nil without a script, and for the arguments of a batch script.
func (c *Call) withScript(r *submission, options []given, script string) []string {
	isWrap := func(o given) bool { return o.long == "wrap" }
	if replaceable := r.Attached || slices.ContainsFunc(options, isWrap); script == "" || !replaceable {
		return nil
	}
	words := []string{"rc"} // the links with Slurm's names may not be installed
	if c.Context != "" {
		words = append(words, "--context", c.Context)
	}
	words = append(words, c.Name)
	for _, o := range options {
		if !isWrap(o) {
			words = append(words, o.word())
		}
	}
	if r.Attached {
		return append(words, "sh", "-c", script)
	}
	return append(words, "--wrap", script)
}
