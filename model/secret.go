package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Limits of JobSpec.Secrets.
const (
	// MinSecretBytes is the minimum length of a secret. A shorter value could appear in logs by
	// chance, and masking it in predictable text would reveal it.
	MinSecretBytes = 8
	MaxSecrets     = 64
)

// IsSecret reports whether the environment variable with this name is marked as secret.
func (s *JobSpec) IsSecret(name string) bool { return slices.Contains(s.Secrets, name) }

// SecretValues returns the values of the job's secret environment variables, ordered by name. It
// skips secrets that are not set in Env.
func (s *JobSpec) SecretValues() (values []string) {
	for _, name := range s.Secrets {
		if value, set := s.Env[name]; set {
			values = append(values, value)
		}
	}
	return values
}

// PlainEnv returns Env without the secrets. The caller must not modify it.
func (s *JobSpec) PlainEnv() map[string]string {
	if len(s.Secrets) == 0 {
		return s.Env
	}
	env := maps.Clone(s.Env)
	for _, name := range s.Secrets {
		delete(env, name)
	}
	if len(env) == 0 {
		return nil
	}
	return env
}

// checkSecretNames checks that Secrets is a sorted list of names in Env, within the limit. It is
// the part of CheckSecrets that the state machine also applies.
func (s *JobSpec) checkSecretNames() error {
	if len(s.Secrets) > MaxSecrets {
		return fmt.Errorf("the job has %d secrets and the limit is %d; pass the others in a file", len(s.Secrets), MaxSecrets)
	}
	for i, name := range s.Secrets {
		if _, set := s.Env[name]; !set { // the name may be a value given by mistake, so do not quote it
			return errors.New("secrets has a text that is no name in env; list names there, and put the values into env")
		}
		if i > 0 && name <= s.Secrets[i-1] {
			return errors.New("the names of the secrets are not sorted, or contain one twice; name each once")
		}
	}
	return nil
}

// CheckSecrets is the part of Validate that checks secrets. Its error never contains a secret's
// value. It must run before the other checks, whose errors quote the job's options.
func (s *JobSpec) CheckSecrets() error {
	if err := s.checkSecretNames(); err != nil {
		return err
	}
	for _, name := range s.Secrets {
		switch {
		case isReadByRC(name):
			return fmt.Errorf("%.100s cannot be a secret, because rc uses PATH, HOME, %s and the names that begin with RC_; use another name", name, MasterPortEnv)
		case len(strings.TrimSpace(s.Env[name])) < MinSecretBytes:
			return fmt.Errorf("the secret %.100s is shorter than %d bytes, so it cannot be masked; use a longer value, or pass it as an ordinary variable", name, MinSecretBytes)
		}
	}
	return s.CheckNotShownBy(s)
}

// isReadByRC reports whether rc reads or replaces a variable, in which case rc's messages could
// reveal its value.
func isReadByRC(name string) bool {
	return name == "PATH" || name == "HOME" || name == MasterPortEnv || strings.HasPrefix(name, "RC_")
}

// CheckNotShownBy returns an error if one of the secret values in s appears in a field of job that
// API responses show, such as its command or name. job is either s itself or a job that runs inside
// s.
func (s *JobSpec) CheckNotShownBy(job *JobSpec) error {
	if len(s.Secrets) == 0 {
		return nil
	}
	// A shell splits a value with spaces into several arguments, so compare the joined command.
	if name := s.secretIn(singleSpaced(strings.Join(job.Command, " ")), singleSpaced); name != "" {
		return fmt.Errorf("the command contains the value of the secret %.100s, and all users can read it; let the job read the variable, as in: sh -c 'program \"$%[1]s\"'", name)
	}
	if name := s.secretIn(singleSpaced(job.Setup), singleSpaced); name != "" {
		return fmt.Errorf("the set-up contains the value of the secret %.100s, and would store it with the job; write \"$%[1]s\" in its place, and put the set-up in single quotes", name)
	}
	names := slices.Sorted(maps.Keys(job.Env))
	err := cmp.Or(
		s.CheckNoSecretIn("the name or the reason", job.Name, job.Note),
		s.CheckNoSecretIn("a path", slices.Concat([]string{job.Cwd}, job.Mounts, job.Results, job.NamedSources())...),
		s.CheckNoSecretIn("the image or its entrypoint", job.Image, job.Entrypoint),
		s.CheckNoSecretIn("an option", append([]string{job.Selector, job.Pinned, job.ClientKey, string(job.Pull)}, job.Notify...)...),
		s.CheckNoSecretIn("the name of a variable", names...),
	)
	if err != nil {
		return err
	}
	for _, variable := range names {
		if name := s.secretIn(job.Env[variable], strings.TrimSpace); name != "" && !job.IsSecret(variable) {
			return fmt.Errorf("the variable %.100s contains the value of the secret %.100s; pass %.100[1]s as a secret, too", variable, name)
		}
	}
	return nil
}

// CheckNoSecretIn returns an error if one of the texts contains the value of a secret. what
// describes the texts in the error message.
func (s *JobSpec) CheckNoSecretIn(what string, texts ...string) error {
	for _, text := range texts {
		if name := s.secretIn(text, strings.TrimSpace); name != "" {
			return fmt.Errorf("%s contains the value of the secret %.100s, and would reveal it; remove it there", what, name)
		}
	}
	return nil
}

// CheckNoSecretInAxes returns an error if a name or value of an array's --each parameters contains
// the value of a secret.
func (s *JobSpec) CheckNoSecretInAxes(each []Axis) error {
	for _, axis := range each {
		if err := cmp.Or(s.CheckNoSecretIn("--each", axis.Name), s.CheckNoSecretIn("--each", axis.Values...)); err != nil {
			return err
		}
	}
	return nil
}

// secretIn returns the name of the first secret whose value appears in text, or "". Each value is
// first passed through form, which trims or collapses white space, because a shell may have done
// the same to the text.
func (s *JobSpec) secretIn(text string, form func(string) string) string {
	for _, name := range s.Secrets {
		if value := form(s.Env[name]); value != "" && strings.Contains(text, value) {
			return name
		}
	}
	return ""
}

func singleSpaced(text string) string { return strings.Join(strings.Fields(text), " ") }
