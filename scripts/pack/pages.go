package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

var (
	// codeOrLink matches a code block, or a link to a file with its text and its path.
	codeOrLink = regexp.MustCompile("(?s)```.*?```|" + `\[([^][]*)\]\(([^)\s:#]+)(?:#[^)\s]*)?\)`)
	// source matches a script of the repository, or a go command for one of its packages.
	source = regexp.MustCompile(`\bscripts/[a-z]|\bgo (?:build|install|run|test) .*\./[a-z]`)
)

const cloneNote = "> This archive has no source code. The scripts and Go packages that this page names need a clone of the repository.\n"

// adaptPage returns the text of a page for an archive, which has only a part of the repository. A link to a
// file that the archive lacks becomes text. A page that names source code gets a note below its title.
func adaptPage(archive fs.FS, name, text string) string {
	if source.MatchString(text) {
		title, rest, _ := strings.Cut(text, "\n")
		text = title + "\n\n" + cloneNote + rest
	}
	return codeOrLink.ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasPrefix(found, "```") {
			return found
		}
		link := codeOrLink.FindStringSubmatch(found)
		target := path.Join(path.Dir(name), link[2])
		if _, err := fs.Stat(archive, target); err == nil {
			return found
		}
		return fmt.Sprintf("%s (`%s` in a clone of the repository)", link[1], target)
	})
}
