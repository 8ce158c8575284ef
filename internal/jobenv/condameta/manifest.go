package condameta

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

const (
	// Dir is the directory of an environment with a manifest, NAME-VERSION-BUILD.json, for each package.
	Dir = "conda-meta"
	// maxRead limits how many bytes are read from a file. PyTorch's manifest has about 8 MB.
	maxRead = 64 << 20
)

// Package is a package as conda knows it. Its name can differ from Python's, as for pytorch.
type Package struct {
	Name, Version string
	manifest      string
}

// Packages lists the conda packages of an environment. A virtual environment has none.
func Packages(env string) (packages []Package) {
	entries, _ := os.ReadDir(filepath.Join(env, Dir)) // only conda has it
	for _, entry := range entries {
		stem, isManifest := strings.CutSuffix(entry.Name(), ".json")
		parts := strings.Split(stem, "-")
		if n := len(parts); isManifest && n >= 3 && !strings.HasPrefix(stem, ".") {
			packages = append(packages, Package{strings.Join(parts[:n-2], "-"), parts[n-2], filepath.Join(env, Dir, entry.Name())})
		}
	}
	return packages
}

// Owners maps the name of each dist-info or egg-info in site to the conda package that installed
// it. INSTALLER is not enough: many conda packages lack that file, or say pip in it.
func Owners(env, site string) map[string]Package {
	owners := map[string]Package{}
	var buffer bytes.Buffer
	for _, c := range Packages(env) {
		manifest := read(c.manifest, &buffer)
		for name := range recordsIn(manifest) {
			if !wasReinstalled(filepath.Join(site, name), manifest) {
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
	var buffer bytes.Buffer
	installer := string(bytes.TrimSpace(read(filepath.Join(record, "INSTALLER"), &buffer)))
	if installer == "" || installer == "conda" {
		return false
	}
	return !bytes.Contains(manifest, fmt.Appendf(nil, "%x", sha256.Sum256(read(filepath.Join(record, "RECORD"), &buffer))))
}

// HasFile reports whether conda installed a file with a hash as part of the package.
func (c Package) HasFile(sum [sha256.Size]byte) bool {
	return bytes.Contains(read(c.manifest, new(bytes.Buffer)), fmt.Appendf(nil, "%x", sum))
}

// read returns as much of a file as it can read, in buffer. It skips a pipe, which would block.
func read(path string, buffer *bytes.Buffer) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // it was only read
	buffer.Reset()
	_, _ = buffer.ReadFrom(io.LimitReader(f, maxRead)) // a part is better than nothing
	return buffer.Bytes()
}
