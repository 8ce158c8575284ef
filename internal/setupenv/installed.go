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

// matches reports whether d has the version that p specifies, ignoring a suffix such as +cu128. An
// editable project matches if it was installed from a directory.
func (d distribution) matches(p packagelist.Package) bool {
	if p.Role == packagelist.Editable {
		return d.fromDirectory
	}
	public, _, _ := strings.Cut(d.version, "+")
	return p.Version == "" || canonicalVersion(public) == canonicalVersion(p.Version)
}

// canonicalVersion gives equal versions the same spelling: 1.0.0 and 1.0, 2024.01 and 2024.1, or
// 1.0-RC1 and 1.0rc1. The result is only for comparisons.
func canonicalVersion(version string) string {
	suffix := strings.TrimLeft(version, "0123456789.")
	release := strings.Split(strings.TrimSuffix(version, suffix), ".")
	for i, number := range release {
		release[i] = strings.TrimLeft(number, "0")
	}
	separators := strings.NewReplacer(".", "", "-", "", "_", "")
	return strings.TrimRight(strings.Join(release, "."), ".") + " " + separators.Replace(strings.ToLower(suffix))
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
