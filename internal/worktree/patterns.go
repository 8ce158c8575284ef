package worktree

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/git-pkgs/gitignore"

	"rcd/internal/textfile"
)

// MaxIgnoreFile limits the size of a file with patterns.
const MaxIgnoreFile = 1 << 20

// patterns are the lines of one .gitignore or .rcignore file, and those of the directories above it. They match
// a path itself, and not its parents, so that a file can be added from a directory that is removed. nil has none.
type patterns struct {
	above *patterns
	// All three have only negated patterns, because these never match a parent.
	adds, removes *gitignore.Matcher
	leads         *gitignore.Matcher // the directories on the way to what adds matches
}

// readPatterns returns the content of a file with patterns, or nothing if there is no such file.
func readPatterns(file string) ([]byte, error) {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !info.Mode().IsRegular():
		return nil, nil
	case err != nil:
		return nil, err
	case info.Size() > MaxIgnoreFile:
		return nil, fmt.Errorf("it has more than %d bytes of patterns", MaxIgnoreFile)
	}
	return os.ReadFile(file)
}

// with returns p and the patterns of a file in dir, which take precedence.
func (p *patterns) with(data []byte, dir string) *patterns {
	if len(data) == 0 {
		return p
	}
	if text, err := textfile.UTF8(data); err == nil {
		data = text
	}
	var adds, removes, leads []byte
	for line := range strings.SplitSeq(string(data), "\n") {
		switch {
		case strings.HasPrefix(line, "!"):
			adds = append(adds, line...)
			leads = appendLeads(leads, line[1:])
		case line != "" && line[0] != '#':
			removes = append(append(removes, '!'), line...)
		}
		adds, removes = append(adds, '\n'), append(removes, '\n') // each line keeps its number
	}
	compile := func(lines []byte) *gitignore.Matcher {
		m := gitignore.New("")
		m.AddPatterns(lines, dir)
		return m
	}
	return &patterns{p, compile(adds), compile(removes), compile(leads)}
}

// appendLeads appends a pattern for each directory that a pattern names. One without a slash names none: a
// search for it in all ignored directories would be slow, and find the files of installed packages.
func appendLeads(leads []byte, pattern string) []byte {
	parts := strings.Split(strings.Trim(strings.TrimRight(pattern, " \r"), "/"), "/")
	for i, part := range parts {
		isParent := i < len(parts)-1
		matchesSubtree := part == "**" && i > 0
		if isParent || matchesSubtree {
			leads = fmt.Appendf(leads, "!/%s/\n", strings.Join(parts[:i+1], "/"))
		}
	}
	return leads
}

// verdict is what patterns decide about a path.
type verdict uint8

const (
	unmatched verdict = iota
	removed
	added
	restored // a pattern removes it, and a later one adds it
)

// match returns the verdict of the last matching line.
func (p *patterns) match(name string, isDir bool) verdict {
	if p == nil {
		return unmatched
	}
	path := name
	if isDir {
		path += "/"
	}
	add, remove := p.adds.MatchDetail(path), p.removes.MatchDetail(path)
	if !namesGit(name, add) {
		add = gitignore.MatchResult{}
	}
	switch {
	case remove.Line > add.Line:
		return removed
	case !add.Matched:
		return p.above.match(name, isDir)
	case remove.Matched:
		return restored
	}
	if above := p.above.match(name, isDir); above == removed || above == restored {
		return restored
	}
	return added
}

// leadsInto reports whether a pattern can add something below dir.
func (p *patterns) leadsInto(dir string) bool {
	for ; p != nil; p = p.above {
		if lead := p.leads.MatchDetail(dir + "/"); lead.Matched && namesGit(dir, lead) {
			return true
		}
	}
	return false
}

// namesGit is false if only a wildcard matches .git, which has the history and can have passwords.
func namesGit(name string, m gitignore.MatchResult) bool {
	isGitDir := name == gitDir || strings.HasSuffix(name, "/"+gitDir)
	return !isGitDir || strings.Contains(m.Pattern, gitDir)
}

// removesPath reports whether the patterns remove dir or a directory above it.
func (p *patterns) removesPath(dir string) bool {
	for i, c := range dir + "/" {
		if c == '/' && i > 0 && p.match(dir[:i], true) == removed {
			return true
		}
	}
	return false
}
