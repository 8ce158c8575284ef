package packagelist

import (
	"regexp"
	"slices"
	"strings"
)

// This file has the rules for Own packages that rc and the host share.

// AcceptPrefix begins the line of a setup that accepts published packages in place of the
// submitter's own copies. Their names follow it.
const AcceptPrefix = "# published:"

// NotOwnCopy is the part of a failed build's message that precedes the name of an Own package. rc
// looks for it in the log, because only the submitter's machine knows the package's source.
const NotOwnCopy = "setup does not install your own copy of "

// NotLocalVersion is like NotOwnCopy, for the Kept versions that a build could not have.
const NotLocalVersion = "the job cannot have your local "

// OwnLines returns the Own lines and their constraints. A job has these even without local packages.
func (l List) OwnLines() List {
	own := slices.DeleteFunc(slices.Clone(l), func(p Package) bool { return p.Role != Own })
	return slices.DeleteFunc(slices.Clone(l), func(p Package) bool { return p.Role == Editable || !own.Has(p.Name) })
}

// Accepts reports whether a setup accepts the published package of a normalized name.
func Accepts(setup, name string) bool {
	for line := range strings.Lines(setup) {
		_, comment, _ := strings.Cut(line, "#")
		names, found := strings.CutPrefix(strings.TrimSpace(comment), strings.TrimLeft(AcceptPrefix, "# "))
		if found && slices.Contains(strings.Fields(Normalize(strings.ReplaceAll(names, ",", " "))), name) {
			return true
		}
	}
	return false
}

// acceleratorSuffix matches the suffixes of public builds for some hardware, such as cu128,
// pt25cpu, cuda12.cudnn89 and cu12torch2.4cxx11abifalse.
const acceleratorSuffix = `(?i)^(?:(?:pt|torch)[\d.]+)?(?:cpu|cu\d|cuda|rocm|xpu)` +
	`(?:[\d._-]|cpu|cuda|cudnn|cu|pt|torch|cxx|abi|true|false|with|pypi|post)*$`

// IsPrivateBuild reports whether a version has a suffix that names more than an accelerator, such
// as 1.0+lab1.
func IsPrivateBuild(version string) bool {
	_, suffix, found := strings.Cut(version, "+")
	return found && !regexp.MustCompile(acceleratorSuffix).MatchString(suffix)
}
