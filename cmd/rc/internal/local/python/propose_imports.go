package python

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
)

// This file finds the modules that a project imports, and the packages that provide them.

// foreignImports returns the dotted names that scripts and notebooks import, except the project's own modules.
func (f sentFiles) foreignImports() (modules []string) {
	own := map[string]bool{} // the paths of modules and packages, without .py
	for _, name := range f.names {
		if module, isCode := strings.CutSuffix(name, ".py"); isCode {
			for ; module != "."; module = path.Dir(module) {
				own[module] = true
			}
		}
	}
	statement := regexp.MustCompile(`(?m)^[ \t"]*(?:from +(\w[\w.]*) +import\b *(\w*)|import +(\w[\w., ]*))`)
	for _, name := range f.names {
		if ext := path.Ext(name); ext != ".py" && ext != ".ipynb" {
			continue
		}
		for _, m := range statement.FindAllStringSubmatch(localText(f.dir, name), -1) {
			for item := range strings.SplitSeq(cmp.Or(m[3], m[1]+"."+m[2]), ",") {
				module, _, _ := strings.Cut(strings.Trim(item, " ."), " ")
				if top, _, _ := strings.Cut(module, "."); top != "" && !canImport(own, name, top) {
					modules = append(modules, module)
				}
			}
		}
	}
	slices.Sort(modules)
	return slices.Compact(modules)
}

// canImport reports whether own contains a top-level module where a file is likely to look for it.
func canImport(own map[string]bool, file, module string) bool {
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if own[path.Join(dir, module)] {
			return true
		}
	}
	return slices.ContainsFunc(sourceLayouts, func(dir string) bool { return own[path.Join(dir, module)] })
}

// sourceLayouts are the directories in which projects usually keep their top-level modules.
var sourceLayouts = []string{"src", ".", "python", "lib"}

// unlistedImports returns, as shell words, the packages that the project imports but does not require.
// Anyone can publish a package with a module's name, so it returns only well-known packages and those
// in the library's extras.
func (f sentFiles) unlistedImports(requirements string, lib *library) (missing []string) {
	listed := append(strings.Split(requirements, "\n"), lib.distribution())
	var optional []string
	if lib.Project != nil {
		listed = append(listed, lib.Project.Dependencies...)
		for _, extra := range lib.Project.Extras {
			optional = append(optional, extra...)
		}
	}
	// A requirement with a URL says nothing about the package of that name in the index.
	optional = slices.DeleteFunc(optional, func(r string) bool { return strings.Contains(r, "@") })
	slices.Sort(optional) // the extras are in a map
	required, trusted := packageNames(listed), packageNames(optional)
	for _, module := range f.foreignImports() {
		top, rest, _ := strings.Cut(module, ".")
		second, _, _ := strings.Cut(rest, ".")
		name := cmp.Or(DistributionOf(top+"."+second), DistributionOf(top), trusted[packageName(top)])
		if name != "" && top != lib.module && required[packageName(name)] == "" {
			required[packageName(name)] = name
			missing = append(missing, textfmt.ShellWord(name))
		}
	}
	return missing
}

const requirementName = `^\s*(\w[\w.-]*)`

// packageNames maps the normalized names in requirements to their original spellings.
func packageNames(requirements []string) map[string]string {
	names := map[string]string{}
	for _, requirement := range requirements {
		names[packageName(requirement)] = firstGroup(requirementName, requirement)
	}
	return names
}

// packageName normalizes the name in a requirement. Variants that would overwrite each other's files,
// such as faiss-cpu and faiss-gpu, are equal.
func packageName(requirement string) string {
	name := strings.ToLower(firstGroup(requirementName, requirement))
	name = regexp.MustCompile(`[-_](headless|contrib|cpu|gpu)\b`).ReplaceAllString(name, "")
	return regexp.MustCompile(`[-_.]+`).ReplaceAllString(name, "-")
}
