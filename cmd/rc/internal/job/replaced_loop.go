package job

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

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
	next    runDigest // of the new job
	awaited []string  // see Tracker.awaited
	since   time.Time // the first submission of the loop; zero if there is no loop
}

// currentLoop returns the loop that o may continue. all lists the project's jobs, oldest first.
func (r *Tracker) currentLoop(o client.SubmitOptions, all []mirror.Job) submitLoop {
	loop := submitLoop{next: r.digestNext(o), awaited: r.awaited(o)}
	if !r.Detached || len(loop.awaited) > 0 {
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
	return j.Run.isVariantOf(l.next) && j.Run.Resumes == l.next.Resumes
}

// isIndependentOf reports whether the new job has no use for the models that j added, as with another
// seed. The same command again is not independent, because many programs continue from their newest
// checkpoint without being asked.
func (l submitLoop) isIndependentOf(j *earlierJob) bool {
	return l.includes(j) || (j.Run.isVariantOf(l.next) && !l.next.Resumes && !slices.Contains(l.awaited, j.ID))
}

// repeatsLoop reports whether the new job is detached, and repeats a job of an earlier shell loop. all
// lists the project's jobs, oldest first.
func (r *Tracker) repeatsLoop(ctx context.Context, loop submitLoop, j *earlierJob, all []mirror.Job) bool {
	at := slices.Index(all, j.Job)
	if !r.Detached || len(loop.awaited) > 0 || loop.next.Resumes || j.Run.Whole != loop.next.Whole || at < 0 {
		return false
	}
	return slices.ContainsFunc(all[max(at-1, 0):min(at+2, len(all))], func(id mirror.Job) bool {
		if id == j.Job || time.UnixMilli(id.SubmittedMS).Sub(time.UnixMilli(j.SubmittedMS)).Abs() > loopGap {
			return false
		}
		neighbor, _ := r.lookUp(ctx, id) // after an error, it is safer to refuse
		return neighbor != nil && earlierJobOf(neighbor).Run.isVariantOf(j.Run)
	})
}

// runDigest identifies what a job runs. It is hashed, so that the cache stores no variables.
type runDigest struct {
	Program [sha256.Size]byte // without parameters
	Whole   [sha256.Size]byte
	Resumes bool // an argument such as --resume asks for a checkpoint
}

// isVariantOf reports whether two jobs run the same program with other parameters.
func (d runDigest) isVariantOf(other runDigest) bool {
	return d.Program == other.Program && d.Whole != other.Whole
}

// digestNext returns the digest of the new job, as the cluster will show it.
func (r *Tracker) digestNext(o client.SubmitOptions) runDigest {
	command, env, secrets := o.Command, map[string]string{}, o.Secrets
	maps.Copy(env, o.Env)
	if r.again != nil {
		changes := r.again.Changes
		if len(changes.Command) > 0 {
			command = changes.Command
		}
		maps.Copy(env, r.again.job.Env)
		maps.Copy(env, changes.Env)
		secrets = slices.Concat(r.again.job.Secrets, changes.Secrets, changes.UnsetEnv)
	}
	maps.DeleteFunc(env, func(name, _ string) bool { return slices.Contains(secrets, name) })
	return digestRun(command, env, o.Cwd)
}

// resumeWord matches an argument or a variable that asks for a checkpoint, unless noResumeWord does too.
var (
	resumeWord   = regexp.MustCompile(`(?i)(^|[^a-z])(resume|last|latest)([^a-z]|$)`)
	noResumeWord = regexp.MustCompile(`(?i)^--no[-_]|=(false|none|null|0|)$|(save|keep|drop)[-_]la`)
)

func digestRun(command []string, env map[string]string, cwd string) runDigest {
	words := commandWords(command, env)
	settings := slices.Clone(words)
	for name, value := range env {
		settings = append(settings, name+"="+value)
	}
	return runDigest{
		Program: sha256.Sum256(fmt.Appendf(nil, "%q %q", programOf(words), cwd)),
		Resumes: slices.ContainsFunc(settings, func(word string) bool { return resumeWord.MatchString(word) && !noResumeWord.MatchString(word) }),
		Whole:   sha256.Sum256(fmt.Appendf(nil, "%q %q %q", command, env, cwd)),
	}
}

// commandWords returns the words of a job's command, followed by those of its sbatch script.
func commandWords(command []string, env map[string]string) []string {
	return strings.Fields(strings.Join(slices.Concat(command, runner.CommandOf(env)), " "))
}

// stages are words that select a step of a pipeline, as in main.py train, mode=eval or --test-only.
var stages = []string{"eval", "evaluate", "evaluation", "export", "fit", "generate", "infer", "inference", "predict", "test", "train", "val", "validate"}

// programOf returns the words of a command that name a program or a stage. It omits options with
// their values, and has "" for any other word, which may be a parameter or inline code.
func programOf(words []string) (program []string) {
	for i, word := range words {
		isScript := slices.Contains([]string{".py", ".sh"}, path.Ext(word))
		isTarget := i > 0 && slices.Contains([]string{"-c", "-m", "batch", "make", "run", "sh", "bash"}, words[i-1])
		if i == 0 || isScript || isTarget {
			program = append(program, word)
			continue
		}
		isValue := strings.HasPrefix(words[i-1], "-") && !strings.Contains(words[i-1], "=")
		if !isValue && !strings.HasPrefix(word, "-") && !strings.Contains(word, "=") {
			program = append(program, "")
		}
		for part := range strings.FieldsFuncSeq(word, func(r rune) bool { return !unicode.IsLetter(r) }) {
			if slices.Contains(stages, part) {
				program = append(program, part)
			}
		}
	}
	return program
}
