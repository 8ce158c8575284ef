package slurm

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/model"
)

// setSetup translates --setup, --local-packages and --rebuild.
func (r *submission) setSetup(s *sbatchSettings) {
	r.setup, r.rebuild = model.CleanSetup(s.text("setup")), s.has("rebuild")
	if s.has("local-packages") {
		r.setup = joboption.SetupForPackages(r.setup, "")
	}
	switch {
	case s.has("local-packages") && !s.has("sync"):
		s.reject("local-packages", errors.New("local packages require uploaded project files; add --sync=DIR"))
	case r.setup == "" && r.rebuild:
		s.reject("rebuild", errors.New("the job has no setup commands; add --setup"))
	case r.setup != "" && !s.has("sync"):
		s.reject("setup", errors.New("setup commands require uploaded project files; add --sync=DIR"))
	case r.array.indexes != nil:
		if err := model.CheckSetupOfArray(r.setup, []model.Axis{{Name: runner.TaskAxis}}); err != nil {
			s.reject("setup", err)
		}
	}
}

// ofHost are variables whose value on the submitter's machine would break a build.
var ofHost = []string{"PATH", "HOME", "USER", "LOGNAME", "PWD", "TMPDIR", "VIRTUAL_ENV", "UV_PROJECT_ENVIRONMENT", "UV_NO_SYNC"}

// addSetup adds the set-up to a job. The host builds before the payload is read, so the exported variables on
// which an environment depends also become variables of the job.
func (r *submission) addSetup(o *client.SubmitOptions) {
	o.Setup, o.Rebuild = r.setup, r.rebuild
	if r.setup == "" {
		return
	}
	var named []string
	for _, m := range regexp.MustCompile(`\$\{?(\w+)`).FindAllStringSubmatch(r.setup, -1) {
		named = append(named, m[1])
	}
	env := map[string]string{}
	for _, pair := range r.Env {
		name, value, _ := strings.Cut(string(pair), "=")
		counts := strings.HasPrefix(name, "PIP_") || strings.HasPrefix(name, "UV_") || slices.Contains(named, name)
		if counts && !slices.Contains(ofHost, name) {
			env[name] = value
		}
	}
	o.Secrets = job.FindTokens(nil, env).WithoutURLs().Holders(env) // so that the build's output masks them
	maps.Copy(o.Env, env)
}
