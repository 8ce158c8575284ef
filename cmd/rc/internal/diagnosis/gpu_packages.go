package diagnosis

import (
	"path/filepath"
	"regexp"
	"slices"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/suggest"
	"rcd/wire"
	"rcd/wire/errorlog"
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
	lines := errorlog.Fatal(f.Job, f.Log, hasSymptom)
	return findCardError(lines).noKernel || slices.ContainsFunc(lines, unknownArchitecture.MatchString)
}

// withOldPackages adds advice about the local PyTorch to a hint, which may be empty. It returns the
// hint unchanged unless mayHaveOldPackages is true.
func withOldPackages(hint suggest.Message, r *report) suggest.Message {
	if !mayHaveOldPackages(r.facts) {
		return hint
	}
	const cause = "the job got your local PyTorch, which may be too old for its GPU"
	if hint.IsZero() {
		hint = suggest.Text(cause)
	} else {
		hint = hint.With(suggest.Advice(capitalized(cause)))
	}
	hint = hint.With(suggest.Advice("Upgrade it locally, and submit the job again"))
	dir := job.SyncedDir(r.job)
	if dir == "" || !(&CardAdvice{job: r.job}).Repeatable() {
		return hint.With(suggest.Advice("Or submit with --no-local-packages"))
	}
	if dir == localpath.Real(".") {
		dir = "."
	}
	id := subjectID(r.job, r.facts.Array)
	return hint.With(againStep("Or use only the setup", id, "--sync", filepath.ToSlash(dir), "--no-local-packages"))
}
