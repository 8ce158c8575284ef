package job

import (
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/mirror"
	"rcd/wire"
)

// loopGap is the longest pause between two submissions of a shell loop. A user who waits for a
// training run before submitting the next step pauses longer.
const loopGap = 30 * time.Second

// submitLoop recognizes the earlier jobs of a sweep that a shell loop is still submitting. They are
// independent of the new job, so one that finishes early must not stop the loop.
type submitLoop struct {
	o     client.SubmitOptions
	since time.Time // the first submission of the loop; zero if there is no loop
}

// currentLoop returns the loop that o may continue. all lists the project's jobs, oldest first.
func (r *Tracker) currentLoop(o client.SubmitOptions, all []mirror.Job) submitLoop {
	loop := submitLoop{o: o}
	if !r.Detached || len(r.awaited(o)) > 0 {
		return loop
	}
	next := r.Now().Add(-time.Since(r.begun))
	for _, j := range slices.Backward(all) {
		submitted := time.UnixMilli(j.SubmittedMS)
		if next.Sub(submitted) > loopGap {
			break
		}
		loop.since, next = submitted, submitted
	}
	return loop
}

// includes reports whether a job of the loop runs the same program with other parameters.
func (l submitLoop) includes(j *wire.Job) bool {
	if l.since.IsZero() || j.SubmittedAt.Before(l.since) {
		return false
	}
	identical := slices.Equal(j.Command, l.o.Command) && maps.Equal(j.Env, l.o.Env) && j.Cwd == l.o.Cwd
	return !identical && slices.Equal(programOf(j.Command), programOf(l.o.Command))
}

// programOf returns the words of a command, with "" in place of each that may be a parameter.
func programOf(command []string) []string {
	words := strings.Fields(strings.Join(command, " "))
	program := make([]string, len(words))
	for i, word := range words {
		isScript := slices.Contains([]string{".py", ".sh"}, path.Ext(word))
		isTarget := i > 0 && slices.Contains([]string{"-c", "-m", "batch", "make", "run", "sh", "bash"}, words[i-1])
		if i == 0 || isScript || isTarget {
			program[i] = word
		}
	}
	return program
}
