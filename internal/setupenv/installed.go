package setupenv

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"rcd/internal/packagelist"
)

// distribution is a package that is installed in an environment.
type distribution struct {
	version       string
	fromDirectory bool // as opposed to an index, an archive or a repository
}

// matches reports whether d is the local package, ignoring a suffix such as +cu128.
func (d distribution) matches(p packagelist.Package) bool {
	if p.Role == packagelist.Editable {
		return d.fromDirectory
	}
	public, _, _ := strings.Cut(d.version, "+")
	return p.Version == "" || public == p.Version
}

// installedIn returns the packages of an environment by normalized name. It skips unreadable ones.
func installedIn(env string) map[string]distribution {
	all := map[string]distribution{}
	for _, dir := range sitePackages(env) {
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			entry := filepath.Join(dir, e.Name())
			switch extension := filepath.Ext(entry); extension {
			case ".dist-info":
				name, version := readMetadata(filepath.Join(entry, "METADATA"))
				origin, _ := os.ReadFile(filepath.Join(entry, "direct_url.json"))
				all[name] = distribution{version, bytes.Contains(origin, []byte(`"dir_info"`))}
			case ".egg-info":
				name, version := readMetadata(filepath.Join(entry, "PKG-INFO"))
				all[name] = distribution{version: version}
			case ".egg-link": // from setup.py develop
				all[packagelist.Normalize(strings.TrimSuffix(e.Name(), extension))] = distribution{fromDirectory: true}
			}
		}
	}
	return all
}

func readMetadata(file string) (name, version string) {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, "Name:"); ok {
			name = packagelist.Normalize(strings.TrimSpace(value))
		} else if value, ok := strings.CutPrefix(line, "Version:"); ok {
			version = strings.TrimSpace(value)
		}
		if name != "" && version != "" {
			break
		}
	}
	return name, version
}
