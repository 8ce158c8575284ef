package logtext

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
)

// publicFields lists the fields of commands and their nested structs whose values any user may see
// in rc raft log and rc audit. All other fields are private. Add a field only if the API already
// shows it to all users. Never add environment variables, a setup script, the names or hashes of
// results, or an Identity, which contains part of a token's hash.
var publicFields = map[reflect.Type]string{
	reflect.TypeFor[command.AgentContact](): "Host Instance",
	reflect.TypeFor[command.AgentRegister](): `Host MachineID BootID Instance Devices Jobs Proof RequireManualClear Protocol Faults Replaced Slots
		OnlySlots Parts OnlyParts`,
	reflect.TypeFor[command.AgentSilence]():   "Host Instance SilenceMS DetachedMS",
	reflect.TypeFor[command.BackupPart]():     "Upload Number Data",
	reflect.TypeFor[command.BackupRestore]():  "Upload Parts Lost Queue",
	reflect.TypeFor[command.CARotate]():       "Pin",
	reflect.TypeFor[command.Checkpoint]():     "Index Voters Reports",
	reflect.TypeFor[command.ClockSet]():       "WallMS",
	reflect.TypeFor[command.ConfigSet]():      "Settings",
	reflect.TypeFor[command.DeviceClear]():    "Device",
	reflect.TypeFor[command.DeviceFault]():    "Device Instance Detail VerifyFailed Check",
	reflect.TypeFor[command.DeviceRetire]():   "Device Host",
	reflect.TypeFor[command.DigestReport]():   "Node Digest",
	reflect.TypeFor[command.EpochBegin]():     "Node MedianMS WallMS Webhooks Generation Failover LedUntilMS",
	reflect.TypeFor[command.Failover]():       "Previous Observed LeaderlessMS",
	reflect.TypeFor[command.FeatureRaise]():   "Level Members",
	reflect.TypeFor[command.FilesReady]():     "Job By Admin",
	reflect.TypeFor[command.GroupRemove]():    "Name",
	reflect.TypeFor[command.GroupSet]():       "Name SetMembers Members SetHosts Hosts SetGuests NoGuests Add Remove SetClaim Issuer Claim",
	reflect.TypeFor[command.IssuerRemove]():   "Name",
	reflect.TypeFor[command.IssuerSet]():      "Issuer",
	reflect.TypeFor[command.PersonSet]():      "Name Issuer Replace Vouch Unblock SameUser",
	reflect.TypeFor[command.SignIn]():         "Name Issuer TTLMS Claims Refresh",
	reflect.TypeFor[command.TokenUse]():       "Tokens",
	reflect.TypeFor[model.Issuer]():           "Name URL Client NameClaim Require Scopes FixedNames",
	reflect.TypeFor[command.HostDrain]():      "Host Off By Reason DeadlineMS Shutdown Rack",
	reflect.TypeFor[command.JobChange]():      "Job Array By Admin MaxRuntimeS Priority Name NoResults SetAtOnce AtOnce StopWaiting Typed",
	reflect.TypeFor[command.JobEnqueue]():     "Jobs Each Only AtOnce MaxFails Repeats FromJob Resumes Again",
	reflect.TypeFor[command.JobFinish]():      "Outcome Host Instance",
	reflect.TypeFor[command.JobKill]():        "Job By Admin Detached Array Reason Interrupt",
	reflect.TypeFor[command.JobPrune]():       "Limit",
	reflect.TypeFor[command.JobRequeue]():     "Job By Admin FromJob",
	reflect.TypeFor[command.JobStart]():       "JobRef Host Instance MasterAddress MasterPort Directory UsedImage Prepared",
	reflect.TypeFor[command.LabelsReplace]():  "Host Instance Source Sets",
	reflect.TypeFor[command.LeaderTransfer](): "ID",
	reflect.TypeFor[command.LeaseExtend]():    "Job By Admin MaxRuntimeS KeepLimit",
	reflect.TypeFor[command.LeaseRelease]():   "Job By Admin Detached Force",
	reflect.TypeFor[command.MemberPut]():      "ID Incarnation Supports Build",
	reflect.TypeFor[command.MemberRemove]():   "ID Removed",
	reflect.TypeFor[command.ProblemSet]():     "Problem Ended",
	reflect.TypeFor[command.MissingLease]():   "Lease MissingMS",
	reflect.TypeFor[command.QuotaSet]():       "User Devices Off KeepDevices SetMax Max MaxOff",
	reflect.TypeFor[command.Recover]():        "Host Instance Jobs Proof RequireManualClear Passed",
	reflect.TypeFor[command.ResultsDelete]():  "Job By Purge",
	reflect.TypeFor[command.ResultsRead]():    "Jobs Arrays By",
	reflect.TypeFor[command.ResultsFetched](): "Job Download",
	reflect.TypeFor[command.ResultsRelease](): "JobRef Host Rest",
	reflect.TypeFor[command.ResultsReport]():  "JobRef Host Request Unsaved Part Sizes",
	reflect.TypeFor[command.ResultsSave]():    "JobRef",
	reflect.TypeFor[command.ServiceChange]():  "ServiceRef SetShare Share SetYieldAfter YieldAfterMS",
	reflect.TypeFor[command.ServiceRef]():     "Name By Admin",
	reflect.TypeFor[command.ServiceRemove]():  "ServiceRef",
	reflect.TypeFor[command.ServiceSet]():     "Spec Share",
	reflect.TypeFor[command.ServiceStart]():   "ServiceRef",
	reflect.TypeFor[command.ServiceStop]():    "ServiceRef Reason",
	reflect.TypeFor[command.ServiceWake]():    "Name",
	reflect.TypeFor[command.SessionSilence](): "Job SilenceMS",
	reflect.TypeFor[command.Setting]():        "Name Value",
	reflect.TypeFor[command.SheetPut]():       "Host Instance Sheets",
	reflect.TypeFor[command.Sweep]():          "Silent Missing Contacts Unordered EpochMS Sessions Idle Services",
	reflect.TypeFor[command.TokenCreate]():    "Hash Name Role TTLMS Join By ValidMS SameUser",
	reflect.TypeFor[command.TokenExchange]():  "Code Hash",
	reflect.TypeFor[command.TokenRevoke]():    "Target SignOut",
	reflect.TypeFor[command.VolumeDelete]():   "Host By",
	reflect.TypeFor[command.WebhooksSent]():   "Through",
	reflect.TypeFor[model.Axis]():             "Name Values Table OmitEmpty",
	reflect.TypeFor[model.Bundle]():           "ID Files Bytes Commit Modified",
	reflect.TypeFor[model.Dependency]():       "Job Array Any",
	reflect.TypeFor[model.DeviceLabels]():     "Name Labels",
	reflect.TypeFor[model.DeviceSpec]():       "Name MaxRuntimeS Declared Detected KeepDetected Begun",
	reflect.TypeFor[model.Problem]():          "Code Subject SeenMS Posted Hosts",
	reflect.TypeFor[model.Fault]():            "Device Detail VerifyFailed Check",
	reflect.TypeFor[model.FetchFault]():       "Job Lease Part Cause",
	reflect.TypeFor[model.GPUConditions]():    "Name MinMHz MaxMHz SampledS ThrottledS PowerS HeatS HardwareS Outside Outsider",
	reflect.TypeFor[model.GPUUse]():           "MeasuredMS IdleMS",
	reflect.TypeFor[model.IdleJob]():          "JobRef IdleMS",
	reflect.TypeFor[model.JobRef]():           "Job Lease",
	reflect.TypeFor[model.JobSpec](): `Kind Pinned Selector Command Cwd Submitter ClientKey Priority MaxRuntimeS IdleTimeoutS Stdio Note NoWait
		Hold SessionS StartWithinMS SessionQueue ClientCwd ClientVenv Count Hosts Retries Of Files Image Mounts
		Entrypoint NoEntrypoint Pull Notify Bundle After Name NoGPU MemoryBytes VRAMBytes CPUs Requeue Preemptible KeepS
		NoResults From Resume ResumeSaved Secrets Serves Merge Screen Rebuild VolumeSubdir Umask PrivateGroup`,
	reflect.TypeFor[model.KV]():           "Key Value",
	reflect.TypeFor[model.MissingPath]():  "Index",
	reflect.TypeFor[model.MissingPaths](): "First More",
	reflect.TypeFor[model.Outcome](): `JobRef End ExitCode Reason Origin OutputLength OutputDigest OutputKnown OutputGap Signal Background
		Faults ProgramMissing CwdMissing Refusal InputRead GPU Used Directory UsedImage Warned Prepared WasReady
		FetchFault Shutdown UnreadyMS SetupFailed DiskFull`,
	reflect.TypeFor[model.PassedCheck]():   "Device Check",
	reflect.TypeFor[model.Prepared]():      "Reused Lost Replaced Missing",
	reflect.TypeFor[model.Proof]():         "Isolated SurvivorsChecked SurvivorsFound Detail",
	reflect.TypeFor[model.Repeat]():        "Number Array Failed",
	reflect.TypeFor[model.Resources]():     "GPUSamples GPUPercentSum PeakGPUBytes PeakHostBytes GPUs",
	reflect.TypeFor[model.ResultSizes]():   "Files Bytes RestFiles RestBytes",
	reflect.TypeFor[model.Serves]():        "Service Ready YieldAfterMS",
	reflect.TypeFor[model.ServiceReport](): "JobRef Listener IdleMS",
	reflect.TypeFor[model.SheetText]():     "Name Body",
	reflect.TypeFor[model.UsedImage]():     "Digest Dir",
	reflect.TypeFor[inspect.Member]():      "ID Addr Voter",
}

