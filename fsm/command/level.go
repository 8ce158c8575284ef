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

// Level returns the feature level that a cluster needs for a command with this body.
//
// Builds of different versions apply the same log while a cluster is upgraded, and an older one halts at a
// command that it cannot decode. So each kind and each field that the build in scripts/compat-base does not
// have belongs here, with the next feature level. Until the cluster has that level, the leader rejects them,
// except in epoch.begin, which it must not leave out.
func Level(body any) uint32 {
	hardware := false
	switch b := body.(type) {
	case *JobRequeue:
		return LevelRequeue
	case *JobChange:
		return LevelRequeue
	case *JobKill:
		if b.Array {
			return LevelArrays
		}
	case *JobEnqueue:
		if b.FromJob != nil || b.Repeats != 0 || slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return s.HasEndOptions() }) {
			return LevelRequeue
		}
		if slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return s.HasImageOptions() }) {
			return LevelImageOptions
		}
		if slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return len(s.After) > 0 }) {
			return LevelAfter
		}
		if b.HasTemplate() {
			return LevelArrays
		}
		if slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return s.Name != "" }) {
			return levelNames
		}
		if slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return s.HasRequirements() }) {
			return LevelSlots
		}
		if slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return s.Bundle != nil }) {
			return LevelBundles
		}
	case *JobStart:
		if b.TokenHash != "" {
			return LevelRequeue
		}
		if b.Directory != "" {
			return LevelBundles
		}
		if b.UsedImage != nil {
			return LevelImageOptions
		}
	case *AgentRegister:
		if len(b.Slots) > 0 || b.OnlySlots {
			return LevelSlots
		}
		hardware = len(b.Faults) > 0 || len(b.Replaced) > 0
	case *JobFinish:
		if b.Directory != "" {
			return LevelBundles
		}
		if b.UsedImage != nil {
			return LevelImageOptions
		}
		if b.Warned {
			return LevelRequeue
		}
		hardware = b.Used != nil || slices.ContainsFunc(b.Faults, func(f model.Fault) bool { return f.Check != model.CheckNone })
	case *DeviceFault:
		hardware = b.Check != model.CheckNone
	case *HostDrain:
		if b.Rack != "" {
			return levelRacks
		}
		hardware = b.Shutdown
	case *Recover:
		hardware = len(b.Passed) > 0
	}
	if hardware {
		return levelHardware
	}
	return 1
}

// Lower removes from the report of a host what a cluster with a feature level cannot store. A host does
// not know the level, and its report must not be rejected. Its faults then wait for an operator. Lower
// changes only the body, not the slices in it.
func Lower(body any, level uint32) {
	if level >= levelHardware {
		return
	}
	switch b := body.(type) {
	case *AgentRegister:
		b.Faults, b.Replaced = nil, nil   // the host sends its faults again
		b.Slots, b.OnlySlots = nil, false // the leader adds them when the level has risen
	case *JobStart:
		b.Directory, b.UsedImage, b.TokenHash = "", nil, ""
	case *JobFinish:
		b.UsedImage, b.Warned = nil, false
		b.Used, b.Directory, b.Faults = nil, "", slices.Clone(b.Faults)
		for i := range b.Faults {
			b.Faults[i].Check = model.CheckNone
		}
	case *DeviceFault:
		b.Check = model.CheckNone
	case *Recover:
		b.Passed = nil
	}
}
