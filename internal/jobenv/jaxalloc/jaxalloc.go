// Package jaxalloc chooses the environment variable that caps JAX's GPU memory.
//
// JAX reads the cap from either of two variables. If both are set, its GPU plugin fails, and the job
// computes on the CPU. rc therefore uses the name that the job uses, so that the job's value replaces
// rc's. The default is the older name, which every version of JAX reads.
package jaxalloc

import (
	"io"
	"os"
	"strings"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/script"
)

// The two names of the variable.
const (
	Env    = "XLA_CLIENT_MEM_FRACTION"
	OldEnv = "XLA_PYTHON_CLIENT_MEM_FRACTION"
)

// maxScriptBytes keeps a large file from delaying a job's start.
const maxScriptBytes = 256 << 10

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
// is the command, which starts in cwd, and what script.Walk finds. locate returns where the caller can
// read a path of the job. Files that cannot be read are skipped.
func FollowScripts(env map[string]string, command []string, cwd string, locate func(path string) string) {
	if !hasDefault(env) {
		return
	}
	var usesNew, usesOld bool
	search := func(text string) {
		code := script.WithoutComments(text)
		usesNew = usesNew || strings.Contains(code, Env)
		usesOld = usesOld || strings.Contains(code, OldEnv)
	}
	search(strings.Join(command, " "))
	for _, text := range script.Walk(command, cwd, func(path string) string { return readScript(locate(path)) }) {
		search(text)
	}
	if env[Env] != "" || (usesNew && !usesOld) {
		Rename(env)
	}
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
