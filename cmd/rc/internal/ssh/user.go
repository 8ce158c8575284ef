package ssh

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/internal/disk/durable"
)

// ownConfig is the configuration of ssh that the user maintains.
type ownConfig struct{ home string }

func userConfig() (ownConfig, error) {
	home, err := os.UserHomeDir()
	return ownConfig{home}, err
}

func (c ownConfig) path() string { return filepath.Join(c.home, ".ssh", "config") }

const (
	byteOrderMark = "\uFEFF" // OpenSSH for Windows accepts one at the start
	maxIncludes   = 16       // the depth that ssh allows
)

var (
	option   = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\s*(\w+)\s*=?(.*)`) })
	argument = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`) })
)

// walk calls visit for each option in a file and in those that it includes. hosts are the patterns of the
// block around the option; a Match other than "all" has none. The keyword is in lower case, and an Include has
// the paths that it matches. What cannot be read is omitted.
func (c ownConfig) walk(file string, hosts []string, depth int, visit func(hosts []string, keyword string, args []string)) {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(strings.TrimPrefix(string(text), byteOrderMark)) {
		parts := option().FindStringSubmatch(line)
		if parts == nil {
			continue
		}
		var args []string
		for _, arg := range argument().FindAllString(parts[2], -1) {
			if arg[0] == '#' {
				break
			}
			args = append(args, strings.Trim(arg, `"'`))
		}
		switch keyword := strings.ToLower(parts[1]); keyword {
		case "host":
			hosts = args
		case "match":
			hosts = nil
			if len(args) == 1 && strings.EqualFold(args[0], "all") {
				hosts = []string{"*"}
			}
		case "include":
			files := c.included(args)
			visit(hosts, keyword, files)
			for _, other := range files {
				if depth < maxIncludes && other != file {
					c.walk(other, hosts, depth+1, visit)
				}
			}
		default:
			visit(hosts, keyword, args)
		}
	}
}

// included returns the files that the arguments of an Include match.
func (c ownConfig) included(patterns []string) (files []string) {
	for _, pattern := range patterns {
		pattern = strings.ReplaceAll(pattern, "%%", "%")
		if rest, ok := strings.CutPrefix(pattern, "~/"); ok {
			pattern = filepath.Join(c.home, rest)
		} else if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(c.home, ".ssh", pattern)
		}
		matches, _ := filepath.Glob(pattern)
		if len(matches) == 0 { // the path may have brackets
			matches = []string{pattern}
		}
		files = append(files, matches...)
	}
	return files
}

// hasAddressOf reports whether a block that is not for all hosts gives a host another name or address. Other
// options, such as ForwardAgent, may be meant for a host of rc.
func (c ownConfig) hasAddressOf(host string) (found bool) {
	matches := func(pattern string) bool { ok, _ := path.Match(pattern, host); return ok && pattern != "*" }
	excludes := func(pattern string) bool { rest, ok := strings.CutPrefix(pattern, "!"); return ok && matches(rest) }
	c.walk(c.path(), []string{"*"}, 0, func(hosts []string, keyword string, args []string) {
		if keyword == "hostname" && len(args) > 0 && args[0] != "%h" && !strings.EqualFold(args[0], host) {
			appliesToHost := slices.ContainsFunc(hosts, matches) && !slices.ContainsFunc(hosts, excludes)
			found = found || appliesToHost
		}
	})
	return found
}

// includes reports whether a file is included for all hosts.
func (c ownConfig) includes(file string) (found bool) {
	want, _ := os.Stat(file)
	c.walk(c.path(), []string{"*"}, 0, func(hosts []string, keyword string, files []string) {
		if found || keyword != "include" || !slices.Equal(hosts, []string{"*"}) {
			return
		}
		found = slices.ContainsFunc(files, func(other string) bool {
			info, err := os.Stat(other)
			return err == nil && os.SameFile(info, want)
		})
	})
	return found
}

// NotIncludedError means that rc has not changed the configuration of the user, who must add Line at its start.
type NotIncludedError struct {
	Path, Line string
	Err        error
}

func (e *NotIncludedError) Error() string {
	if errors.Is(e.Err, fs.ErrPermission) || errors.Is(e.Err, syscall.EROFS) {
		return e.Path + " is read-only"
	}
	cause := e.Err
	for errors.Unwrap(cause) != nil { // without the name of a temporary file
		cause = errors.Unwrap(cause)
	}
	return fmt.Sprintf("cannot change %s: %v", e.Path, cause)
}

// include includes a file at the start of the configuration, where it applies to all hosts, unless it is
// included. It does not change the rest. The error is a *NotIncludedError.
func (c ownConfig) include(file string) (added bool, err error) {
	if c.includes(file) {
		return false, nil
	}
	line := "Include " + sshPath(file)
	if err := prepend(c.path(), line); err != nil {
		return false, &NotIncludedError{Path: c.path(), Line: line, Err: err}
	}
	return true, nil
}

// prepend writes a line at the start of a file, or of the target of a link, with the line ends of that file.
func prepend(file, line string) error {
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			return err
		}
		return durable.WriteFile(file, []byte(line+"\n"), 0o600)
	}
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Mode().Perm()&0o200 == 0 { // its directory may allow to replace it
		return fs.ErrPermission
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return errors.New("it is not in UTF-8")
	}
	end := "\n"
	if bytes.Contains(text, []byte("\r\n")) {
		end = "\r\n"
	}
	rest := bytes.TrimPrefix(text, []byte(byteOrderMark))
	return config.ReplaceFile(file, slices.Concat(text[:len(text)-len(rest)], []byte(line+end+end), rest))
}
