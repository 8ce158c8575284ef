package hostenv

import "net/url"

// Env is the variable with the record. A job without defaults lacks it.
const Env = "RC_HOST_DEFAULTS"

// Defaults are the values that a host has given to a job, by name. They include the host's PATH even
// if the job has its own, because sbatch always sets one.
type Defaults map[string]string

// In returns the defaults that an environment records. The caller owns the result, which is not nil.
func In(env map[string]string) Defaults {
	values, _ := url.ParseQuery(env[Env]) // a damaged entry counts as the submitter's
	d := Defaults{}
	for name := range values {
		d[name] = values.Get(name)
	}
	return d
}

// Record replaces the record in an environment.
func (d Defaults) Record(env map[string]string) {
	if len(d) == 0 {
		delete(env, Env)
		return
	}
	values := url.Values{}
	for name, value := range d {
		values.Set(name, value)
	}
	env[Env] = values.Encode()
}

// Has reports whether a value is the default of a variable.
func (d Defaults) Has(name, value string) bool {
	own, ok := d[name]
	return ok && own == value
}
