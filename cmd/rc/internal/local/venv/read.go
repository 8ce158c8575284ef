package venv

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/jobenv/condameta"
)

// Environment is the contents of a virtual or conda environment.
type Environment struct {
	Packages []*Package // sorted by name, each name once
	// SystemPackages is true if Python also imports the packages of its base installation, which
	// Packages does not contain.
	SystemPackages bool
	Warnings       []string // each names a damaged or duplicate directory
}

// Read lists the packages of the environment in dir. Whatever it cannot read becomes a warning.
func Read(dir string) Environment {
	var env Environment
	config, _ := readSmall(filepath.Join(dir, configFile)) // conda has no such file
	env.SystemPackages = regexp.MustCompile(`(?mi)^\s*include-system-site-packages\s*=\s*true`).MatchString(config)
	site := sitePackages(dir)
	if site == "" {
		return env
	}
	entries, err := os.ReadDir(site)
	if err != nil {
		env.Warnings = append(env.Warnings, fmt.Sprintf("cannot list the local packages: %v", err))
	}
	byName := map[string]*Package{}
	owners, isConda := condameta.Owners(dir, site), IsConda(dir)
	buffer := make([]byte, 4096)
	for _, entry := range entries {
		p := readPackage(filepath.Join(site, entry.Name()), buffer)
		if p == nil {
			continue
		}
		if owner, listed := owners[entry.Name()]; listed || (isConda && installerOf(p.record) == "conda") {
			p.setConda(owner)
		}
		if p.damage != nil {
			env.Warnings = append(env.Warnings, fmt.Sprintf("%q is damaged (%v); delete it and reinstall the package", p.record, p.damage))
		}
		if p.Name == "" {
			continue
		}
		if other := byName[p.Name]; other != nil {
			pair := []*Package{p, other}
			slices.SortStableFunc(pair, compareDuplicates)
			p = pair[0]
			shippedTogether := p.CondaName != "" && p.CondaName == pair[1].CondaName
			if pair[1].damage == nil && p.damage == nil && !shippedTogether {
				env.Warnings = append(env.Warnings, fmt.Sprintf("%s is installed twice, so rc ignores %q; reinstall the package", p.Name, pair[1].record))
			}
		}
		byName[p.Name] = p
	}
	env.Packages = slices.SortedFunc(maps.Values(byName), func(a, b *Package) int { return strings.Compare(a.Name, b.Name) })
	return env
}

// compareDuplicates puts first the record to trust. One that is not from an index wins, so that a
// private name never reaches an index. Then an intact one wins, and then the one installed last.
func compareDuplicates(a, b *Package) int {
	rank := func(p *Package) int {
		switch {
		case p.Origin == Editable:
			return 0
		case p.Origin == Direct:
			return 1
		case p.damage == nil:
			return 2
		}
		return 3
	}
	installed := func(p *Package) int64 {
		info, err := os.Stat(p.record)
		if err != nil {
			return 0
		}
		return info.ModTime().UnixNano()
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(installed(b), installed(a)))
}

// sitePackages returns the directory with the packages, or "". An environment that was created again
// with another Python still contains the old directory.
func sitePackages(dir string) string {
	version := PythonVersion(dir)
	candidates := []string{"lib/python" + version, "lib/python" + version + "t", "Lib"}
	others, _ := os.ReadDir(filepath.Join(dir, "lib")) // for PyPy, or without a version
	for _, other := range others {
		candidates = append(candidates, "lib/"+other.Name())
	}
	for _, candidate := range candidates {
		site := filepath.Join(dir, candidate, "site-packages")
		if info, err := os.Stat(site); err == nil && info.IsDir() {
			return site
		}
	}
	return ""
}

// PythonVersion returns the minor Python version of an environment, such as 3.12, or "".
func PythonVersion(dir string) string {
	if dir == "" {
		return ""
	}
	config, _ := readSmall(filepath.Join(dir, configFile)) // conda has no such file
	for _, c := range condameta.Packages(dir) {
		if c.Name == "python" {
			config = "version = " + c.Version
		}
	}
	if m := regexp.MustCompile(`(?mi)^\s*version(?:_info)?\s*=\s*["']?(3\.\d+)`).FindStringSubmatch(config); m != nil {
		return m[1]
	}
	return ""
}
