// Package jaxalloc chooses the environment variable that caps JAX's GPU memory.
//
// JAX reads the cap from either of two variables. If both are set, its GPU plugin fails, and the job
// computes on the CPU. rc therefore uses the name that the job uses, so that the job's value replaces
// rc's. The default is the older name, which every version of JAX reads.
package jaxalloc

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/jobenv/hostenv"
)

// The two names of the variable.
const (
	Env    = "XLA_CLIENT_MEM_FRACTION"
	OldEnv = "XLA_PYTHON_CLIENT_MEM_FRACTION"
)

// These limits keep FollowScripts from delaying a job's start.
const (
	maxScripts     = 64
	maxScriptBytes = 1 << 20
)

// scriptName matches the path of a shell script, a Python script or a file of variables.
var scriptName = regexp.MustCompile(`[\w./-]*\.(?:sh|bash|py|env)\b`)

// hasDefault reports whether OldEnv has the value that the job's host gave it.
func hasDefault(env map[string]string) bool {
	value, set := env[OldEnv]
	return set && hostenv.In(env).Has(OldEnv, value)
}

// Rename moves the host's value of OldEnv to Env, or removes it if Env is set. It leaves a value that
// the job chose unchanged.
func Rename(env map[string]string) {
	if !hasDefault(env) {
		return
	}
	defaults := hostenv.In(env)
	if env[Env] == "" {
		env[Env], defaults[Env] = env[OldEnv], env[OldEnv]
	}
	delete(env, OldEnv)
	delete(defaults, OldEnv)
	defaults.Record(env)
}

// FollowScripts calls Rename if the job sets Env, or if its code mentions Env but not OldEnv. Its code
// is the text of a command, the scripts that the text names, and those that they name. locate returns
// the file for a name in the code. Files that cannot be read are skipped.
func FollowScripts(env map[string]string, command string, locate func(name string) string) {
	if !hasDefault(env) {
		return
	}
	code := withScripts(command, locate)
	if env[Env] != "" || (strings.Contains(code, Env) && !strings.Contains(code, OldEnv)) {
		Rename(env)
	}
}

// withScripts returns the text of a command, followed by that of its scripts.
func withScripts(command string, locate func(name string) string) string {
	var code strings.Builder
	var names []string
	add := func(text string) {
		code.WriteString(text + "\n")
		for _, name := range scriptName.FindAllString(text, -1) {
			if len(names) < maxScripts && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	add(command)
	for i := 0; i < len(names); i++ {
		add(readScript(locate(names[i])))
	}
	return code.String()
}

func readScript(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // opening a FIFO would block
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer func() { _ = file.Close() }()
	text, _ := io.ReadAll(io.LimitReader(file, maxScriptBytes))
	return string(text)
}
