package job

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/suggest"
)

// This file refuses a job that would not read the files that the user expects, and remembers the
// differences that the user has accepted with --ignore-changes.

// CodeFilesDiffer is the code of that refusal.
const CodeFilesDiffer = "files_differ"

// ignoredRetention is how long a change stays ignored after the last submission that had it.
const ignoredRetention = 90 * 24 * time.Hour

// change is a difference between the user's files and those that the job would read.
type change struct {
	key     string         // identifies this exact difference; another edit of the same file gives another key
	text    string         // what differs, as one sentence without a period
	choices []suggest.Step // the harmless one first; each label says what the step discards
	// parts divides a change that covers too many files for a key each. A part has one or more IDs
	// without spaces. The change is ignored if each part has an ID that was ignored under this key.
	parts [][]string
}

// addChanges records changes for the next call of checkChanges, so that one refusal lists the
// findings of all checks. Submit calls checkChanges before it uploads or submits anything.
func (r *Tracker) addChanges(changes []change) {
	for _, c := range changes {
		if !slices.ContainsFunc(r.changes, func(known change) bool { return known.key == c.key }) {
			r.changes = append(r.changes, c)
		}
	}
}

// checkChanges adds changes to those found earlier, and returns one refusal for all that the user
// has not ignored, in this submission or an earlier one.
func (r *Tracker) checkChanges(changes []change) error {
	r.addChanges(changes)
	fresh := slices.DeleteFunc(slices.Clone(r.changes), r.wasIgnored)
	if len(fresh) == 0 || r.IgnoreChanges {
		return nil
	}
	var texts []string
	var harmless, others []suggest.Step
	for _, c := range fresh {
		if !slices.Contains(texts, c.text) {
			texts = append(texts, c.text)
		}
		for i, choice := range c.choices {
			switch {
			case slices.ContainsFunc(harmless, choice.Equal), slices.ContainsFunc(others, choice.Equal):
			case i == 0:
				harmless = append(harmless, choice)
			default:
				others = append(others, choice)
			}
		}
	}
	steps := slices.Concat(joinCommands(harmless), others, suggest.AdviceList("Submit anyway, and ignore these changes from now on: "+r.ignoreOption()))
	return &failure.State{Exit: failure.ExitUsage, Code: CodeFilesDiffer, Text: strings.Join(texts, "; "), Steps: steps}
}

// joinCommands merges consecutive steps into one line where possible, so that pasting it resolves all changes.
func joinCommands(steps []suggest.Step) (joined []suggest.Step) {
	for _, step := range steps {
		last := len(joined) - 1
		if last < 0 || joined[last].Args == nil || step.Args == nil || joined[last].Dir != step.Dir || step.AppendTo != "" {
			joined = append(joined, step)
			continue
		}
		joined[last] = joined[last].And(step).Labeled(joined[last].Label + "; " + strings.ToLower(step.Label[:1]) + step.Label[1:])
	}
	return joined
}

// ignoreOption says how to set IgnoreChanges.
func (r *Tracker) ignoreOption() string {
	if r.Tool {
		return `add "ignore_changes":true`
	}
	return "add --ignore-changes"
}

// ignoredPath returns the file that marks a change as ignored, and lists the IDs of its parts, or ""
// without a cache. Each change has its own file, which only grows, so concurrent submissions need
// no lock. It is in the user's cache, where a cloned project cannot supply it.
func (r *Tracker) ignoredPath(c change) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	name := sha256.Sum256(fmt.Appendf(nil, "%q", []string{r.Config.Pin.String(), r.projectDir(), c.key}))
	return filepath.Join(cache, "rc", "ignored-changes", fmt.Sprintf("%x", name))
}

func (r *Tracker) wasIgnored(c change) bool {
	_, isIgnored := r.newParts(c)
	return isIgnored
}

// newParts returns the IDs of the parts of c that the user has not ignored yet.
func (r *Tracker) newParts(c change) (ids []string, isIgnored bool) {
	mark, err := os.ReadFile(r.ignoredPath(c))
	known := map[string]bool{}
	for id := range strings.FieldsSeq(string(mark)) {
		known[id] = true
	}
	for _, part := range c.parts {
		if !slices.ContainsFunc(part, func(id string) bool { return known[id] }) {
			ids = append(ids, part...)
		}
	}
	return ids, err == nil && len(ids) == 0
}

// rememberChanges marks the changes of a successful submission as ignored, and deletes expired
// marks. It names the new ones, because the user may have given the flag without seeing a refusal.
func (r *Tracker) rememberChanges() {
	var path string
	named := map[string]bool{} // several changes can share a text
	for _, c := range r.changes {
		ids, isIgnored := r.newParts(c)
		if !isIgnored && !named[c.text] {
			named[c.text] = true
			r.emit(Warning{Text: "ignoring this change: " + c.text})
		}
		path = r.ignoredPath(c)
		if err := writeMark(path, ids); err != nil {
			r.emit(Warning{Text: "cannot remember the ignored changes, so the next job will be refused again: " + err.Error()})
			return
		}
	}
	if path != "" {
		removeExpired(filepath.Dir(path), ignoredRetention)
	}
}

// writeMark appends ids to a file, which it creates if necessary, and renews its modification time.
func writeMark(path string, ids []string) error {
	if path == "" {
		_, err := os.UserCacheDir()
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		_, err = f.WriteString("\n" + strings.Join(ids, "\n"))
	}
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}
	return os.Chtimes(path, time.Time{}, time.Now())
}

// removeExpired deletes the entries of a cache directory that have not changed within retention.
// After an error, they stay until the next call.
func removeExpired(dir string, retention time.Duration) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > retention {
			_ = os.RemoveAll(filepath.Join(dir, entry.Name()))
		}
	}
}
