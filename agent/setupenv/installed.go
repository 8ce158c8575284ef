package setupenv

import (
	"bytes"
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"rcd/internal/jobenv/condameta"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/jobenv/pipformat"
)

// origin says where a package was installed from.
type origin int

const (
	fromIndex  origin = iota // or from a conda channel
	direct                   // a path, URL or repository
	unrecorded               // either: before version 23.1, pip may run setup.py install
)

// distribution is a package that is installed in an environment.
type distribution struct {
	version       string
	condaVersion  string // if conda installed it; version can have a suffix such as .post303 then
	origin        origin
	fromDirectory bool   // as opposed to an index, an archive or a remote repository
	commit        string // if it is from a repository
	pinned        bool   // the setup has named that commit, rather than a branch or tag
}

// isOtherCommit reports whether d and p are different commits of a repository.
func (d distribution) isOtherCommit(p packagelist.Package) bool {
	return d.commit != "" && p.Commit != "" && d.commit != p.Commit
}

// matches reports whether d has the version that p specifies, ignoring a suffix such as +cu128. An
// editable project matches if it was installed from a directory.
func (d distribution) matches(p packagelist.Package) bool {
	if p.Role == packagelist.Editable {
		return d.fromDirectory
	}
	if packagelist.IsPrivateBuild(p.Version) {
		return d.version == p.Version
	}
	public, _, _ := strings.Cut(d.version, "+")
	wanted, _, _ := strings.Cut(p.Version, "+")
	return wanted == "" || wanted == d.condaVersion || canonicalVersion(public) == canonicalVersion(wanted)
}

// isOtherRelease reports whether d has another version than p. A commit or a directory
// identifies the code better than a version, which may depend on the checkout.
func (d distribution) isOtherRelease(p packagelist.Package) bool {
	if d.version == "" || p.Version == "" || (d.commit != "" && p.Commit != "") || (d.fromDirectory && p.FromDirectory) {
		return false
	}
	return !d.matches(p) || (packagelist.IsPrivateBuild(d.version) && d.version != p.Version)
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
		prefix := filepath.Join(dir, "../../..") // pixi's is below env
		owners := condameta.Owners(prefix, dir)
		for _, e := range entries {
			entry := filepath.Join(dir, e.Name())
			if owner, isConda := owners[e.Name()]; isConda {
				name, version := readMetadata(filepath.Join(entry, "METADATA"))
				if name == "" {
					name, version = readMetadata(filepath.Join(entry, "PKG-INFO"))
				}
				version, _, _ = strings.Cut(version, "+") // which would look like a private build
				all[name] = distribution{version: version, condaVersion: owner.Version}
				continue
			}
			switch extension := filepath.Ext(entry); extension {
			case ".dist-info":
				name, version := readMetadata(filepath.Join(entry, "METADATA"))
				all[name] = readOrigin(prefix, entry, version)
			case ".egg-info":
				name, version := readMetadata(filepath.Join(entry, "PKG-INFO"))
				d := distribution{version: version, origin: direct, fromDirectory: true}
				if exists(filepath.Join(entry, "installed-files.txt")) { // which only pip writes
					d = distribution{version: version, origin: unrecorded}
				}
				all[name] = d
			case ".egg": // NAME-VERSION-PYTHON.egg, from setup.py install, which also downloads dependencies
				name, rest, _ := strings.Cut(e.Name(), "-")
				version, _, _ := strings.Cut(rest, "-")
				all[packagelist.Normalize(name)] = distribution{version: version, origin: unrecorded}
			case ".egg-link": // from setup.py develop
				text, _ := os.ReadFile(entry)
				source, _, _ := strings.Cut(string(text), "\n")
				all[packagelist.Normalize(strings.TrimSuffix(e.Name(), extension))] = distribution{origin: direct, fromDirectory: !isPipClone(prefix, source)}
			}
		}
	}
	return all
}

// isPipClone reports whether dir is where pip clones a repository for "-e git+URL".
func isPipClone(env, dir string) bool {
	clones, err := os.Stat(filepath.Join(env, "src"))
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil && os.SameFile(info, clones) {
			return true
		}
	}
	return false
}

// readOrigin describes the package with a dist-info directory.
func readOrigin(env, info, version string) distribution {
	var record struct {
		URL string    `json:"url"`
		Dir *struct{} `json:"dir_info"`
		VCS struct {
			Commit    string `json:"commit_id"`
			Requested string `json:"requested_revision"`
		} `json:"vcs_info"`
	}
	text, _ := os.ReadFile(filepath.Join(info, "direct_url.json")) // absent for a package from an index
	installer, _ := os.ReadFile(filepath.Join(info, "INSTALLER"))
	// The record in a conda package names a directory of the machine that built it.
	if json.Unmarshal(text, &record) != nil || strings.TrimSpace(string(installer)) == "conda" {
		return distribution{version: version}
	}
	pinned := record.VCS.Requested != "" && strings.HasPrefix(record.VCS.Commit, record.VCS.Requested)
	fromDirectory := record.Dir != nil
	if u, err := url.Parse(record.URL); err == nil && u.Scheme == "file" {
		fromDirectory = (fromDirectory || record.VCS.Commit != "") && !isPipClone(env, u.Path)
	}
	return distribution{version: version, origin: direct, fromDirectory: fromDirectory, commit: record.VCS.Commit, pinned: pinned}
}

func readMetadata(file string) (name, version string) {
	text, _ := os.ReadFile(file)
	m, _ := pipformat.ReadMetadata(bytes.NewReader(text), nil) // a damaged file may still have both
	return packagelist.Normalize(m.Name), m.Version
}
