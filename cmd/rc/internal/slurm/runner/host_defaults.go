package runner

import (
	"maps"
	"slices"
	"strings"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/torchalloc"
)

// WithoutHostDefaults returns environ without the variables that a job still has from its host. A script
// that the job submits may run on another one.
func WithoutHostDefaults(environ []string) []string {
	env := variablesOf(environ)
	defaults := hostenv.In(env)
	if name, value, ok := torchalloc.Original(env, defaults[torchalloc.Env]); ok {
		environ = slices.DeleteFunc(slices.Clone(environ), func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
		environ = append(environ, name+"="+value)
	}
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool {
		name, value, _ := strings.Cut(pair, "=")
		return defaults.Has(name, value)
	})
}

// keepHostDefaults adds the defaults of the host that --export has left out of all.
func (v variables) keepHostDefaults(all variables) {
	for name, value := range hostenv.In(all) {
		_, chosen := v[name]
		if _, set := all[name]; set && !chosen {
			v[name] = value
		}
	}
}

// useDefaultsOf replaces the defaults of srun's host by those of a task's host. A variable that the
// script has changed or unset stays so.
func (v variables) useDefaultsOf(host variables) {
	from, to := hostenv.In(v), hostenv.In(host)
	maps.DeleteFunc(to, func(name, _ string) bool {
		if value, set := v[name]; set {
			return !from.Has(name, value)
		}
		_, unset := from[name]
		return unset
	})
	maps.DeleteFunc(v, from.Has)
	maps.Copy(v, to)
	to.Record(v)
}
