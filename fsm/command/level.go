package command

import (
	"slices"

	"rcd/model"
)

// levelHardware is the feature level at which hosts report checks, replaced devices, the use of
// resources and their shutdown.
const levelHardware = 3

// LevelSlots is the feature level at which hosts have slots, and jobs can ask for one, for memory or for CPUs.
const LevelSlots = 3

// levelNames is the feature level at which jobs can have a name.
const levelNames = 3

// LevelAfter is the feature level at which jobs can have dependencies.
const LevelAfter = 3

// levelRacks is the feature level at which a rack can be drained.
const levelRacks = 3

// LevelBundles is the feature level at which jobs can have a bundle, and hosts report their directories.
const LevelBundles = 3

// LevelImageOptions is the feature level at which jobs can have the options of model.JobSpec.HasImageOptions, and
// hosts report the images that they have used.
const LevelImageOptions = 3

// LevelArrays is the feature level at which an array can have a template, and be killed as a whole.
const LevelArrays = 3

// LevelRequeue is the feature level at which jobs can be queued again, changed, preempted and kept, and have a
// credential.
const LevelRequeue = 3

// LevelSecrets is the feature level at which jobs can have secrets.
const LevelSecrets = 4

// levelTables is the feature level at which the axes of an array can be columns of a table, and omit empty values.
const levelTables = 4

// LevelRepeats is the feature level at which jobs record what they repeat.
const LevelRepeats = 4

// LevelRetryWait is the feature level from which a job waits for its silent host before it is retried.
const LevelRetryWait = 6

// LevelMerge is the feature level at which a job can have one pipe for stdout and stderr.
const LevelMerge = 6

// LevelSetup is the feature level at which a job can have a set-up.
const LevelSetup = 6

// levelMissingPaths is the feature level at which a host reports the sources that have brought no file.
const levelMissingPaths = 6

// LevelClockSet is the feature level at which cluster time follows the clocks of the controllers, also back.
const LevelClockSet = 6

// levelCauses is the feature level at which hosts report the causes of faults.
const levelCauses = 7

// LevelInterrupt is the feature level at which a kill can begin with SIGINT.
const LevelInterrupt = 7

// LevelMirror is the feature level from which a job can have a model.Mirror.
const LevelMirror = 7

// LevelScreen is the feature level from which a job can have a model.Screen.
const LevelScreen = 7

// LevelRemoved is the feature level from which the removal of a controller without a record counts as a success.
const LevelRemoved = 7

// LevelProblems is the feature level from which the problems of rc status have webhooks.
const LevelProblems = 7

// LevelVolumes is the first feature level at which a job can have volumes.
const LevelVolumes = 8

func usesVolumes(s *model.JobSpec) bool { return len(s.Volumes) > 0 || s.VolumeSubdir != "" }

// LevelMirrorHome is the first feature level at which a model.Mirror can have a Home.
const LevelMirrorHome = 8

func usesMirrorHome(s *model.JobSpec) bool { return s.Mirror != nil && s.Mirror.Home != "" }

// LevelUmask is the first feature level at which a job can have its submitter's umask.
const LevelUmask = 11

// LevelPrivateGroup is the first feature level at which a job records that its submitter has a
// private group.
const LevelPrivateGroup = 12

// LevelParts is the first feature level at which a GPU can be divided into parts, and a job can
// state its GPU memory.
const LevelParts = 11

