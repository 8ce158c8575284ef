package worktree

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/git-pkgs/gitignore"

	"rcd/internal/text/textfile"
)

// MaxIgnoreFile is the maximum size of an ignore file in bytes.
const MaxIgnoreFile = 1 << 20

// patterns holds the rules of one .gitignore or .rcignore file, linked to the rules of its parent
// directories. Rules are matched against a path but not its parents, so a file inside an excluded
// directory can be included again. A nil *patterns matches nothing.
type patterns struct {
	above *patterns
	// All three matchers store their patterns negated, because the library never matches a negated
	// pattern against a path's parents.
	adds, removes *gitignore.Matcher
	leads         *gitignore.Matcher // directories to enter to reach what adds matches
}

// readPatterns reads an ignore file. It returns nil if the file is missing or not a regular file.
func readPatterns(file string) ([]byte, error) {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !info.Mode().IsRegular():
		return nil, nil
	case err != nil:
		return nil, err
	case info.Size() > MaxIgnoreFile:
		return nil, textfile.SizeError(MaxIgnoreFile)
	}
	return os.ReadFile(file)
}

// with returns p extended by data, the contents of an ignore file in dir. The new rules take
// precedence.
func (p *patterns) with(data []byte, dir string) *patterns {
	if len(data) == 0 {
		return p
	}
	var adds, removes, leads []byte
	for line := range strings.SplitSeq(textfile.UTF8(data), "\n") {
		switch {
		case strings.HasPrefix(line, "!"):
			adds = append(adds, line...)
			leads = appendLeads(leads, line[1:])
		case line != "" && line[0] != '#':
			removes = append(append(removes, '!'), line...)
		}
		// Preserve line numbers, which match compares to find the last matching rule.
		adds, removes = append(adds, '\n'), append(removes, '\n')
	}
	compile := func(lines []byte) *gitignore.Matcher {
		m := gitignore.New("")
		m.AddPatterns(lines, dir)
		return m
	}
	return &patterns{p, compile(adds), compile(removes), compile(leads)}
}

// appendLeads appends a pattern for each parent directory in an include pattern. A pattern without
// a slash adds none, because searching every ignored directory would be slow and would pick up
// files from installed packages.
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

// verdict is the result of matching a path against ignore rules.
type verdict uint8

const (
	unmatched verdict = iota
	removed
	added
	restored // excluded by one pattern, then included by a later one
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

// leadsInto reports whether an include pattern could match something below dir.
func (p *patterns) leadsInto(dir string) bool {
	for ; p != nil; p = p.above {
		if lead := p.leads.MatchDetail(dir + "/"); lead.Matched && namesGit(dir, lead) {
			return true
		}
	}
	return false
}

// namesGit returns false if name is a .git entry and the pattern does not spell out ".git". A
// wildcard must not include .git, which holds the history and may contain passwords.
func namesGit(name string, m gitignore.MatchResult) bool {
	isGitDir := name == gitDir || strings.HasSuffix(name, "/"+gitDir)
	return !isGitDir || strings.Contains(m.Pattern, gitDir)
}

// removesPath reports whether the patterns exclude dir or any of its ancestors.
func (p *patterns) removesPath(dir string) bool {
	for i, c := range dir + "/" {
		if c == '/' && i > 0 && p.match(dir[:i], true) == removed {
			return true
		}
	}
	return false
}
