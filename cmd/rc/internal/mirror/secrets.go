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

// isFilledIn reports whether the user edited an output that may be meant for secrets: one with such a
// name, or a private copy outside the output directories.
func (r *Record) isFilledIn(name string) bool {
	output, touchedCopy := r.Outputs[name], false
	if output.Outside { // it may be a large model, so its version is compared first
		info, err := r.root.Lstat(name)
		touchedCopy = err == nil && (info.Size() != output.Size || info.ModTime().UnixNano() != output.Modified)
	}
	if !looksSecret(name) && !touchedCopy {
		return false
	}
	contents, _ := ContentsOf(r.root, name, math.MaxInt64) // "" for a directory, as in Output
	return contents != output.Contents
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
