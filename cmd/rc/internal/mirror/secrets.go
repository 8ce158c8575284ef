package mirror

import (
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"unicode"

	"rcd/internal/worktree"
)

// This file keeps secrets private that the user enters into a placeholder which a job created.

var (
	// settingsExtensions are those of files that people fill in by hand.
	settingsExtensions = []string{"", ".cfg", ".conf", ".ini", ".json", ".local", ".properties", ".py", ".sh", ".toml", ".txt", ".yaml", ".yml"}
	secretWords        = strings.Fields("apikey auth credential credentials creds key keys password passwords secret secrets token")
)

// looksSecret reports whether a file's path suggests that it holds secrets.
func looksSecret(name string) bool {
	base := strings.TrimPrefix(strings.ToLower(path.Base(name)), ".")
	ext := path.Ext(base)
	inSecretsDir := strings.TrimPrefix(path.Base(path.Dir(name)), ".") == "secrets"
	if worktree.UsuallySecret(name) || inSecretsDir || ext == ".key" || ext == ".pem" {
		return true
	}
	words := strings.FieldsFunc(base, func(r rune) bool { return !unicode.IsLetter(r) })
	hasSecretWord := slices.ContainsFunc(words, func(word string) bool { return slices.Contains(secretWords, word) })
	return hasSecretWord && slices.Contains(settingsExtensions, ext)
}

// isFilledIn reports whether an output looks like a secrets file and differs from the job's version.
func (r *Record) isFilledIn(name string) bool {
	if !looksSecret(name) {
		return false
	}
	contents, _ := ContentsOf(r.root, name, math.MaxInt64) // "" for a directory, as in Output
	return contents != r.Outputs[name].Contents
}

// warnOfFilledIn adds a note to the tree for each output that List has withheld.
func (r *Record) warnOfFilledIn(tree *worktree.Tree) {
	for _, name := range tree.Left {
		if _, known := r.Outputs[name]; known && !tree.Excludes(name, false) && r.isFilledIn(name) {
			tree.Notes = append(tree.Notes, fmt.Sprintf("%q is no longer sent, because you edited it and it may contain secrets. Send it: %s   Hide this warning: %s",
				name, AppendCommand(tree.Dir, "!"+worktree.Pattern(name)), AppendCommand(tree.Dir, worktree.Pattern(name))))
		}
	}
}
