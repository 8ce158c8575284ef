package venv

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
)

// Source is the archive or repository that a package was installed from.
type Source struct {
	File   string // path of an archive on this machine
	URL    string // of any other source, as an installer accepts it, and without credentials
	Commit string // if the source is a Git or Mercurial repository
}

// Source returns the zero value for a package from an index or a directory. For a repository on
// this machine, it returns only the commit.
func (p *Package) Source() Source {
	var record struct {
		URL          string `json:"url"`
		Subdirectory string `json:"subdirectory"`
		VCS          struct {
			Name   string `json:"vcs"`
			Commit string `json:"commit_id"`
		} `json:"vcs_info"`
	}
	if p.Origin != Direct {
		return Source{}
	}
	text, _ := readSmall(filepath.Join(p.record, "direct_url.json")) // Read reports damage
	if json.Unmarshal([]byte(text), &record) != nil {
		return Source{}
	}
	var s Source
	if strings.Trim(record.VCS.Commit, "0123456789abcdef") == "" {
		s.Commit = record.VCS.Commit
	}
	if p.Dir != "" {
		return s
	}
	if file := pathOf(record.URL); file != "" {
		return Source{File: filepath.FromSlash(file)}
	}
	s.URL = withoutCredentials(record.URL)
	if record.VCS.Name != "" {
		s.URL = record.VCS.Name + "+" + s.URL + "@" + cmp.Or(record.VCS.Commit, "HEAD")
	}
	if record.Subdirectory != "" {
		s.URL += "#subdirectory=" + record.Subdirectory
	}
	return s
}

// withoutCredentials removes a URL's user, password and query, each of which can be a token. It
// keeps the user of ssh://git@host, which is part of the address.
func withoutCredentials(address string) string {
	if !strings.HasPrefix(address, "ssh://git@") {
		address = regexp.MustCompile(`://[^/]*@`).ReplaceAllString(address, "://")
	}
	address, _, _ = strings.Cut(address, "?")
	return address
}