func isPublic(t reflect.Type, field string) bool {
	return slices.Contains(strings.Fields(publicFields[t]), field)
}

// journalPaths matches the private file paths (from rc run --from) that version 0.5.0 wrote to the
// on-disk log history. The line may have been truncated in the middle of the paths.
var journalPaths = regexp.MustCompile(`from_paths=\[\{.*?(\}\]|$)`)

// quotedValue matches a quoted value of a summary, which may have been truncated inside the value.
const quotedValue = `"(?:[^"\\]|\\.)*"?`

// journalSetup matches the setup scripts that versions up to 0.10.0 wrote to the on-disk log
// history. Its group matches the other values that can contain quotes, so that text inside them,
// such as the argument setup=fast of a command, is not mistaken for a field.
var journalSetup = regexp.MustCompile(` setup=(?:` + quotedValue + `|\S*[^\s}\]])|(` + quotedValue + `| client_key=\S*)`)

// PublicSummary removes the private values that journalSetup and journalPaths match from a
// command's stored summary.
func PublicSummary(summary string) string {
	if strings.Contains(summary, " setup=") {
		summary = journalSetup.ReplaceAllString(summary, "$1")
	}
	if strings.Contains(summary, "from_paths=[") {
		summary = journalPaths.ReplaceAllString(summary, "from_paths")
	}
	return summary
}
