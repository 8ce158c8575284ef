package diagnosis

import (
	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
	"rcd/wire/errorlog"
)

// Facts is everything that a diagnosis depends on. Its paths are absolute and local.
type Facts struct {
	Job   *wire.Job
	Array *wire.Array // set if the hint is for the job's whole array
	Log   string      // the end of the job's logs

	Root string // the project that the job was submitted from; "" if unknown
	Here string // the user's working directory
	Home string // the user's home directory
	// HasDefaults means that rc init would refuse to run in Here, because there is a .rc.yaml.
	HasDefaults bool
	// AsSubmitter means that the host runs jobs under the submitter's account, or may do so.
	AsSubmitter bool
	// OnThisMachine means that the job ran on the user's own machine.
	OnThisMachine bool
	// GotLocalPackages means that the job was sent the packages of the local Python environment.
	GotLocalPackages bool
	// DeclinedLocalPackages means that the user turned those packages off explicitly.
	DeclinedLocalPackages bool

	Files     map[string]File
	Ignored   map[string]bool   // whether the project's ignore rules exclude a path
	HasPython map[string]bool   // whether a directory contains a .py file
	Texts     map[string]string // the contents of a dependency file; "" if it cannot be read

	Plans   map[string]python.PackagePlan // what the local environment offers the job, by Root
	Modules map[string]Module             // by the name with which Python imports it
}

// Module describes what provides a Python module on the user's machine.
type Module struct {
	Packages []string // the names of the packages in the local environment that contain it
	// Paths are the uploaded files and directories with its name that are not inside a Python
	// package. They are relative to Root, with the least nested first.
	Paths []string
}

// File describes a local path.
type File struct {
	Exists     bool
	IsDir      bool
	Target     string // the path without symlinks; "" if that is the path itself
	Credential bool   // the path leads to a place where programs store credentials
}

// Unknown lists the keys that a diagnosis did not find in the maps of Facts.
type Unknown struct{ Files, Ignored, HasPython, Texts, Plans, Modules []string }

func (u Unknown) isEmpty() bool {
	return len(u.Files)+len(u.Ignored)+len(u.HasPython)+len(u.Texts)+len(u.Plans)+len(u.Modules) == 0
}

// Cause is a reason for a failure that rc has advice for.
type Cause string

// The causes that Diagnose can return. The comment after each one lists the Diagnosis fields that
// are set for it.
const (
	NoCause         Cause = ""
	UnsuitableGPU   Cause = "unsuitable GPU"
	HiddenGPU       Cause = "hidden GPU"       // Advice
	NotSynced       Cause = "not synced"       // Advice
	Packages        Cause = "packages"         // Advice
	ReadOnlyVolume  Cause = "read-only volume" // Volume
	EmptyOutputs    Cause = "empty outputs"    // Volume
	IgnoredPath     Cause = "ignored path"     // Path
	OutsidePath     Cause = "outside path"     // Path, MountPoint and Source
	OutsideArgument Cause = "outside argument" // the same, and NeedsFlag
	ReadOnlyHome    Cause = "read-only home"   // Path
	ReadOnlyParent  Cause = "read-only parent" // Path and MountPoint

	LocalEnvironment Cause = "local environment" // Path
)

// Diagnosis is the cause of a failure, with the details that its hint needs.
type Diagnosis struct {
	Cause      Cause
	Advice     suggest.Message // the complete hint
	Path       string          // the path to show in the hint
	Volume     model.Volume
	MountPoint string // for a new volume, in the notation of model.Volume.Path
	Source     string // the local directory for that volume
	NeedsFlag  string // a flag of rc run without which jobs do not find that volume, or ""

	gpu cardError
}

// Diagnose returns the cause of a job's failure. It performs no I/O and does not change f.
//
// Which local paths matter depends on the logs, so Diagnose also returns the paths that f does not
// describe. The diagnosis is final only if there are none. Otherwise, add them and call it again.
func Diagnose(f Facts) (Diagnosis, Unknown) {
	q := &inquiry{Facts: f}
	d := q.diagnose()
	return d, q.unknown
}

// inquiry is the state of one call of Diagnose.
type inquiry struct {
	Facts
	errors  []string // the job's status message, and the error with which it ended
	unknown Unknown
}

func (q *inquiry) diagnose() Diagnosis {
	if q.Job.State != model.JobFailed.String() {
		return q.packages()
	}
	q.errors = append([]string{q.Job.Message}, errorlog.Fatal(q.Job, q.Log, hasSymptom)...)
	rules := []func() Diagnosis{q.unsuitableGPU, q.hiddenGPU, q.readOnlyVolume, q.emptyOutputs, q.ignoredPath, q.reportedOutside, q.packages, q.outsideArgument}
	if FailedWithoutFiles(q.Job) {
		rules = []func() Diagnosis{q.unsuitableGPU, q.hiddenGPU, q.notSynced}
	}
	for _, rule := range rules {
		if d := rule(); d.Cause != NoCause {
			return d
		}
	}
	return Diagnosis{}
}

func (q *inquiry) file(name string) File { return lookUp(q.Files, name, &q.unknown.Files) }

func (q *inquiry) isIgnored(name string) bool { return lookUp(q.Ignored, name, &q.unknown.Ignored) }

func (q *inquiry) hasPython(dir string) bool { return lookUp(q.HasPython, dir, &q.unknown.HasPython) }

func (q *inquiry) text(name string) string { return lookUp(q.Texts, name, &q.unknown.Texts) }

func lookUp[T any](known map[string]T, name string, unknown *[]string) T {
	value, found := known[name]
	if !found {
		*unknown = append(*unknown, name)
	}
	return value
}
