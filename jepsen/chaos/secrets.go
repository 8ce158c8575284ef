package main

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"rcd/client"
	"rcd/jepsen/history"
)

// The secret of the jobs. With this name and a random value, it is a token, so sbatch masks it too.
const secretName, secret = "CHAOS_SECRET", "never-shown-4f1c9a7e5b2d8c3a"

// maskedLine is what readers get of the line with the secret.
var maskedLine = "secret " + strings.Repeat("*", len(secret))

func withSecret(o client.SubmitOptions) client.SubmitOptions {
	env := map[string]string{secretName: secret}
	maps.Copy(env, o.Env)
	o.Env, o.Secrets = env, []string{secretName}
	return o
}

// search records it if a text contains the secret, and returns the number of masked copies.
func (l *load) search(where string, text []byte) (masked int) {
	if bytes.Contains(text, []byte(secret)) {
		l.record(func(h *history.History) { h.Leaks = append(h.Leaks, where) })
	}
	return bytes.Count(text, []byte(maskedLine))
}

// searchLogs searches the logs of the controllers and the agents for the secret.
func (l *load) searchLogs() error {
	paths, err := filepath.Glob(filepath.Join(l.c.Dir, "*.log"))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		l.search(filepath.Base(path), text)
	}
	return err
}
