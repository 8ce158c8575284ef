package python

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// PrivateIndexAdvice accompanies any advice to install local packages by name, if OtherIndex is true.
var PrivateIndexAdvice = []suggest.Step{
	suggest.Advice("If a package is private, also give its index with --extra-index-url"),
	suggest.Advice("Without it, the job may get a stranger's package of the same name"),
}

// Submission describes a job, as far as its packages are concerned.
type Submission struct {
	Dir string // absolute directory of the project, where the search for its environment starts
	Top string // absolute directory at the top of the upload, where Setup starts; "" without an upload
	// WorkDir is the absolute local directory that corresponds to the job's working directory.
	// The default is Dir.
	WorkDir string
	// Uploaded reports whether the job receives a file, or any file in a directory. The path has
	// slashes and is relative to Top. With nil, the job receives everything.
	Uploaded func(path string) bool
	Setup    string // as sent to the host, including any leading cd
	Image    string
	Env      map[string]string // the job's variables; a secret has any non-empty value
	Command  []string
	Enabled  bool // the local-packages key is on
	Declined bool // the user has turned that key off, as opposed to omitting it
}

// PackagePlan says what a job gets from the local environment. Without one, it is the zero value.
type PackagePlan struct {
	Environment string // directory of the virtual or conda environment
	// Rival is set if the job's script may not use Environment, and the choice affects the job.
	Rival *Rival
	// List is what the host installs before the setup, and what it requires of the result. It
	// installs nothing unless Submission.Enabled is set and CompareOnly is "".
	List packagelist.List
	// CompareOnly is why rc cannot install the local packages, such as "the project uses uv.lock".
	// It is set even if the key is off.
	CompareOnly string
	// OtherIndex is true if a setting chooses an index, so that any local package may be a private one.
	OtherIndex bool
	// Installed contains all local packages, sorted by name.
	Installed []LocalPackage
	// Undeclared contains the top-level packages from an index that neither the setup nor its files
	// name, sorted by name. The job gets them only through List.
	Undeclared []packagelist.Package
	// AddLine is a line for the setup that installs Undeclared, or "" if that is empty.
	AddLine string
	// CondaOnly contains the top-level packages that conda installed and that the job will lack.
	CondaOnly []string
	// LeftOut contains the packages that List omits or would omit, sorted by name.
	LeftOut []LeftOut
	// Warnings are to be printed at every submission, whether or not the key is on. They are
	// lowercase, without a prefix or a trailing period.
	Warnings []suggest.Message
}

// LocalPackage is a package of the local environment.
type LocalPackage struct {
	Name    string // as returned by packagelist.Normalize
	Version string // including any local suffix, such as +cpu
	Pinned  bool   // the setup requires an exact version, which replaces the local one
	// Direct is true for a private build, or a package from a path, URL or repository. Never suggest
	// its name to an installer: on an index, that name may belong to a stranger.
	Direct   bool
	Editable bool
	Conda    bool   // conda installed it, so an index may have a stranger's package of that name
	Dir      string // absolute source directory, if it was installed from one
	Path     string // Dir with slashes and relative to Top, if the job receives it; otherwise ""
	// Steps say how to give a job this copy of a Direct package. They can contain its URL, but no
	// credentials.
	Steps []string
	// EditSteps say how to give a job the files of the package that the user has edited, if any.
	EditSteps []suggest.Step
}

// LeftOut is a local package that rc does not install.
type LeftOut struct {
	Name     string
	Reason   string // completes a sentence that starts with Name, such as "was installed from a URL"
	Declared bool   // the job probably has it anyway, from the setup or from its own directory
}

// PlanPackages reads the environment that the command would use on this machine, and decides what
// the job gets from it.
func PlanPackages(s Submission) PackagePlan {
	s.WorkDir = resolved(cmp.Or(s.WorkDir, s.Dir))
	s.Dir = resolved(s.Dir)
	if s.Top != "" {
		s.Top = resolved(s.Top)
	}
	dir, rival := s.findEnvironment()
	switch {
	case dir == "":
		return PackagePlan{}
	case rival != nil && !s.Enabled: // rc installs nothing from either
		return s.planFrom(rival.Dir)
	}
	plan := s.planFrom(dir)
	if rival == nil {
		return plan
	}
	other := s.planFrom(rival.Dir)
	if slices.Equal(plan.binding(), other.binding()) { // as with a lock file or an image
		return other
	}
	plan.Rival = rival
	return plan
}

// binding returns List without the lines that the host only checks.
func (p PackagePlan) binding() packagelist.List {
	return slices.DeleteFunc(slices.Clone(p.List), func(line packagelist.Package) bool {
		return slices.Contains([]packagelist.Role{packagelist.Checked, packagelist.Runtime, packagelist.Edited}, line.Role)
	})
}

