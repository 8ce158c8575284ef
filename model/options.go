package model

// option is a bit set of JobSpec fields, with one bit for each field.
type option uint64

const (
	optKind option = 1 << iota
	optPinned
	optSelector
	optCommand
	optCwd
	optEnv
	optSubmitter
	optClientKey
	optPriority
	optMaxRuntime
	optIdleTimeout
	optStdio
	optNote
	optNoWait
	optHold
	optSession
	optStartWithin
	optSessionQueue
	optClientCwd
	optClientVenv
	optCount
	optHosts
	optRetries
	optAfter
	optOf
	optFiles
	optImage
	optMounts
	optNoGPU
	optMemory
	optCPUs
	optNotify
	optBundle
	optName
	optEntrypoint
	optNoEntrypoint
	optPull
	optRequeue
	optPreemptible
	optKeep
	optResults
	optNoResults
	optFrom
	optFromPaths
	optResume
	optResumeSaved
	optSecrets
	optServes
	optMerge
	optSetup
	optRebuild
	optMirror
	optScreen
	optVolumes
	optVolumeSubdir
	optUmask
	optVRAM
	optPrivateGroup
)

func (o option) when(set bool) option {
	if set {
		return o
	}
	return 0
}

// options returns the set of JobSpec fields that have a non-default value.
func (s *JobSpec) options() option {
	return optKind.when(s.Kind != KindJob) |
		optPinned.when(s.Pinned != "") |
		optSelector.when(s.Selector != "") |
		optCommand.when(len(s.Command) > 0) |
		optCwd.when(s.Cwd != "") |
		optEnv.when(len(s.Env) > 0) |
		optSubmitter.when(s.Submitter != "") |
		optClientKey.when(s.ClientKey != "") |
		optPriority.when(s.Priority != 0) |
		optMaxRuntime.when(s.MaxRuntimeS != 0) |
		optIdleTimeout.when(s.IdleTimeoutS != 0) |
		optStdio.when(s.Stdio != StdioLogs) |
		optNote.when(s.Note != "") |
		optNoWait.when(s.NoWait) |
		optHold.when(s.Hold != 0) |
		optSession.when(s.SessionS != 0) |
		optStartWithin.when(s.StartWithinMS != 0) |
		optSessionQueue.when(s.SessionQueue) |
		optClientCwd.when(s.ClientCwd != "") |
		optClientVenv.when(s.ClientVenv != "") |
		optCount.when(s.Count != 0) |
		optHosts.when(s.Hosts != 0) |
		optRetries.when(s.Retries != 0) |
		optAfter.when(len(s.After) > 0) |
		optOf.when(s.Of != 0) |
		optFiles.when(s.Files) |
		optImage.when(s.Image != "") |
		optMounts.when(len(s.Mounts) > 0) |
		optEntrypoint.when(s.Entrypoint != "") |
		optNoEntrypoint.when(s.NoEntrypoint) |
		optPull.when(s.Pull != "") |
		optNoGPU.when(s.NoGPU) |
		optMemory.when(s.MemoryBytes != 0) |
		optVRAM.when(s.VRAMBytes != 0) |
		optCPUs.when(s.CPUs != 0) |
		optNotify.when(len(s.Notify) > 0) |
		optName.when(s.Name != "") |
		optRequeue.when(s.Requeue) |
		optPreemptible.when(s.Preemptible) |
		optKeep.when(s.KeepS != 0) |
		optResults.when(len(s.Results) > 0) |
		optNoResults.when(s.NoResults) |
		optFrom.when(len(s.From) > 0) |
		optFromPaths.when(len(s.FromPaths) > 0) |
		optResume.when(s.Resume != 0) |
		optResumeSaved.when(s.ResumeSaved) |
		optSecrets.when(len(s.Secrets) > 0) |
		optServes.when(s.Serves != nil) |
		optMerge.when(s.Merge) |
		optScreen.when(s.Screen != "") |
		optSetup.when(s.Setup != "") |
		optRebuild.when(s.Rebuild) |
		optMirror.when(s.Mirror != nil) |
		optVolumes.when(len(s.Volumes) > 0) |
		optVolumeSubdir.when(s.VolumeSubdir != "") |
		optUmask.when(s.Umask != "") |
		optPrivateGroup.when(s.PrivateGroup) |
		optBundle.when(s.Bundle != nil)
}

// kindOptions lists the options that one kind of job accepts (allows), and the error messages for
// the options that it does not (refuses). Each option is either in allows or in exactly one element
// of refuses.
type kindOptions struct {
	allows  option
	refuses []refusal
}

// refusal is the error message for a set of options that a kind of job does not accept.
type refusal struct {
	options option
	message string
}

// Sets of related options. Every kind of job accepts optsOfAll, except that a service cannot set
// Kind.
const (
	optsOfAll       = optKind | optPinned | optSubmitter | optClientKey | optNote | optClientCwd | optClientVenv | optUmask | optPrivateGroup
	optsOfProcess   = optCommand | optCwd | optEnv | optSecrets | optIdleTimeout
	optsOfImage     = optImage | optEntrypoint | optNoEntrypoint | optPull
	optsOfContainer = optsOfImage | optMounts
	optsOfHost      = optNoGPU | optMemory | optCPUs | optVRAM
	optsOfPlacement = optSelector | optCount | optHosts | optRetries
	optsOfQueue     = optPriority | optNoWait | optAfter
	optsOfSession   = optSession | optSessionQueue | optStartWithin
	optsOfEnd       = optRequeue | optPreemptible | optKeep
	optsOfResults   = optResults | optNoResults
	optsOfBundle    = optBundle | optMirror | optVolumes | optVolumeSubdir
	optsOfSetup     = optSetup | optRebuild
	optsOfSources   = optFrom | optFromPaths | optResume | optResumeSaved
)

