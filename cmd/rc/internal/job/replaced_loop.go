package job

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/slurm/runner"
)

// loopGap is the longest pause between two submissions of a shell loop. A user who waits for a
// training run before submitting the next step pauses longer.
const loopGap = 30 * time.Second

// submitLoop recognizes the earlier jobs of a sweep that a shell loop is still submitting. They are
// independent of the new job, so one that finishes early must not stop the loop.
type submitLoop struct {
	next  runDigest // of the new job
	since time.Time // the first submission of the loop; zero if there is no loop
}

// currentLoop returns the loop that o may continue. all lists the project's jobs, oldest first.
func (r *Tracker) currentLoop(o client.SubmitOptions, all []mirror.Job) submitLoop {
	loop := submitLoop{next: digestRun(o.Command, o.Env, o.Cwd)}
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
func (l submitLoop) includes(j *earlierJob) bool {
	if l.since.IsZero() || j.SubmittedMS < l.since.UnixMilli() {
		return false
	}
	return j.Run.Program == l.next.Program && j.Run.Whole != l.next.Whole
}

// runDigest identifies what a job runs. It is hashed, so that the cache stores no variables.
type runDigest struct {
	Program [sha256.Size]byte // without parameters
	Whole   [sha256.Size]byte
}

func digestRun(command []string, env map[string]string, cwd string) runDigest {
	return runDigest{
		Program: sha256.Sum256(fmt.Appendf(nil, "%q", programOf(commandWords(command, env)))),
		Whole:   sha256.Sum256(fmt.Appendf(nil, "%q %q %q", command, env, cwd)),
	}
}

// commandWords returns the words of a job's command, followed by those of its sbatch script.
func commandWords(command []string, env map[string]string) []string {
	return strings.Fields(strings.Join(slices.Concat(command, runner.CommandOf(env)), " "))
}

// stages are arguments that select a step of a pipeline, as in main.py train or mode=eval.
var stages = []string{"eval", "evaluate", "export", "fit", "generate", "infer", "predict", "test", "train", "val", "validate"}

// programOf returns the words of a command, with "" in place of each that may be a parameter.
func programOf(words []string) []string {
	program := make([]string, len(words))
	for i, word := range words {
		isScript := slices.Contains([]string{".py", ".sh"}, path.Ext(word))
		isTarget := i > 0 && slices.Contains([]string{"-c", "-m", "batch", "make", "run", "sh", "bash"}, words[i-1])
		isStage := slices.Contains(stages, word[strings.LastIndexAny(word, "-=")+1:])
		if i == 0 || isScript || isTarget || isStage {
			program[i] = word
		}
	}
	return program
}
