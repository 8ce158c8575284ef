package worktree

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// maxNamed limits how many credential paths a note lists.
const maxNamed = 20

// secrecy states when a file may be sent. A higher value is stricter.
type secrecy uint8

const (
	ordinary   secrecy = iota
	settings           // sent, but with a warning unless Git tracks it or .rcignore includes it
	credential         // sent only if Git tracks it or .rcignore includes it
	ownLogin           // rc's own credentials, which are never sent
)

// usualPlaces lists the path suffixes where programs store credentials. They match at any depth,
// because a tree can contain a copy of a home directory. A trailing slash marks a directory.
var usualPlaces = map[secrecy][]string{
	credential: {
		".ssh/", "id_rsa", "id_dsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk",
		".gnupg/", ".password-store/", ".local/share/keyrings/", "Library/Keychains/",
		".netrc", "_netrc", ".pgpass", ".my.cnf", ".vault-token",
		".git-credentials", ".config/git/credentials", ".config/gh/hosts.yml", ".config/glab-cli/config.yml",
		".aws/credentials", ".aws/sso/", ".aws/cli/cache/", ".azure/", ".config/gcloud/", ".boto", ".s3cfg",
		".config/rclone/rclone.conf", ".terraform.d/credentials.tfrc.json", ".databrickscfg", ".modal.toml",
		".kube/config", ".docker/config.json", ".config/containers/auth.json",
		".pypirc", ".cargo/credentials", ".cargo/credentials.toml",
		".cache/huggingface/token", ".cache/huggingface/stored_tokens", ".huggingface/token",
		".kaggle/kaggle.json", ".config/kaggle/kaggle.json", ".claude/.credentials.json", ".codex/auth.json",
		".local/share/rcd/",
	},
	ownLogin: {".config/rc/", "rc/logins.yaml", "rc/ssh/id_ecdsa", "rcd/credentials.json", "rcd/admin-key.json"},
}

// signInPattern matches the files with refresh tokens, and their lock and temporary files. The names
// are distinctive enough to apply in any directory.
var signInPattern = signInPrefix + strings.Repeat("[0-9a-f]", 16) + ".json*"

const signInPrefix = "sign-in-"

func isSignIn(name string) bool {
	if !strings.HasPrefix(name, signInPrefix) { // Match is too slow to call for every file
		return false
	}
	matches, _ := path.Match(signInPattern, name) // the pattern is valid
	return matches
}

// originalOf maps an editor backup, or a temporary file from package durable, to the original
// file's path. It returns other paths unchanged.
func originalOf(file string) string {
	dir, name := path.Split(file)
	ext := path.Ext(name)
	stem := strings.TrimSuffix(name, ext)
	switch ext {
	case ".tmp":
		return dir + strings.TrimSuffix(strings.TrimRight(stem, "0123456789"), ".")
	case ".swp":
		return dir + strings.TrimPrefix(stem, ".")
	case ".bak":
		return dir + stem
	}
	return strings.TrimSuffix(file, "~")
}

// settingsFiles often contain secrets, but programs read them from the directory of their project. They count as
// credentials only in the home directory.
var settingsFiles = []string{".env", ".env.local", ".npmrc"}

// movedDirs maps environment variables to the usualPlaces prefixes that they relocate.
var movedDirs = map[string]string{
	"XDG_CONFIG_HOME": ".config/", "XDG_CACHE_HOME": ".cache/", "XDG_DATA_HOME": ".local/share/",
	"HF_HOME": ".cache/huggingface/", "DOCKER_CONFIG": ".docker/", "CARGO_HOME": ".cargo/",
}

