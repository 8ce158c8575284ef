package diagnosis

import (
	"path/filepath"
	"regexp"
	"slices"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/realpath"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// This file warns that the user's local version of PyTorch may be too old for a job's GPU.

// unknownArchitecture matches the errors of compilers that predate a GPU.
var unknownArchitecture = regexp.MustCompile(`sm_\d+\w*'? is not (defined|compatible|a recognized)|Unsupported gpu architecture|Unknown CUDA arch`)

// mayHaveOldPackages reports whether a job failed on a GPU that newer packages may support.
func mayHaveOldPackages(f Facts) bool {
	isTooOld := func(card wire.Card) bool { return capabilityOf(card) != 0 && capabilityOf(card) < oldestCapability }
	if !f.GotLocalPackages || slices.ContainsFunc(f.Job.Cards, isTooOld) {
		return false
	}
	lines := fatalErrors(f.Job, f.Log)
	return findCardError(lines).noKernel || slices.ContainsFunc(lines, unknownArchitecture.MatchString)
}

// withOldPackages adds advice about the local PyTorch to a hint, which may be empty. It returns the
// hint unchanged unless mayHaveOldPackages is true.
func withOldPackages(hint string, r *report) string {
	if !mayHaveOldPackages(r.facts) {
		return hint
	}
	cause := "the job got your local PyTorch, which may be too old for its GPU. "
	if hint != "" {
		cause = hint + textfmt.Step + "The job got your local PyTorch, which may be too old for its GPU"
	}
	cause += textfmt.Step + "Upgrade it locally, and submit the job again"
	dir := job.SyncedDir(r.job)
	if dir == "" || !(&CardAdvice{job: r.job}).Repeatable() {
		return cause + textfmt.Step + "Or submit with --no-local-packages"
	}
	id := r.job.ID
	if r.facts.Array != nil {
		id = "--failed " + r.facts.Array.ID
	}
	if dir == realpath.Of(".") {
		dir = "."
	}
	return cause + textfmt.Step + "Or use only the setup: rc again " + id + " --sync " + textfmt.ShellWord(filepath.ToSlash(dir)) + " --no-local-packages"
}