// additions has a row for each kind and each field that the build in scripts/compat-base does not have, in any
// order. A new row gets a level above that of every released commit.
var additions = levelTable{
	kindAt[JobRequeue](LevelRequeue),
	kindAt[JobChange](LevelRequeue),
	kindAt[ResultsSave](LevelResults),
	kindAt[ResultsReport](LevelResults),
	kindAt[ServiceSet](LevelServices),
	kindAt[ServiceStart](LevelServices),
	kindAt[ServiceStop](LevelServices),
	kindAt[ServiceRemove](LevelServices),
	kindAt[ServiceWake](LevelServices),
	kindAt[ResultsRelease](LevelServed),
	kindAt[ResultsEvict](LevelServed),
	kindAt[ResultsDelete](LevelResultsDelete),
	kindAt[ServiceChange](LevelServed),
	kindAt[GroupSet](LevelGroups),
	kindAt[GroupRemove](LevelGroups),
	kindAt[ClockSet](LevelClockSet),
	kindAt[ProblemSet](LevelProblems),
	kindAt[IssuerSet](LevelSignIn),
	kindAt[IssuerRemove](LevelSignIn),
	kindAt[SignIn](LevelSignIn),
	kindAt[PersonSet](LevelSignIn),
	kindAt[TokenUse](LevelSignIn),
	kindAt[LeaderTransfer](LevelAuditedActions),
	kindAt[VolumeDelete](LevelAuditedActions),
	kindAt[ResultsFetched](LevelReceipts),
	kindAt[ResultsRead](LevelResultsRead),

	fieldAt(LevelRevokedNames, func(b *TokenCreate) bool { return b.SameUser }),
	fieldAt(LevelRevokedNames, func(b *PersonSet) bool { return b.SameUser }),
	fieldAt(LevelParts, func(b *ServiceSet) bool { return b.Spec.VRAMBytes != 0 }),
	fieldAt(LevelPrivateGroup, func(b *ServiceSet) bool { return b.Spec.PrivateGroup }),
	fieldAt(LevelUmask, func(b *ServiceSet) bool { return b.Spec.Umask != "" }),
	fieldAt(LevelMirrorHome, func(b *ServiceSet) bool { return usesMirrorHome(&b.Spec) }),
	fieldAt(LevelVolumes, func(b *ServiceSet) bool { return usesVolumes(&b.Spec) }),
	fieldAt(LevelClientSecret, func(b *IssuerSet) bool { return b.Issuer.ClientSecret != "" }),
	fieldAt(LevelSignOut, func(b *TokenRevoke) bool { return b.SignOut }),
	fieldAt(LevelFinalRevocation, func(b *SignIn) bool { return b.Refresh }),
	fieldAt(LevelSignIn, func(b *TokenCreate) bool { return b.ValidMS != 0 }),
	fieldAt(LevelSignIn, func(b *GroupSet) bool { return len(b.Add)+len(b.Remove) > 0 || b.SetClaim || b.Issuer+b.Claim != "" }),
	fieldAt(LevelPurge, func(b *ResultsDelete) bool { return b.Purge }),
	fieldAt(LevelRemoved, func(b *MemberRemove) bool { return b.Removed }),
	fieldAt(LevelInterrupt, func(b *JobKill) bool { return b.Interrupt }),
	fieldAt(LevelScreen, func(b *JobChange) bool { return b.Typed }),
	fieldAt(LevelScreen, func(b *ServiceSet) bool { return b.Spec.Screen != "" }),
	fieldAt(LevelMirror, func(b *ServiceSet) bool { return b.Spec.Mirror != nil }),
	fieldAt(LevelSetup, func(b *ServiceSet) bool { return b.Spec.Setup != "" || b.Spec.Rebuild }),
	fieldAt(LevelMerge, func(b *ServiceSet) bool { return b.Spec.Merge }),
	fieldAt(LevelGroups, func(b *QuotaSet) bool { return b.KeepDevices || b.SetMax || b.Max != 0 || b.MaxOff }),
	fieldAt(LevelServed, func(b *ResultsReport) bool { return b.Part != model.PartPaths || b.Sizes != nil }),
	fieldAt(LevelServed, func(b *ServiceSet) bool { return b.Spec.ResumeSaved || len(b.Spec.FromPaths) > 0 }),
	fieldAt(LevelServed, func(b *JobChange) bool { return b.StopWaiting }),
	fieldAt(LevelServed, func(b *JobKill) bool { return b.Reason != "" }),
	fieldAt(LevelServed, func(b *ServiceStop) bool { return b.Reason != "" }),
	fieldAt(LevelServices, func(b *Sweep) bool { return len(b.Services) > 0 }),
	fieldAt(LevelResults, func(b *JobChange) bool { return b.NoResults }),
	fieldAt(LevelResults, func(b *JobChange) bool { return b.SetAtOnce || b.AtOnce != 0 }),
	fieldAt(LevelResults, func(b *JobEnqueue) bool { return len(b.Evicted) > 0 }),
	fieldAt(LevelResults, func(b *JobEnqueue) bool { return len(b.Resumes) > 0 }),
	fieldAt(levelTables, func(b *JobEnqueue) bool {
		return slices.ContainsFunc(b.Each, func(a model.Axis) bool { return a.Table != 0 || a.OmitEmpty })
	}),
	fieldAt(LevelRepeats, func(b *JobEnqueue) bool { return b.Again != nil }),
	fieldAt(LevelArrays, func(b *JobKill) bool { return b.Array }),
	fieldAt(LevelArrays, (*JobEnqueue).HasTemplate),
	fieldAt(LevelRequeue, func(b *JobEnqueue) bool { return b.FromJob != nil }),
	fieldAt(LevelRequeue, func(b *JobEnqueue) bool { return b.Repeats != 0 }),
	fieldAt(levelRacks, func(b *HostDrain) bool { return b.Rack != "" }),
	fieldAt(levelHardware, func(b *HostDrain) bool { return b.Shutdown }),

	optionAt(LevelParts, func(s *model.JobSpec) bool { return s.VRAMBytes != 0 }),
	optionAt(LevelPrivateGroup, func(s *model.JobSpec) bool { return s.PrivateGroup }),
	optionAt(LevelUmask, func(s *model.JobSpec) bool { return s.Umask != "" }),
	optionAt(LevelMirrorHome, usesMirrorHome),
	optionAt(LevelVolumes, usesVolumes),
	optionAt(LevelScreen, func(s *model.JobSpec) bool { return s.Screen != "" }),
	optionAt(LevelMirror, func(s *model.JobSpec) bool { return s.Mirror != nil }),
	optionAt(LevelSetup, func(s *model.JobSpec) bool { return s.Setup != "" || s.Rebuild }),
	optionAt(LevelMerge, func(s *model.JobSpec) bool { return s.Merge }),
	optionAt(LevelServed, func(s *model.JobSpec) bool { return s.ResumeSaved || len(s.FromPaths) > 0 }),
	optionAt(LevelResults, func(s *model.JobSpec) bool { return s.UsesResults() || s.NoResults }),
	optionAt(LevelServices, func(s *model.JobSpec) bool { return s.Serves != nil }),
	optionAt(LevelSecrets, func(s *model.JobSpec) bool { return len(s.Secrets) > 0 }),
	optionAt(LevelRequeue, (*model.JobSpec).HasEndOptions),
	optionAt(LevelImageOptions, (*model.JobSpec).HasImageOptions),
	optionAt(LevelSlots, (*model.JobSpec).HasRequirements),
	optionAt(LevelAfter, func(s *model.JobSpec) bool { return len(s.After) > 0 }),
	optionAt(levelNames, func(s *model.JobSpec) bool { return s.Name != "" }),
	optionAt(LevelBundles, func(s *model.JobSpec) bool { return s.Bundle != nil }),

	// Like the report of a host, this command must not be rejected.
	reportAt(LevelServed, func(b *EpochBegin) bool { return b.Failover != nil }, func(b *EpochBegin) { b.Failover = nil }),
	reportAt(LevelClockSet, func(b *EpochBegin) bool { return b.LedUntilMS != 0 }, func(b *EpochBegin) { b.LedUntilMS = 0 }),

	// An older cluster must still send webhooks for problems.
	reportAt(LevelProblemTitles, func(b *ProblemSet) bool { return b.Problem.Title != "" }, func(b *ProblemSet) { b.Problem.Title = "" }),
	reportAt(LevelProblemTitles, func(b *ProblemSet) bool { return b.Problem.Hosts != "" }, func(b *ProblemSet) { b.Problem.Hosts = "" }),

	// The leader adds the slots when the level has risen, and the host sends its faults again.
	reportAt(LevelSlots, func(b *AgentRegister) bool { return len(b.Slots) > 0 }, func(b *AgentRegister) { b.Slots = nil }),
	reportAt(LevelSlots, func(b *AgentRegister) bool { return b.OnlySlots }, func(b *AgentRegister) { b.OnlySlots = false }),
	reportAt(LevelParts, func(b *AgentRegister) bool { return len(b.Parts) > 0 }, func(b *AgentRegister) { b.Parts = nil }),
	reportAt(LevelParts, func(b *AgentRegister) bool { return b.OnlyParts }, func(b *AgentRegister) { b.OnlyParts = false }),
	reportAt(LevelParts, hasFormerParts, removeFormerParts),
	reportAt(levelHardware, func(b *AgentRegister) bool { return len(b.Faults) > 0 }, func(b *AgentRegister) { b.Faults = nil }),
	reportAt(levelHardware, func(b *AgentRegister) bool { return len(b.Replaced) > 0 }, func(b *AgentRegister) { b.Replaced = nil }),

	reportAt(levelMissingPaths, func(b *JobStart) bool { return hasMissing(b.Prepared) }, func(b *JobStart) { b.Prepared = withoutMissing(*b.Prepared) }),
	reportAt(LevelResults, func(b *JobStart) bool { return b.Prepared != nil }, func(b *JobStart) { b.Prepared = nil }),
	reportAt(LevelRequeue, func(b *JobStart) bool { return b.TokenHash != "" }, func(b *JobStart) { b.TokenHash = "" }),
	reportAt(LevelBundles, func(b *JobStart) bool { return b.Directory != "" }, func(b *JobStart) { b.Directory = "" }),
	reportAt(LevelImageOptions, func(b *JobStart) bool { return b.UsedImage != nil }, func(b *JobStart) { b.UsedImage = nil }),

	reportAt(levelMissingPaths, func(b *JobFinish) bool { return hasMissing(b.Prepared) }, func(b *JobFinish) { b.Prepared = withoutMissing(*b.Prepared) }),
	reportAt(levelOutsideModel, func(b *JobFinish) bool { return b.OutsideModel != nil }, func(b *JobFinish) { b.OutsideModel = nil }),
	reportAt(levelDiskFull, func(b *JobFinish) bool { return b.DiskFull }, func(b *JobFinish) { b.DiskFull = false }),
	reportAt(LevelSetup, func(b *JobFinish) bool { return b.SetupFailed }, func(b *JobFinish) { b.SetupFailed = false }),
	reportAt(LevelServed, func(b *JobFinish) bool { return b.FetchFault != nil }, func(b *JobFinish) { b.FetchFault = nil }),
	reportAt(LevelServed, func(b *JobFinish) bool { return b.Shutdown }, func(b *JobFinish) { b.Shutdown = false }),
	reportAt(LevelServed, func(b *JobFinish) bool { return b.UnreadyMS != 0 }, func(b *JobFinish) { b.UnreadyMS = 0 }),
	reportAt(LevelServices, func(b *JobFinish) bool { return b.WasReady }, func(b *JobFinish) { b.WasReady = false }),
	reportAt(LevelResults, func(b *JobFinish) bool { return b.Prepared != nil }, func(b *JobFinish) { b.Prepared = nil }),
	reportAt(LevelResults, func(b *JobFinish) bool { return b.Refusal != model.RefusalNone }, func(b *JobFinish) { b.Refusal = model.RefusalNone }),
	reportAt(LevelResults, func(b *JobFinish) bool { return b.CwdMissing }, func(b *JobFinish) { b.CwdMissing = false }),
	reportAt(LevelResults, func(b *JobFinish) bool { return b.Used != nil && b.Used.GPUs != nil }, removeConditions),
	reportAt(LevelRequeue, func(b *JobFinish) bool { return b.Warned }, func(b *JobFinish) { b.Warned = false }),
	reportAt(LevelBundles, func(b *JobFinish) bool { return b.Directory != "" }, func(b *JobFinish) { b.Directory = "" }),
	reportAt(LevelImageOptions, func(b *JobFinish) bool { return b.UsedImage != nil }, func(b *JobFinish) { b.UsedImage = nil }),
	reportAt(levelHardware, func(b *JobFinish) bool { return b.Used != nil }, func(b *JobFinish) { b.Used = nil }),
	reportAt(levelHardware, hasChecks, removeChecks),

	reportAt(levelCauses, func(b *AgentRegister) bool { return hasCauses(b.Faults) }, func(b *AgentRegister) { b.Faults = withoutCauses(b.Faults) }),
	reportAt(levelCauses, func(b *JobFinish) bool { return hasCauses(b.Faults) }, func(b *JobFinish) { b.Faults = withoutCauses(b.Faults) }),
	reportAt(levelCauses, func(b *DeviceFault) bool { return b.Cause != "" }, func(b *DeviceFault) { b.Cause = "" }),

	reportAt(levelHardware, func(b *DeviceFault) bool { return b.Check != model.CheckNone }, func(b *DeviceFault) { b.Check = model.CheckNone }),
	reportAt(levelHardware, func(b *Recover) bool { return len(b.Passed) > 0 }, func(b *Recover) { b.Passed = nil }),
}

