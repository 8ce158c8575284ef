package shim

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/agent/proc"
	"rcd/internal/auth/mask"
	"rcd/model"
)

const (
	secretsName = "secrets.cbor" // only if the job has secrets, until ForgetSecrets
	kindSecrets = 365
)

// Each value that a submit accepts must be masked.
const _ = uint(model.MinSecretBytes - mask.MinBytes)

// secretsRecord has the secret values of a Spec. They have their own file, so that they can be deleted long before
// the output, and so that an agent of an earlier build passes them to no job inside, which it would not mask.
type secretsRecord struct {
	Env   map[string]string `cbor:"1,keyasint,omitempty"`
	Outer []string          `cbor:"2,keyasint,omitempty"`
}

// Masked returns the values that must appear neither in the stored output of the job nor in a report.
func (s Spec) Masked() []string { return slices.Concat(s.SecretValues(), s.OuterSecrets) }

// withoutSecrets returns the order as its file has it.
func (o order) withoutSecrets() order {
	if len(o.Spec.Secrets) > 0 {
		o.Spec.Env = maps.Clone(o.Spec.Env)
		maps.DeleteFunc(o.Spec.Env, func(name, _ string) bool { return slices.Contains(o.Spec.Secrets, name) })
	}
	return o
}

// writeSecrets stores the secret values of a spec, before the spec itself.
func writeSecrets(dir string, s Spec) error {
	if len(s.Secrets)+len(s.OuterSecrets) == 0 {
		return nil
	}
	r := secretsRecord{Env: maps.Clone(s.Env), Outer: s.OuterSecrets}
	maps.DeleteFunc(r.Env, func(name, _ string) bool { return !slices.Contains(s.Secrets, name) })
	return writeRecord(dir, secretsName, kindSecrets, r, replace)
}

// readSecrets adds the stored values to a spec. It fails if the spec names secrets and their record is missing.
func readSecrets(dir string, s *Spec) error {
	if len(s.Secrets) == 0 && s.Hold == 0 {
		return nil
	}
	var r secretsRecord
	if err := readRecord(dir, secretsName, kindSecrets, &r); err != nil && len(s.Secrets) > 0 {
		return err
	}
	if s.Env == nil && len(r.Env) > 0 {
		s.Env = map[string]string{}
	}
	maps.Copy(s.Env, r.Env)
	s.OuterSecrets = r.Outer
	return nil
}

// SecretsIn returns the secret values in the directory of a job, in no order; none if they cannot be read.
func SecretsIn(dir string) []string {
	var r secretsRecord
	if readRecord(dir, secretsName, kindSecrets, &r) != nil {
		return nil
	}
	return slices.AppendSeq(r.Outer, maps.Values(r.Env))
}

// ForgetSecrets deletes the secret values in the directory of a job that has ended. Load then returns its spec
// without them.
func ForgetSecrets(dir string) error {
	switch err := os.Remove(filepath.Join(dir, secretsName)); {
	case os.IsNotExist(err):
		return nil
	case err != nil:
		return err
	}
	// A shim that dies while it creates a container leaves the file with the variables.
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if err == nil && strings.HasPrefix(e.Name(), "environment.") {
			err = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	return err
}

// without returns the result of a sweep without some values in its command lines.
func (sw swept) without(secrets []string) swept {
	sw.left, sw.survivors = proc.Hide(sw.left, secrets), proc.Hide(sw.survivors, secrets)
	return sw
}

// hostVariables have values that everyone knows, and that help to understand an error of the engine.
var hostVariables = []string{"HOME", "USER", "LOGNAME", "RC_SUBMITTER", "RC_DEVICE", "RC_GPU_UUIDS", model.StopFileEnv}

// hideVariables returns a message of the container engine with asterisks in place of the job's variables. Everyone
// can read the reason of a failed start, but only the owner may read these. A short value could be any part of the
// message, so it is replaced only after its name or between quotes.
func (s Spec) hideVariables(message string) string {
	private := maps.Clone(s.Env)
	maps.DeleteFunc(private, func(name, _ string) bool {
		return slices.Contains(hostVariables, name) || slices.Contains(s.Derived, name)
	})
	values := slices.Concat(s.Masked(), slices.Collect(maps.Values(private)), filepath.SplitList(private["PATH"]))
	for _, value := range slices.Clone(values) {
		quoted := strconv.Quote(value) // engines are written in Go
		values = append(values, quoted[1:len(quoted)-1])
	}
	message = mask.New(values).Text(message)
	for name, value := range private {
		for _, around := range [][2]string{{name + "=", ""}, {`"`, `"`}, {"'", "'"}, {"`", "`"}} {
			message = strings.ReplaceAll(message, around[0]+value+around[1], around[0]+strings.Repeat("*", len(value))+around[1])
		}
	}
	return message
}

// rewordedError is an error with another text.
type rewordedError struct {
	text  string
	cause error
}

func (e rewordedError) Error() string { return e.text }

func (e rewordedError) Unwrap() error { return e.cause }
