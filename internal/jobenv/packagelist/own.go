package packagelist

import (
	"regexp"
	"slices"
	"strings"
)

// This file has the rules for Own packages and other versions that rc and the host share.

// AcceptPrefix begins the line of a setup that accepts published packages in place of the
// submitter's own copies. Their names follow it.
const AcceptPrefix = "# published:"

// NotOwnCopy is the part of a failed build's message that precedes the name of an Own package. rc
// looks for it in the log, because only the submitter's machine knows the package's source.
const NotOwnCopy = "setup does not install your own copy of "

// NotEdited is like NotOwnCopy, for a package that lacks an Edited file.
const NotEdited = "setup does not make your edit in "

// NotLocalVersion is like NotOwnCopy, for the local versions that a build could not have.
const NotLocalVersion = "the job cannot have your local "

// LacksPython precedes the submitter's Python version in a failed build's message. rc looks for it in
// the log, to suggest a host that has that version.
const LacksPython = "this host lacks Python "

// AcceptVersionPrefix begins the line of a setup that accepts other versions than the submitter's.
// Each word after it is NAME==VERSION, or a name for any version.
const AcceptVersionPrefix = "# accept:"

// OwnLines returns the Own lines, their constraints and the Edited lines. A job has these even without
// local packages.
func (l List) OwnLines() List {
	own := slices.DeleteFunc(slices.Clone(l), func(p Package) bool { return p.Role != Own })
	return slices.DeleteFunc(slices.Clone(l), func(p Package) bool {
		return p.Role != Edited && (p.Role == Editable || !own.Has(p.Name))
	})
}

// Accepts reports whether a setup accepts the published package of a normalized name.
func Accepts(setup, name string) bool { return packagesAfter(AcceptPrefix, setup).Has(name) }

// AcceptedVersions returns the packages that a setup names after AcceptVersionPrefix.
func AcceptedVersions(setup string) List { return packagesAfter(AcceptVersionPrefix, setup) }

// packagesAfter returns the packages in the comments that begin with a prefix.
func packagesAfter(prefix, setup string) (list List) {
	for line := range strings.Lines(setup) {
		_, comment, _ := strings.Cut(line, "#")
		words, found := strings.CutPrefix(strings.TrimSpace(comment), strings.TrimLeft(prefix, "# "))
		if !found {
			continue
		}
		for word := range strings.FieldsSeq(strings.ReplaceAll(words, ",", " ")) {
			name, version, _ := strings.Cut(word, "==")
			list = append(list, Package{Name: Normalize(name), Version: version})
		}
	}
	return list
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
