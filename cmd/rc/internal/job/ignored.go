package job

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
	"rcd/internal/jobenv/script"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
)

// This file warns before a submission whose command refers to files that are not sent.

// maxIgnoredWarnings limits the paths that one submission warns about. A wildcard can match thousands.
const maxIgnoredWarnings = 5

// warnOfIgnoredPaths reports the ignored paths that a job's command or environment refers to.
func (r *Tracker) warnOfIgnoredPaths(tree *worktree.Tree, o client.SubmitOptions) {
	if r.again != nil && len(r.again.Changes.Command) > 0 {
		o.Command = r.again.Changes.Command
	}
	var names, advised []string
	mentioned := r.mentionedPaths(tree.Dir, o)
	r.nameEnvironments(tree, mentioned, o)
	for _, name := range mentioned {
		if len(names) < maxIgnoredWarnings && !slices.Contains(names, name) && r.willMiss(tree, name, o) {
			names = append(names, name)
		}
	}
	advisor := r.advisor(o)
	for _, name := range names {
		steps := advisor.ForIgnored(tree, name, "Send it")
		if advice := suggest.Steps(steps...).String(); !slices.Contains(advised, advice) {
			advised = append(advised, advice)
			r.emit(Warning{Text: fmt.Sprintf("%q is ignored, so the job will not receive it", name), Steps: steps})
		}
	}
}

// nameEnvironments reports the local Python environments that are excluded from the upload although
// no ignore rule matches them. Normally, each is reported only once. A job that refers to such an
// environment gets a warning every time, unless its setup provides a replacement.
func (r *Tracker) nameEnvironments(tree *worktree.Tree, mentioned []string, o client.SubmitOptions) {
	for _, dir := range tree.Environments[:min(len(tree.Environments), maxIgnoredWarnings)] {
		isUsed := slices.ContainsFunc(mentioned, func(name string) bool { return slashpath.Within(name, dir) && mirror.IsLeft(tree, name) })
		isReplaced := o.Setup != "" && path.Base(dir) == ".venv"
		if isUsed && !isReplaced {
			r.emit(Warning(mirror.EnvironmentAdvice(tree.Dir, dir)))
			continue
		}
		note := CopyNote{Text: fmt.Sprintf("not uploading %q, which is a local Python environment", dir)}
		r.emit(Tip{Event: note, Topic: []string{"environment left out", tree.Dir, dir}})
	}
}

// willMiss reports whether a job will lack a local path, although the user may expect it there.
func (r *Tracker) willMiss(tree *worktree.Tree, name string, o client.SubmitOptions) bool {
	if !mirror.IsLeft(tree, name) || tree.Excludes(name, true) {
		return false
	}
	if mirror.InFetchedDir(tree.Dir, name) {
		return true
	}
	isEnvironment := worktree.EnvironmentOf(tree.Dir, name) != "" // hosts build their own
	fromOtherJob := o.Resume != "" || slices.ContainsFunc(o.From, func(source string) bool {
		_, only, _ := strings.Cut(source, ":")
		only = path.Clean(only)
		return slashpath.WithinRelative(name, only) || slashpath.Within(only, name)
	})
	// Without --mirror, an ignored path is usually just where the previous job's results were fetched.
	return r.Mirror && !isEnvironment && !fromOtherJob
}

// mentionedPaths returns the existing paths in a job's command and environment, relative to dir.
func (r *Tracker) mentionedPaths(dir string, o client.SubmitOptions) (names []string) {
	if OutsideFiles(o.Cwd) {
		return nil
	}
	add := func(cd, word string) {
		for _, word := range r.expandAxes(word) {
			full := script.Call{File: word, Dir: cd}.Path(filepath.Join(dir, o.Cwd))
			if name, inside := localpath.Below(dir, full); inside && word != "" {
				if _, err := os.Lstat(full); err == nil {
					names = append(names, name)
				}
			}
		}
	}
	for _, call := range script.Calls(o.Command) {
		if call.ByShell || strings.Contains(call.File, "/") { // others are found in PATH
			add(call.Dir, call.File)
		}
		for i, word := range call.Args {
			// In "make build" and "python -m wandb", the word matches a directory only by chance.
			followsProgram := i == 0 && !call.ByShell
			followsModuleFlag := i > 0 && call.Args[i-1] == "-m"
			isSubcommand := (followsProgram || followsModuleFlag) && !strings.ContainsAny(word, "./{")
			if !isSubcommand {
				add(call.Dir, word)
			}
			_, value, _ := strings.Cut(word, "=")
			add(call.Dir, value)
		}
	}
	for _, word := range o.Command { // Calls skips the assignments in "env MODEL=path serve"
		_, value, _ := strings.Cut(word, "=")
		add("", value)
	}
	for _, variable := range slices.Sorted(maps.Keys(o.Env)) {
		if !slices.Contains(o.Secrets, variable) {
			add("", o.Env[variable])
		}
	}
	return names
}

// expandAxes returns a word, and its variants with the placeholder of one --each axis replaced.
func (r *Tracker) expandAxes(word string) []string {
	words := []string{word}
	if r.Members == nil {
		return words
	}
	for _, axis := range r.Members.Each {
		if placeholder := "{" + axis.Name + "}"; strings.Contains(word, placeholder) {
			for _, value := range axis.Values {
				words = append(words, strings.ReplaceAll(word, placeholder, value))
			}
		}
	}
	return words
}
