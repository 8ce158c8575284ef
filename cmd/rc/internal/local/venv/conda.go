package venv

import (
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/jobenv/condameta"
)

// This file describes the packages that conda, mamba or pixi installed.

// buildSuffix matches what building from source adds to a release, as in torch 2.5.1.post303 and
// torchvision 0.20.1a0+9f8010e. No index has such a version.
var buildSuffix = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(\.post\d{3}|a0)$`) })

// IsConda reports whether dir is a conda environment.
func IsConda(dir string) bool {
	return dir != "" && localpath.Exists(filepath.Join(dir, condameta.Dir))
}

// setConda records that conda installed p. owner is zero if no manifest lists p.
func (p *Package) setConda(owner condameta.Package) {
	p.Origin, p.Dir, p.CondaName = Conda, "", owner.Name // direct_url.json describes the build machine
	p.Version, _, _ = strings.Cut(p.Version, "+")
	builtWithoutVersion := p.Version == "0.0.0" && owner.Version != ""
	if builtWithoutVersion || buildSuffix().ReplaceAllString(p.Version, "") == owner.Version {
		p.setName(p.Name, owner.Version)
	}
	p.CondaVersion, p.owner = owner.Version, owner
}
