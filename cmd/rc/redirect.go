package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"

	"rcd/internal/textfmt"
)

// comparisonRest matches the file name that a shell takes from an unquoted vram>=40G or cuda>12.1.
var comparisonRest = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(=[0-9].*|[0-9]+(\.[0-9]+)*(?i:[kmgt]i?b?)?(,.*)?)$`)
})

// warnOfRedirect warns if the shell has taken the > of a comparison for a redirection.
func (a *app) warnOfRedirect() {
	if a.line == nil {
		return
	}
	typed := ""
	for _, step := range a.line.Path {
		if step.Flag != nil && step.Flag.Name == "select" {
			typed = a.line.Value(step).String()
		}
	}
	if text := redirectWarning(typed, os.Stdout); text != "" {
		a.warn(text)
	}
}

// redirectWarning looks for the file that such a redirection creates. selector is the value of --select.
func redirectWarning(selector string, stdout *os.File) string {
	output, err := stdout.Stat()
	if err != nil || !output.Mode().IsRegular() {
		return ""
	}
	lastTerm := selector[strings.LastIndex(selector, ",")+1:]
	lacksValue := lastTerm != "" && !strings.ContainsAny(lastTerm, "=<>!~")
	entries, _ := os.ReadDir(".") // the warning is optional
	for _, entry := range entries {
		name := entry.Name()
		if !comparisonRest().MatchString(name) {
			continue
		}
		file, err := os.Stat(name)
		if err != nil {
			continue
		}
		isOutput := os.SameFile(file, output)
		hasEquals := strings.HasPrefix(name, "=")
		superseded := hasEquals && file.Size() == 0 // by a later redirection
		problem := fmt.Sprintf("your shell treated > as a redirection and created the file %q", name)
		if lacksValue && (isOutput || superseded) {
			return problem + ", so the comparison is ignored; use quotes: --select " + textfmt.ShellWord(selector+">"+name)
		}
		if isOutput && hasEquals {
			return problem + "; put the argument that contains >= in quotes"
		}
	}
	return ""
}
