package venv

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/localpath"
)

// This file tells the packages that conda, mamba or pixi installed from those that pip added.

const (
	// condaMeta is the directory with a manifest, NAME-VERSION-BUILD.json, for each conda package.
	condaMeta = "conda-meta"
	// maxManifest limits how many bytes are read from a manifest. PyTorch's has about 8 MB.
	maxManifest = 64 << 20
)

// buildSuffix matches what building from source adds to a release, as in torch 2.5.1.post303 and
// torchvision 0.20.1a0+9f8010e. No index has such a version.
var buildSuffix = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(\.post\d{3}|a0)$`) })

// condaPackage is a package as conda knows it. Its name can differ from Python's, as for pytorch.
type condaPackage struct{ name, version, manifest string }

// IsConda reports whether dir is a conda environment.
func IsConda(dir string) bool {
	return dir != "" && localpath.Exists(filepath.Join(dir, condaMeta))
}

// condaPackages lists the conda packages of an environment. A virtual environment has none.
func condaPackages(dir string) (packages []condaPackage) {
	entries, _ := os.ReadDir(filepath.Join(dir, condaMeta)) // only conda has it
	for _, entry := range entries {
		stem, isManifest := strings.CutSuffix(entry.Name(), ".json")
		parts := strings.Split(stem, "-")
		if n := len(parts); isManifest && n >= 3 && !strings.HasPrefix(stem, ".") {
			packages = append(packages, condaPackage{strings.Join(parts[:n-2], "-"), parts[n-2], filepath.Join(dir, condaMeta, entry.Name())})
		}
	}
	return packages
}

// condaOwners maps the name of each dist-info or egg-info in site to the conda package that
// installed it. INSTALLER is not enough: many conda packages lack that file, or say pip in it.
func condaOwners(dir, site string) map[string]condaPackage {
	owners := map[string]condaPackage{}
	var manifest bytes.Buffer
	for _, c := range condaPackages(dir) {
		f, err := openRegular(c.manifest)
		if err != nil {
			continue // INSTALLER still identifies most packages
		}
		manifest.Reset()
		_, _ = manifest.ReadFrom(io.LimitReader(f, maxManifest)) // a part is better than nothing
		_ = f.Close()                                            // it was only read
		for name := range recordsIn(manifest.Bytes()) {
			if !wasReinstalled(filepath.Join(site, name), manifest.Bytes()) {
				owners[name] = c
			}
		}
	}
	return owners
}

// recordsIn returns the dist-info and egg-info entries of site-packages that a manifest lists. It
// searches the text, because decoding all manifests would take a second at each submission.
func recordsIn(manifest []byte) map[string]bool {
	names := map[string]bool{}
	for {
		var found bool
		if _, manifest, found = bytes.Cut(manifest, []byte("site-packages")); !found {
			return names
		}
		name := bytes.TrimLeft(manifest, `/\`)
		if end := bytes.IndexAny(name, `/\"`); end > 0 && bytes.HasSuffix(name[:end], []byte("-info")) {
			names[string(name[:end])] = true
		}
	}
}

// wasReinstalled reports whether another installer has replaced a conda package with the same
// version, which may be a fork. Conda's manifest still lists the files then, but with other hashes.
func wasReinstalled(record string, manifest []byte) bool {
	if installer := installerOf(record); installer == "" || installer == "conda" {
		return false
	}
	files, _ := readSmall(filepath.Join(record, "RECORD")) // without it, the hash does not match
	return !bytes.Contains(manifest, fmt.Appendf(nil, "%x", sha256.Sum256([]byte(files))))
}

// setConda records that conda installed p. owner is zero if no manifest lists p.
func (p *Package) setConda(owner condaPackage) {
	p.Origin, p.Dir, p.CondaName = Conda, "", owner.name // direct_url.json describes the build machine
	p.Version, _, _ = strings.Cut(p.Version, "+")
	builtWithoutVersion := p.Version == "0.0.0" && owner.version != ""
	if builtWithoutVersion || buildSuffix().ReplaceAllString(p.Version, "") == owner.version {
		p.setName(p.Name, owner.version)
	}
	p.CondaVersion = owner.version
}