func hasMissing(p *model.Prepared) bool { return p != nil && p.Missing != nil }

func withoutMissing(p model.Prepared) *model.Prepared {
	p.Missing = nil
	return &p
}

// Level returns the feature level that a cluster needs for a command with this body: the highest one of its kind
// and of the fields that are set.
//
// Builds of different versions apply the same log while a cluster is upgraded, and an older one halts at a
// command that it cannot decode. So until the cluster has that level, the leader rejects the command, except
// epoch.begin, which it must not leave out.
func Level(body any) uint32 { return additions.highest(body) }

// Lower removes from the report of a host what a cluster with a feature level cannot store. A host does
// not know the level, and its report must not be rejected. Its faults then wait for an operator. Lower
// changes only the body, not the slices in it.
func Lower(body any, level uint32) { additions.removeAbove(body, level) }

// addition is a kind or a field of a command, with the feature level that it needs.
type addition struct {
	level  uint32
	isIn   func(body any) bool
	remove func(body any) // from a body that has it; nil unless it is part of the report of a host
}

type levelTable []addition

func (rows levelTable) highest(body any) uint32 {
	level := uint32(1)
	for _, row := range rows {
		if row.isIn(body) {
			level = max(level, row.level)
		}
	}
	return level
}

func (rows levelTable) removeAbove(body any, level uint32) {
	for _, row := range rows {
		if row.level > level && row.remove != nil && row.isIn(body) {
			row.remove(body)
		}
	}
}

