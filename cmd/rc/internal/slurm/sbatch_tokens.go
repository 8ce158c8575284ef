package slurm

import (
	"errors"
	"strings"

	"rcd/cmd/rc/internal/job"
)

// checkTokens refuses a token in a job's name. The script and its arguments need no check, because
// only the job's owner can read them.
func (c *Call) checkTokens(r *submission) error {
	env := map[string]string{}
	for _, pair := range r.Env {
		name, value, _ := strings.Cut(string(pair), "=")
		env[name] = value
	}
	if found := job.FindTokens(c.Environ, env).In(r.Name); found != nil {
		return errors.New(found.Revealed("the job name") + "; choose another one with --job-name")
	}
	return nil
}
