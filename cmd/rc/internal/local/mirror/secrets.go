package mirror

import (
	"math"
	"path"
	"slices"
	"strings"
	"unicode"

	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

// A job may create a configuration template that the user then fills in with secrets. This file
// prevents such outputs from being uploaded.

var (
	// settingsExtensions lists the extensions of files that people typically edit by hand.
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

// isFilledIn reports whether the user has edited an output that may now contain secrets: either its
// name suggests secrets, or it is a copy that the user made outside the output directories.
func (r *Record) isFilledIn(name string) bool {
	output, touchedCopy := r.Outputs[name], false
	if output.Outside { // compare size and time first, to avoid hashing a large model
		info, err := r.root.Lstat(name)
		touchedCopy = err == nil && (info.Size() != output.Size || info.ModTime().UnixNano() != output.Modified)
	}
	if !looksSecret(name) && !touchedCopy {
		return false
	}
	contents, _ := ContentsOf(r.root, name, math.MaxInt64) // "" for a directory, which matches Output.Contents
	return contents != output.Contents
}

// filledInWarnings returns a warning for each output that List has withheld.
func (r *Record) filledInWarnings(tree *worktree.Tree) (warnings []suggest.Message) {
	for _, name := range tree.Left {
		if _, known := r.Outputs[name]; known && !tree.Excludes(name, false) && r.isFilledIn(name) {
			warnings = append(warnings, suggest.Textf("%q is no longer sent, because you edited it and it may contain secrets", name).
				With(AppendStep("Hide this warning", tree.Dir, worktree.Pattern(name)), AppendStep("Send it", tree.Dir, "!"+worktree.Pattern(name))))
		}
	}
	return warnings
}