// kindAt returns the row for the kind of command with the body B.
func kindAt[B any](level uint32) addition {
	return fieldAt(level, func(*B) bool { return true })
}

// fieldAt returns the row for a field of a request, which a cluster below the level rejects.
func fieldAt[B any](level uint32, isSet func(*B) bool) addition {
	return addition{level: level, isIn: func(body any) bool {
		b, ok := body.(*B)
		return ok && isSet(b)
	}}
}

// optionAt returns the row for an option of a job.
func optionAt(level uint32, isSet func(*model.JobSpec) bool) addition {
	return fieldAt(level, func(b *JobEnqueue) bool {
		for i := range b.Jobs {
			if isSet(&b.Jobs[i]) {
				return true
			}
		}
		return false
	})
}

// reportAt returns the row for a field of the report of a host, which Lower removes below the level.
func reportAt[B any](level uint32, isSet func(*B) bool, remove func(*B)) addition {
	row := fieldAt(level, isSet)
	row.remove = func(body any) { remove(body.(*B)) }
	return row
}

func hasFormerParts(b *AgentRegister) bool {
	return slices.ContainsFunc(slices.Concat(b.Devices, b.Slots), func(d model.DeviceSpec) bool { return len(d.FormerParts) > 0 })
}

func removeFormerParts(b *AgentRegister) {
	b.Devices, b.Slots = slices.Clone(b.Devices), slices.Clone(b.Slots)
	for _, specs := range [][]model.DeviceSpec{b.Devices, b.Slots} {
		for i := range specs {
			specs[i].FormerParts = nil
		}
	}
}

func removeConditions(b *JobFinish) {
	used := *b.Used
	used.GPUs = nil
	b.Used = &used
}

func hasChecks(b *JobFinish) bool {
	return slices.ContainsFunc(b.Faults, func(f model.Fault) bool { return f.Check != model.CheckNone })
}

func removeChecks(b *JobFinish) {
	b.Faults = slices.Clone(b.Faults)
	for i := range b.Faults {
		b.Faults[i].Check = model.CheckNone
	}
}

func hasCauses(faults []model.Fault) bool {
	return slices.ContainsFunc(faults, func(f model.Fault) bool { return f.Cause != "" })
}

func withoutCauses(faults []model.Fault) []model.Fault {
	faults = slices.Clone(faults)
	for i := range faults {
		faults[i].Cause = ""
	}
	return faults
}
