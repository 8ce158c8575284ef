package python

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
)

// This file finds out whether a job can run the code of an editable package.

// imageWarnings names the editable packages that the setup of a container job does not install. The
// image may have published copies, which the host does not check.
func (g *packageGraph) imageWarnings() (warnings []suggest.Message) {
	for _, p := range g.packages {
		if p.Origin == venv.Editable && !g.provided[p.Name] && !g.importsDirectly(p) && !packagelist.Accepts(g.Setup, p.Name) {
			warnings = append(warnings, suggest.Text("the job will not have your editable copy of "+p.Name).With(suggest.AdviceList(g.ownCopySteps(p)...)...))
		}
	}
	return warnings
}

// describeMissing names a project directory that the job does not receive, and says why.
func (s Submission) describeMissing(dir string) string {
	relative, inside := localpath.Below(s.Top, dir)
	switch {
	case !isProject(dir):
		return strconv.Quote(dir) + ", which no longer contains a project"
	case !inside:
		return strconv.Quote(dir) + ", which is outside the upload"
	}
	return strconv.Quote(relative) + ", which is excluded from the upload"
}

func (s Submission) adviseUpload(dir string) []string {
	relative, inside := localpath.Below(s.Top, dir)
	switch {
	case !isProject(dir):
		return []string{"Reinstall or uninstall it locally"}
	case !inside:
		return []string{"Move it into the project, and reinstall it from there", "Or set sync to a directory that contains both"}
	}
	return []string{"To upload it, add " + strconv.Quote("!/"+relative+"/") + " to .rcignore"}
}

// importsDirectly reports whether the job finds a package's modules without installing it, in its
// working directory, beside its script or through PYTHONPATH.
func (g *packageGraph) importsDirectly(p *venv.Package) bool {
	source := p.Dir
	if localpath.Exists(filepath.Join(p.Dir, "src")) {
		source = filepath.Join(p.Dir, "src")
	}
	for _, layout := range sourceLayouts {
		hasModule := func(module string) bool {
			name := filepath.Join(p.Dir, layout, module)
			return localpath.Exists(name) || localpath.Exists(name+".py")
		}
		if hasModule(strings.ReplaceAll(p.Name, "-", "_")) || slices.ContainsFunc(p.Modules, hasModule) {
			source = filepath.Join(p.Dir, layout)
			break
		}
	}
	searched := append(strings.Split(g.Env["PYTHONPATH"], ":"), ".")
	for _, word := range strings.Fields(strings.Join(g.Command, " ")) { // including those of sh -c
		if dirs, found := strings.CutPrefix(word, "PYTHONPATH="); found {
			searched = append(searched, strings.Split(dirs, ":")...)
		} else if filepath.Ext(word) == ".py" {
			searched = append(searched, filepath.Dir(word))
		}
	}
	return slices.ContainsFunc(searched, func(dir string) bool {
		// A mirrored job sees the project at the same absolute path.
		if filepath.IsAbs(dir) {
			return resolved(dir) == source
		}
		return filepath.Join(g.WorkDir, dir) == source
	})
}

// satisfies reports whether a version meets specifiers such as ">=1.2,<2". Unknown syntax passes.
func satisfies(version, specifiers string) bool {
	if version == "" {
		return true
	}
	for _, m := range regexp.MustCompile(`([<>=!~]+)\s*v?(\d[\w.*]*)`).FindAllStringSubmatch(specifiers, -1) {
		have, haveSuffix := splitVersion(version)
		want, wantSuffix := splitVersion(m[2])
		given := len(want)
		for len(have) < len(want) {
			have = append(have, 0)
		}
		for len(want) < len(have) {
			want = append(want, 0)
		}
		order := cmp.Or(slices.Compare(have, want), cmp.Compare(suffixRank(haveSuffix), suffixRank(wantSuffix)), strings.Compare(haveSuffix, wantSuffix))
		equal := order == 0 || (wantSuffix == "*" && slices.Equal(have[:given], want[:given]))
		allowed, known := map[string]bool{
			"==": equal, "===": equal, "!=": !equal, ">=": order >= 0, ">": order > 0, "<=": order <= 0, "<": order < 0,
			"~=": order >= 0 && slices.Equal(have[:given-1], want[:given-1]),
		}[m[1]]
		if known && !allowed {
			return false
		}
	}
	return true
}

// splitVersion returns the numbers of a version, at least one, and a suffix such as "rc1".
func splitVersion(version string) (numbers []int, suffix string) {
	version, _, _ = strings.Cut(version, "+")
	suffix = strings.TrimLeft(version, ".0123456789")
	for part := range strings.SplitSeq(strings.Trim(strings.TrimSuffix(version, suffix), "."), ".") {
		number, _ := strconv.Atoi(part) // an empty part is 0
		numbers = append(numbers, number)
	}
	return numbers, suffix
}

// suffixRank returns a sort key for versions with the same numbers: dev releases first, then other
// pre-releases, the final release, and post-releases.
func suffixRank(suffix string) int {
	switch {
	case strings.HasPrefix(suffix, "dev"):
		return -2
	case strings.HasPrefix(suffix, "post"):
		return 1
	case suffix != "":
		return -1
	}
	return 0
}