// planFrom returns the plan for the environment in dir.
func (s Submission) planFrom(dir string) PackagePlan {
	env := venv.Read(dir)
	for _, p := range env.Packages {
		if p.Dir != "" {
			p.Dir = resolved(p.Dir)
		}
	}
	g := newPackageGraph(s, dir, env.Packages)
	plan := PackagePlan{Environment: dir, CompareOnly: cmp.Or(g.otherManager(env), g.source), OtherIndex: g.source != ""}
	if s.Setup != "" || s.Enabled { // no other job gets a list
		g.edits = env.Edits()
	}
	list, undeclared := g.list()
	installs := s.Enabled && plan.CompareOnly == ""
	if installs {
		plan.List = list
	}
	plan.Undeclared = undeclared
	plan.AddLine = lineThatAdds(undeclared, s.Setup)
	for _, p := range env.Packages {
		local := LocalPackage{Name: p.Name, Version: p.Version, Pinned: g.setup.pinsExactly(p.Name), Direct: !g.isPublic(p),
			Editable: p.Origin == venv.Editable, Conda: p.Origin == venv.Conda, Dir: p.Dir, Path: s.uploadedProject(p.Dir)}
		if local.Direct {
			local.Steps = g.ownCopySteps(p)
		}
		local.EditSteps = g.editSteps(p)
		plan.Installed = append(plan.Installed, local)
		if reason := g.leftOut[p.Name]; reason != "" {
			declared := g.provided[p.Name] || (local.Editable && g.importsDirectly(p))
			plan.LeftOut = append(plan.LeftOut, LeftOut{Name: p.Name, Reason: reason, Declared: declared})
		}
	}
	plan.CondaOnly = g.condaOnly()
	hasCommands := HasCommands(s.Setup)
	if s.Image != "" {
		plan.Warnings = g.imageWarnings()
	}
	// Any other job uses the Python of its image or in its PATH, which may be the local environment.
	if hasCommands || len(plan.List) > 0 {
		g.addRequirements(&plan)
	}
	if hasCommands || installs || s.Image != "" {
		plan.Warnings = slices.Concat(suggest.Texts(env.Warnings), plan.Warnings)
	}
	return plan
}

// addRequirements adds to a plan what the host requires of the setup's result.
func (g *packageGraph) addRequirements(plan *PackagePlan) {
	own, warnings := g.ownCopies(plan.List, plan.OtherIndex)
	// The key decides what rc installs. With a lock file, that is nothing, so the check does not need it.
	checksLock := g.setup.lockFiles != nil && !g.Declined
	if (g.Enabled || checksLock) && g.Image == "" {
		if g.setup.manager == "" && !bringsPython(g.Setup) {
			plan.List = append(plan.List, g.keptVersions()...)
		}
		if g.setup.manager == "conda" && venv.IsConda(g.environment) {
			plan.List = g.condaVersions()
		}
		plan.List = append(plan.List, g.checkedVersions(plan.List)...)
	}
	plan.List = slices.Concat(plan.List, own, g.editedFiles())
	plan.Warnings = append(plan.Warnings, warnings...)
}

// HasCommands reports whether a setup has more than comments.
func HasCommands(setup string) bool { return strings.TrimSpace(withoutComments(setup)) != "" }

// resolved returns a path without symlinks, or unchanged if it does not exist.
func resolved(name string) string { return cmp.Or(localpath.Real(name), name) }

// uploadedProject returns the path of dir in the upload, or "" if the job cannot install it from there.
func (s Submission) uploadedProject(dir string) string {
	if dir == "" || s.Top == "" {
		return ""
	}
	relative, inside := localpath.Below(s.Top, dir)
	if !inside {
		return ""
	}
	for _, name := range []string{pyprojectFile, setupFile} {
		isUploaded := s.Uploaded == nil || s.Uploaded(path.Join(relative, name))
		if isUploaded && localpath.Exists(filepath.Join(dir, name)) {
			return relative
		}
	}
	return ""
}

// lineThatAdds returns a command that installs packages with the installer that the setup uses.
func lineThatAdds(packages []packagelist.Package, setup string) string {
	if len(packages) == 0 {
		return ""
	}
	line := installerOf(setup)
	for _, p := range packages {
		line += " " + textfmt.ShellWord(p.Pin())
	}
	return line
}

// installerOf returns the command with which a setup installs packages.
func installerOf(setup string) string {
	if slices.Contains(strings.Fields(withoutComments(setup)), "uv") {
		return "uv pip install"
	}
	return "pip install"
}