// fileVariables lists environment variables that point to credential files.
var fileVariables = []string{"AWS_SHARED_CREDENTIALS_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "HF_TOKEN_PATH", "KUBECONFIG", "NETRC"}

// UsuallySecret reports whether a file at this slash-separated path usually contains credentials.
func UsuallySecret(name string) bool {
	if base := path.Base(name); slices.Contains(settingsFiles, base) || strings.HasPrefix(base, ".env") || strings.HasSuffix(base, ".env") {
		return true
	}
	return slices.ContainsFunc(usualPlaces[credential], func(place string) bool {
		return strings.Contains("/"+name+"/", "/"+strings.TrimSuffix(place, "/")+"/")
	})
}

// place is a file or a directory with credentials.
type place struct {
	path    string // slash-separated
	whole   bool   // path is absolute, rather than a suffix
	isDir   bool
	secrecy secrecy
}

// places recognizes credential files without reading them.
type places struct {
	byName map[string][]place // keyed by base name
	logins []os.FileInfo      // rc's login files, to recognize hard links to them
}

// findPlaces returns the standard credential locations, plus those that the user's symlinks and
// environment variables point to.
func findPlaces() *places {
	p := &places{byName: map[string][]place{}}
	home, _ := os.UserHomeDir() // "" without a home directory
	for kind, names := range usualPlaces {
		for _, name := range names {
			end, isDir := strings.CutSuffix(name, "/")
			p.add(place{path: "/" + end, isDir: isDir, secrecy: kind})
			p.addResolved(home, end, isDir, kind)
			for variable, start := range movedDirs {
				if rest, ok := strings.CutPrefix(end, start); ok {
					p.addResolved(os.Getenv(variable), rest, isDir, kind)
				}
			}
		}
	}
	for _, name := range settingsFiles {
		p.add(place{path: "/" + name, secrecy: settings})
		p.addResolved(home, name, false, credential)
	}
	for _, variable := range fileVariables {
		for _, file := range filepath.SplitList(os.Getenv(variable)) {
			p.addResolved(filepath.Dir(file), filepath.Base(file), false, credential)
		}
	}
	p.addLogins()
	return p
}

// LoginMatcher returns a function that reports whether rc reads its configuration or credentials
// from a path. The path must be absolute with symlinks resolved, but need not exist.
func LoginMatcher() func(full string) bool {
	p := &places{byName: map[string][]place{}}
	p.addLogins()
	return func(full string) bool {
		for _, named := range p.byName {
			if slices.ContainsFunc(named, func(at place) bool { return strings.EqualFold(at.path, filepath.ToSlash(full)) }) {
				return true
			}
		}
		return false
	}
}

// addLogins adds the files in which rc and rcd are configured to keep credentials.
func (p *places) addLogins() {
	for _, name := range []string{"credentials.json", "admin-key.json"} {
		p.addResolved(os.Getenv("RCD_DATA"), name, false, ownLogin)
	}
	// These paths duplicate those in package login, which this package cannot import. That
	// package's tests check that they match.
	configs := []string{os.Getenv("RC_CONFIG")}
	if dir, err := os.UserConfigDir(); err == nil {
		configs = append(configs, filepath.Join(dir, "rc", "config.yaml"))
	}
	for _, config := range configs {
		if config == "" {
			continue
		}
		dir, err := absolute(filepath.Dir(config))
		if err != nil {
			continue
		}
		signIns, _ := fs.Glob(os.DirFS(dir), signInPattern) // the pattern is valid
		for _, name := range append(signIns, filepath.Base(config), "logins.yaml", "ssh/id_ecdsa", "ssh/config") {
			// A missing file can still have a temporary copy or a committed version.
			p.add(place{path: filepath.ToSlash(filepath.Join(dir, name)), whole: true, secrecy: ownLogin})
			p.addResolved(dir, name, false, ownLogin)
		}
	}
}

func (p *places) add(at place) {
	name := path.Base(at.path)
	p.byName[name] = append(p.byName[name], at)
}

// addResolved adds dir/name with symlinks resolved. It does nothing if dir is empty or the path
// does not exist.
func (p *places) addResolved(dir, name string, isDir bool, kind secrecy) {
	if dir == "" {
		return
	}
	file := filepath.Join(dir, name)
	info, err := os.Stat(file)
	if err != nil {
		return
	}
	if kind == ownLogin && info.Mode().IsRegular() {
		p.logins = append(p.logins, info)
	}
	if full, err := absolute(file); err == nil {
		p.add(place{path: filepath.ToSlash(full), whole: true, isDir: isDir, secrecy: kind})
	}
}

// secrecyOf classifies a path, which must be absolute with symlinks resolved.
func (p *places) secrecyOf(full string, isDir bool) secrecy {
	full = filepath.ToSlash(full)
	if !isDir && (isSignIn(path.Base(full)) || p.lookUp(originalOf(full), false) == ownLogin) {
		return ownLogin
	}
	return p.lookUp(full, isDir)
}

// mayBeSecret reports whether a path in the tree is in a credential location. It need not exist.
func (t *Tree) mayBeSecret(name string) bool {
	full := t.full(name)
	return max(t.places.secrecyOf(full, false), t.places.inherited([]string{filepath.Dir(full)})) != ordinary
}

// lookUp returns the strictest secrecy among the places that match a slash-separated path.
func (p *places) lookUp(full string, isDir bool) secrecy {
	kind := ordinary
	for _, at := range p.byName[path.Base(full)] {
		matchesSuffix := !at.whole && strings.HasSuffix(full, at.path)
		matches := full == at.path || matchesSuffix
		if matches && at.isDir == isDir {
			kind = max(kind, at.secrecy)
		}
	}
	return kind
}

// isLogin reports whether a file is one of rc's login files, even under another name.
func (p *places) isLogin(full string, stamp Stamp) bool {
	return slices.ContainsFunc(p.logins, func(login os.FileInfo) bool {
		if login.Size() != stamp.Size {
			return false
		}
		info, err := os.Lstat(full)
		return err == nil && os.SameFile(login, info)
	})
}

// withholdCredentials deselects a file or a directory that must not be sent. It returns the scope for the
// contents of a directory.
func (w *walker) withholdCredentials(c *child, s scope) scope {
	full := w.full(c.Path)
	s.secrecy = max(s.secrecy, w.places.secrecyOf(full, c.Mode.IsDir()))
	if c.Mode.IsRegular() && w.places.isLogin(full, c.Stamp) {
		s.secrecy = ownLogin
	}
	// The rules "/*" and "!src/" select a directory, but do not opt in to sending credentials
	// inside it.
	restoresCredential := c.verdict == restored && s.secrecy != ordinary
	s.requested = s.requested || c.verdict == added || restoresCredential
	allowed := s.requested || c.tracked
	switch {
	case s.secrecy == ordinary, s.secrecy != ownLogin && allowed, !c.selected:
		return s
	case c.Mode.IsDir() && (s.secrecy == ownLogin || s.rcignore.leadsInto(c.Path)):
		return s // descend, to check and report each file separately
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.secrecy == settings {
		w.tree.settings = append(w.tree.settings, w.relative(c.Path))
		return s
	}
	c.selected, c.withheld = false, true
	w.tree.withheld[s.secrecy] = append(w.tree.withheld[s.secrecy], w.relative(c.Path))
	return s
}

// credentialNotes returns warnings about excluded credentials, and about uploaded settings files
// that may contain secrets. rcignore is the name by which the warnings refer to the .rcignore file.
func (t *Tree) credentialNotes(rcignore string) (notes []string) {
	if names := t.withheld[credential]; len(names) > 0 {
		notes = append(notes, fmt.Sprintf("excluded credentials: %s; to send one, add the line !PATH to %s", nameList(names), rcignore))
	}
	if names := t.withheld[ownLogin]; len(names) > 0 {
		notes = append(notes, "excluded rc login credentials, which are never sent: "+nameList(names))
	}
	if len(t.settings) > 0 {
		notes = append(notes, fmt.Sprintf("sending %s, which may contain secrets; add PATH to %s to exclude a file, or !PATH to hide this warning", nameList(t.settings), rcignore))
	}
	return notes
}

func nameList(names []string) string {
	var quoted []string
	for _, name := range slices.Sorted(slices.Values(names))[:min(len(names), maxNamed)] {
		quoted = append(quoted, strconv.Quote(name))
	}
	list := strings.Join(quoted, ", ")
	if more := len(names) - maxNamed; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return list
}