const filesNeedOneHost = "only a job on one host and outside of holds can start with copied files"

const notAService = "only a job with devices of its own can be a service"

// The options that each kind of job accepts, and the error messages for the others.
var (
	jobOptions = kindOptions{
		// optHold and optOf are listed only for completeness. A job that sets either runs inside an
		// interactive reservation or another job, and is validated with insideOptions instead.
		allows: optsOfAll | optName | optsOfProcess | optStdio | optMerge | optScreen | optMaxRuntime | optsOfContainer | optsOfHost | optNotify |
			optsOfPlacement | optsOfQueue | optsOfSession | optsOfEnd | optFiles | optsOfBundle | optHold | optOf | optsOfResults | optsOfSources | optsOfSetup |
			optServes, // a job that sets Serves is validated with serviceOptions instead
	}
	serviceOptions = kindOptions{
		allows: optsOfAll&^optKind | optName | optsOfProcess | optMaxRuntime | optsOfContainer | optsOfHost | optNotify | optSelector | optCount |
			optPriority | optPreemptible | optsOfBundle | optSetup | optNoResults | optsOfSources | optServes,
		refuses: []refusal{
			{optKind, "a service runs a command, and cannot be a hold or a copy; omit the kind"},
			{optHosts, "a service runs on one host; omit --hosts"},
			{optHold | optOf, "a service waits for devices of its own, and cannot run inside a hold or a job; omit --in"},
			{optStdio | optScreen, "a service has no terminal and reads no input; omit --tty and the stdio mode"},
			{optMerge, "a service keeps stdout and stderr apart; omit --merge"},
			{optRebuild, "each start of a service would build its environment again; omit --rebuild, and change the set-up to get a new one"},
			{optKeep, "a service starts again after a failure, so its devices are not kept; omit --keep"},
			{optAfter, "a service waits for no job, except for the results of --from; omit --after and --after-any"},
			{optSession | optSessionQueue, "a service continues without its client; omit --session"},
			{optRequeue, "a service always starts anew at its time limit; omit --requeue"},
			{optRetries, "a service always starts again after a failure; omit --retries"},
			{optStartWithin, "a service waits until it gets its devices; omit --timeout"},
			{optNoWait, "a service waits until it gets its devices; omit --no-wait"},
			{optResults, "each start of a service gets a fresh copy, and stores no results; omit --results"},
			{optFiles, "a service needs its files in the cluster, and they cannot be stored there; exclude large files in .rcignore"},
		},
	}
	insideOptions = kindOptions{
		allows: optsOfAll | optName | optsOfProcess | optStdio | optMerge | optScreen | optMaxRuntime | optsOfContainer | optsOfHost | optNotify | optsOfBundle | optsOfSetup | optHold | optOf | optsOfResults,
		refuses: []refusal{
			{optServes, notAService},
			{optsOfSources, "a job inside a hold starts at once, and cannot wait for results; omit from and resume, and copy the files with rc cp"},
			{optFiles, filesNeedOneHost},
			{optSelector, "a job inside a hold runs on the devices of the hold; name some of them or none, and omit the selector"},
			{optCount | optHosts | optRetries, "a job inside a hold runs once, on the devices of the hold; omit count, hosts and retries, and name devices to use only some"},
			{optAfter, "a job inside a hold starts at once; omit after and after_any, and wait with rc wait"},
			{optPriority | optNoWait, "a job inside a hold is never queued; omit priority and no_wait"},
			{optsOfSession, "a job inside a hold starts at once and ends with the hold; omit the session and the time limit for the start"},
			{optsOfEnd, "a job inside a hold runs once, and the hold keeps the devices; omit requeue, preemptible and keep"},
		},
	}
	holdOptions = kindOptions{
		allows: optsOfAll | optName | optMaxRuntime | optsOfContainer | optsOfHost | optNotify | optsOfPlacement | optsOfQueue | optsOfSession,
		refuses: []refusal{
			{optFiles, filesNeedOneHost},
			{optServes, notAService},
			{optsOfResults | optsOfSources, "a hold runs no command and has no results; omit results, no_results, from and resume"},
			{optsOfBundle, "a hold runs no command and has no files; give the bundle to a job inside it"},
			{optsOfSetup, "a hold runs no command and has no environment; give the set-up to a job inside it"},
			{optsOfProcess | optStdio | optMerge | optScreen, "a hold runs no command; omit command, directory, environment, idle timeout and stdio"},
			{optHold | optOf, "a hold cannot be inside another hold; submit it with a device or a selector"},
			{optsOfEnd, "a hold is never queued again, preempted or kept; omit requeue, preemptible and keep"},
		},
	}
	copyOptions = kindOptions{
		// optMounts is allowed here because the state machine accepts mounts on a file transfer
		// job. ValidateProcess still rejects them, because mounts need an image and such a job has
		// none.
		allows: optsOfAll | optStdio | optOf | optMounts,
		refuses: []refusal{
			{optServes, notAService},
			{optsOfHost, "a copy runs on the host of its device or job; omit no_gpu, memory and CPUs"},
			{optsOfProcess | optMerge | optScreen | optMaxRuntime, "a copy runs no command; omit command, directory, environment and time limits"},
			{optsOfPlacement | optsOfQueue | optsOfSession | optsOfEnd | optHold | optFiles | optsOfBundle | optsOfSetup | optsOfImage | optNotify | optName | optsOfResults | optsOfSources,
				"a copy uses no device and is never queued; omit everything except its device or job"},
		},
	}
)
