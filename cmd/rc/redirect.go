package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// comparisonRest matches the file name that a shell takes from an unquoted vram>=40G or cuda>12.1.
var comparisonRest = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(=[0-9].*|[0-9]+(\.[0-9]+)*(?i:[kmgt]i?b?)?(,.*)?)$`)
})

// comparedLabel matches the labels that every GPU or host has, so that they select nothing without a value.
var comparedLabel = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(vram|vram_free|cuda|driver|compute_cap|cpus|mem_total|mem_free)$`)
})

// checkRedirect refuses a command line in which the shell has taken the > of a comparison for a
// redirection. It only warns if the redirection may be intended, as in --select nvlink > 1.
func (a *app) checkRedirect() error {
	if a.line == nil {
		return nil
	}
	typed := ""
	for _, step := range a.line.Path {
		if step.Flag != nil && step.Flag.Name == "select" {
			typed = a.line.Value(step).String()
		}
	}
	text, certain := findRedirect(typed, os.Stdout)
	if certain {
		return &failure.Usage{Text: text}
	}
	if text != "" {
		a.warn(suggest.Text(text))
	}
	return nil
}

// findRedirect returns a message about such a redirection, or "". selector is the value of --select.
func findRedirect(selector string, stdout *os.File) (text string, certain bool) {
	name, isOutput := redirectedFile(stdout)
	if name == "" {
		return "", false
	}
	lastTerm := selector[strings.LastIndex(selector, ",")+1:]
	lacksValue := lastTerm != "" && !strings.ContainsAny(lastTerm, "=<>!~")
	neverIntended := isOutput && strings.HasPrefix(name, "=")
	problem := fmt.Sprintf("your shell treated > as a redirection and created the file %q", name)
	switch {
	case lacksValue:
		text = problem + "; put the comparison in quotes: --select " + textfmt.ShellWord(selector+">"+name)
		return text, neverIntended || comparedLabel().MatchString(lastTerm)
	case neverIntended:
		return problem + "; put the argument that contains >= in quotes", true
	}
	return "", false
}

// redirectedFile returns the file in the current directory that is named like the rest of a
// comparison, or "". It prefers the file that is stdout. Otherwise, a later redirection may have
// left the file empty, and it returns the newest such file, because earlier commands leave others.
func redirectedFile(stdout *os.File) (name string, isOutput bool) {
	output, err := stdout.Stat()
	if err != nil || !output.Mode().IsRegular() {
		return "", false
	}
	newest := time.Now().Add(-time.Minute) // an older file is not from this command line
	entries, _ := os.ReadDir(".")          // the check is optional
	for _, entry := range entries {
		if !comparisonRest().MatchString(entry.Name()) {
			continue
		}
		file, err := os.Stat(entry.Name())
		if err != nil {
			continue
		}
		if os.SameFile(file, output) {
			return entry.Name(), true
		}
		superseded := strings.HasPrefix(entry.Name(), "=") && file.Size() == 0
		if superseded && file.ModTime().After(newest) {
			name, newest = entry.Name(), file.ModTime()
		}
	}
	return name, false
}
