package setupenv

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/jobenv/packagelist"
)

// An upload can list the packages of its submitter's Python environment. A build installs these
// *local packages* before it runs the setup, checks the result, and records how it differs from the list.

// rulesVersion is part of a list's hash. Raise it if environments that an earlier release built from
// the same list would fail today's checks.
const rulesVersion = "3"

// localPackages is the list in a job's upload.
type localPackages struct {
	sum     string // hash of the file, or "" if the job has none
	list    packagelist.List
	invalid error // from parsing the file
}

// localRecord is the part of a build's record that describes its local packages.
type localRecord struct {
	Editables string   `json:"editables,omitempty"` // see localPackages.editables
	Own       string   `json:"own,omitempty"`       // see localPackages.ownCopies
	TopLevel  []string `json:"top_level,omitempty"` // package names
	Notices   []string `json:"notices,omitempty"`   // printed by every job that uses the environment
	// Provisional means that a package failed to install for a reason that may be temporary, so
	// later submissions rebuild the environment.
	Provisional bool `json:"provisional,omitempty"`
}

// HasLocalPackages reports whether a job's directory contains a list of local packages.
func HasLocalPackages(dir string) bool {
	info, err := os.Lstat(filepath.Join(dir, packagelist.FileName))
	return err == nil && info.Mode().IsRegular()
}

// readLocalPackages reads the package list from the job's upload. If an image, conda or pixi provides
// the packages, it drops the lines that would install something.
func (j *job) readLocalPackages() (localPackages, error) {
	isProvided := j.Image != "" || j.replacesEnvironment()
	if (isProvided && !HasCommands(j.Text)) || !j.files.isSubmitted(packagelist.FileName) || !HasLocalPackages(j.Files) {
		return localPackages{}, nil
	}
	text, err := j.files.root.ReadFile(packagelist.FileName)
	if err != nil {
		return localPackages{}, err
	}
	local := localPackages{sum: sumOf([]byte(rulesVersion + string(text)))}
	local.list, local.invalid = packagelist.Parse(string(text))
	own := local.list.OwnLines()
	local.list = slices.DeleteFunc(local.list, func(p packagelist.Package) bool {
		switch {
		case slices.Contains(own, p):
			return packagelist.Accepts(j.Text, p.Name)
		case p.Role == packagelist.TopLevel, p.Role == packagelist.Editable:
			return isProvided
		}
		return j.Image != ""
	})
	accepted := packagelist.AcceptedVersions(j.Text)
	for i, p := range local.list {
		if p.Role == packagelist.Kept && accepted.Has(p.Name) && !slices.Contains(own, p) {
			local.list[i].Role = packagelist.Checked // a constraint would exclude the accepted version
		}
	}
	return local, nil
}

// installs reports whether the build has setup commands or local packages. Without either, a
// mirrored project uses the host's packages.
func (j *job) installs() bool { return HasCommands(j.Text) || j.local.sum != "" }

func (l localPackages) withRole(roles ...packagelist.Role) packagelist.List {
	return slices.DeleteFunc(slices.Clone(l.list), func(p packagelist.Package) bool { return !slices.Contains(roles, p.Role) })
}

// editables returns a string that identifies the set of editable projects, for comparing builds.
func (l localPackages) editables() string {
	var all []string
	for _, p := range l.withRole(packagelist.Editable) {
		all = append(all, fmt.Sprintf("%s %q", p.Name, p.Path))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// ownCopies is like editables, for the Own packages and Edited files.
func (l localPackages) ownCopies() string {
	var all []string
	for _, p := range l.withRole(packagelist.Own, packagelist.Edited) {
		all = append(all, p.Pin()+" "+p.Commit+p.Sum)
	}
	return strings.Join(all, " ")
}

// own returns the packages that a setup must not take from an index, each once.
func (l localPackages) own(setup string) (all packagelist.List) {
	for _, p := range l.withRole(packagelist.Editable, packagelist.Own) {
		if !all.Has(p.Name) && !packagelist.Accepts(setup, p.Name) {
			all = append(all, p)
		}
	}
	return all
}

// canStartFrom reports whether a build may start from a clone of b. A clone keeps all its packages,
// which is wrong after the user changes the editable projects or own copies, turns local packages on
// or off, or drops a package: opencv-python would stay beside opencv-python-headless, and share its files.
func (l localPackages) canStartFrom(b *built) bool {
	for _, name := range b.Local.TopLevel {
		if !l.withRole(packagelist.TopLevel, packagelist.Dependency).Has(name) {
			return false
		}
	}
	return (b.Packages != "") == (l.sum != "") && b.Local.Editables == l.editables() && b.Local.Own == l.ownCopies()
}

// problem is the reason for a failed installation. It never quotes output, which can contain secrets.
type problem struct {
	reason    string
	temporary bool
}

// localOutcome is the result of installing the local packages.
type localOutcome struct {
	skipped *problem           // why the whole installation was abandoned, or nil
	failed  map[string]problem // by name, the packages whose local version was not installed
}

// record builds the localRecord by comparing the list with the packages installed after the setup,
// because the setup can install a package that failed or replace one that succeeded. job is the ID
// of the job that ran the build; the notices point to its log.
func (l localPackages) record(outcome localOutcome, installed map[string]distribution, job string) localRecord {
	r := localRecord{Editables: l.editables(), Own: l.ownCopies()}
	for _, p := range l.withRole(packagelist.TopLevel) {
		r.TopLevel = append(r.TopLevel, p.Name)
	}
	notice := func(format string, args ...any) { r.Notices = append(r.Notices, fmt.Sprintf(format, args...)) }
	var missing []string
	for _, p := range slices.Concat(l.withRole(packagelist.Editable, packagelist.TopLevel), l.withRole(packagelist.Dependency)) {
		has, present := installed[p.Name]
		if present && has.matches(p) {
			continue
		}
		why := outcome.failed[p.Name]
		if !present && p.Role == packagelist.Dependency {
			continue // nothing requires it on this platform
		}
		r.Provisional = r.Provisional || why.temporary
		switch {
		case present: // see checkInstalled and checkVersions
		case outcome.skipped != nil: // one notice below covers all packages
		default:
			missing = append(missing, fmt.Sprintf("%s (%s)", p.Name, cmp.Or(why.reason, "removed by setup")))
		}
	}
	if why := outcome.skipped; why != nil {
		r.Provisional = why.temporary
		retry := "retry with --rebuild"
		if why.temporary {
			retry = "the next job tries again"
		}
		notice("warning: your local packages were not installed, because %s (see: rc logs %s); %s", why.reason, job, retry)
	}
	if missing != nil {
		notice("warning: local packages not installed: %s; see: rc logs %s", someOf(missing), job)
	}
	return r
}
