package command

import (
	"math"
	"strconv"
)

// Kind identifies the type of a command.
type Kind uint16

// The kinds are persisted: append only. The gaps are reserved for planned kinds.
const (
	KindEntry         Kind = 1 // the envelope, see Entry
	KindEpochBegin    Kind = 10
	KindAgentRegister Kind = 11
	KindJobEnqueue    Kind = 12
	KindJobStart      Kind = 13
	KindJobFinish     Kind = 14
	KindJobKill       Kind = 15
	KindDeviceClear   Kind = 16
	KindSweep         Kind = 17
	KindJobPrune      Kind = 18
	KindConfigSet     Kind = 19
	KindLabelsReplace Kind = 20
	KindSheetPut      Kind = 21
	// 22 and 23 are numbers of former kinds.
	KindLeaseRelease  Kind = 24
	KindLeaseExtend   Kind = 25
	KindDeviceFault   Kind = 26
	KindDeviceRetire  Kind = 27
	KindRecover       Kind = 28
	KindFeatureRaise  Kind = 29
	KindMemberPut     Kind = 30
	KindMemberRemove  Kind = 31
	KindCheckpoint    Kind = 32
	KindHostDrain     Kind = 33
	KindWebhooksSent  Kind = 34
	KindQuotaSet      Kind = 35
	KindFilesReady    Kind = 36
	KindJobRequeue    Kind = 37
	KindJobChange     Kind = 38
	KindTokenCreate   Kind = 40
	KindTokenExchange Kind = 41
	KindTokenRevoke   Kind = 42
	KindCARotate      Kind = 43
	KindBackupPart    Kind = 44
	KindBackupRestore Kind = 45
	KindResultsSave   Kind = 46
	KindResultsReport Kind = 47
	KindServiceSet    Kind = 48
	KindServiceStart  Kind = 49
	KindServiceStop   Kind = 50
	KindServiceRemove Kind = 51
	KindServiceWake   Kind = 52

	KindResultsRelease Kind = 53
	KindResultsEvict   Kind = 54

	KindServiceChange Kind = 55

	KindGroupSet    Kind = 56
	KindGroupRemove Kind = 57

	KindResultsDelete Kind = 58

	KindClockSet     Kind = 59
	KindProblemSet   Kind = 60
	KindIssuerSet    Kind = 61
	KindIssuerRemove Kind = 62
	KindSignIn       Kind = 63
	KindPersonSet    Kind = 64
	KindTokenUse     Kind = 65

	KindLeaderTransfer Kind = 66
	KindVolumeDelete   Kind = 67

	KindResultsFetched Kind = 68
	KindResultsRead    Kind = 69
)

// String returns the kind's name, such as "job.enqueue".
func (k Kind) String() string {
	switch k {
	case KindEntry:
		return "entry"
	case KindEpochBegin:
		return "epoch.begin"
	case KindAgentRegister:
		return "agent.register"
	case KindJobEnqueue:
		return "job.enqueue"
	case KindJobStart:
		return "job.start"
	case KindJobFinish:
		return "job.finish"
	case KindJobKill:
		return "job.kill"
	case KindDeviceClear:
		return "device.clear"
	case KindSweep:
		return "sweep"
	case KindJobPrune:
		return "job.prune"
	case KindConfigSet:
		return "config.set"
	case KindLabelsReplace:
		return "labels.replace"
	case KindSheetPut:
		return "sheet.put"
	case KindLeaseRelease:
		return "lease.release"
	case KindLeaseExtend:
		return "lease.extend"
	case KindDeviceFault:
		return "device.fault"
	case KindDeviceRetire:
		return "device.retire"
	case KindRecover:
		return "recover"
	case KindFeatureRaise:
		return "feature.raise"
	case KindMemberPut:
		return "member.put"
	case KindMemberRemove:
		return "member.remove"
	case KindCheckpoint:
		return "checkpoint"
	case KindHostDrain:
		return "host.drain"
	case KindWebhooksSent:
		return "webhooks.sent"
	case KindQuotaSet:
		return "quota.set"
	case KindFilesReady:
		return "files.ready"
	case KindJobRequeue:
		return "job.requeue"
	case KindJobChange:
		return "job.change"
	case KindTokenCreate:
		return "token.create"
	case KindTokenExchange:
		return "token.exchange"
	case KindTokenRevoke:
		return "token.revoke"
	case KindCARotate:
		return "ca.rotate"
	case KindBackupPart:
		return "backup.part"
	case KindBackupRestore:
		return "backup.restore"
	case KindResultsSave:
		return "results.save"
	case KindResultsReport:
		return "results.report"
	case KindServiceSet:
		return "service.set"
	case KindServiceStart:
		return "service.start"
	case KindServiceStop:
		return "service.stop"
	case KindServiceRemove:
		return "service.remove"
	case KindServiceChange:
		return "service.change"
	case KindServiceWake:
		return "service.wake"
	case KindResultsRelease:
		return "results.release"
	case KindClockSet:
		return "clock.set"
	case KindResultsEvict:
		return "results.evict"
	case KindResultsDelete:
		return "results.delete"
	case KindResultsFetched:
		return "results.fetched"
	case KindResultsRead:
		return "results.read"
	case KindGroupSet:
		return "group.set"
	case KindGroupRemove:
		return "group.remove"
	case KindProblemSet:
		return "problem.set"
	case KindIssuerSet:
		return "issuer.set"
	case KindIssuerRemove:
		return "issuer.remove"
	case KindSignIn:
		return "token.sign-in"
	case KindPersonSet:
		return "person.set"
	case KindTokenUse:
		return "token.use"
	case KindLeaderTransfer:
		return "leader.transfer"
	case KindVolumeDelete:
		return "volume.delete"
	}
	return "kind-" + strconv.Itoa(int(k))
}

func newBody(k Kind) any {
	switch k {
	case KindEpochBegin:
		return new(EpochBegin)
	case KindAgentRegister:
		return new(AgentRegister)
	case KindJobEnqueue:
		return new(JobEnqueue)
	case KindJobStart:
		return new(JobStart)
	case KindJobFinish:
		return new(JobFinish)
	case KindJobKill:
		return new(JobKill)
	case KindDeviceClear:
		return new(DeviceClear)
	case KindSweep:
		return new(Sweep)
	case KindJobPrune:
		return new(JobPrune)
	case KindConfigSet:
		return new(ConfigSet)
	case KindLabelsReplace:
		return new(LabelsReplace)
	case KindSheetPut:
		return new(SheetPut)
	case KindLeaseRelease:
		return new(LeaseRelease)
	case KindLeaseExtend:
		return new(LeaseExtend)
	case KindDeviceFault:
		return new(DeviceFault)
	case KindDeviceRetire:
		return new(DeviceRetire)
	case KindRecover:
		return new(Recover)
	case KindFeatureRaise:
		return new(FeatureRaise)
	case KindMemberPut:
		return new(MemberPut)
	case KindMemberRemove:
		return new(MemberRemove)
	case KindCheckpoint:
		return new(Checkpoint)
	case KindHostDrain:
		return new(HostDrain)
	case KindWebhooksSent:
		return new(WebhooksSent)
	case KindQuotaSet:
		return new(QuotaSet)
	case KindFilesReady:
		return new(FilesReady)
	case KindJobRequeue:
		return new(JobRequeue)
	case KindJobChange:
		return new(JobChange)
	case KindTokenCreate:
		return new(TokenCreate)
	case KindTokenExchange:
		return new(TokenExchange)
	case KindTokenRevoke:
		return new(TokenRevoke)
	case KindCARotate:
		return new(CARotate)
	case KindBackupPart:
		return new(BackupPart)
	case KindBackupRestore:
		return new(BackupRestore)
	case KindResultsSave:
		return new(ResultsSave)
	case KindResultsReport:
		return new(ResultsReport)
	case KindServiceSet:
		return new(ServiceSet)
	case KindServiceStart:
		return new(ServiceStart)
	case KindServiceStop:
		return new(ServiceStop)
	case KindServiceRemove:
		return new(ServiceRemove)
	case KindServiceChange:
		return new(ServiceChange)
	case KindServiceWake:
		return new(ServiceWake)
	case KindResultsRelease:
		return new(ResultsRelease)
	case KindClockSet:
		return new(ClockSet)
	case KindResultsEvict:
		return new(ResultsEvict)
	case KindResultsDelete:
		return new(ResultsDelete)
	case KindResultsFetched:
		return new(ResultsFetched)
	case KindResultsRead:
		return new(ResultsRead)
	case KindGroupSet:
		return new(GroupSet)
	case KindGroupRemove:
		return new(GroupRemove)
	case KindProblemSet:
		return new(ProblemSet)
	case KindIssuerSet:
		return new(IssuerSet)
	case KindIssuerRemove:
		return new(IssuerRemove)
	case KindSignIn:
		return new(SignIn)
	case KindPersonSet:
		return new(PersonSet)
	case KindTokenUse:
		return new(TokenUse)
	case KindLeaderTransfer:
		return new(LeaderTransfer)
	case KindVolumeDelete:
		return new(VolumeDelete)
	}
	return nil
}

func kindOf(body any) (Kind, bool) {
	switch body.(type) {
	case *EpochBegin:
		return KindEpochBegin, true
	case *AgentRegister:
		return KindAgentRegister, true
	case *JobEnqueue:
		return KindJobEnqueue, true
	case *JobStart:
		return KindJobStart, true
	case *JobFinish:
		return KindJobFinish, true
	case *JobKill:
		return KindJobKill, true
	case *DeviceClear:
		return KindDeviceClear, true
	case *Sweep:
		return KindSweep, true
	case *JobPrune:
		return KindJobPrune, true
	case *ConfigSet:
		return KindConfigSet, true
	case *LabelsReplace:
		return KindLabelsReplace, true
	case *SheetPut:
		return KindSheetPut, true
	case *LeaseRelease:
		return KindLeaseRelease, true
	case *LeaseExtend:
		return KindLeaseExtend, true
	case *DeviceFault:
		return KindDeviceFault, true
	case *DeviceRetire:
		return KindDeviceRetire, true
	case *Recover:
		return KindRecover, true
	case *FeatureRaise:
		return KindFeatureRaise, true
	case *MemberPut:
		return KindMemberPut, true
	case *MemberRemove:
		return KindMemberRemove, true
	case *Checkpoint:
		return KindCheckpoint, true
	case *HostDrain:
		return KindHostDrain, true
	case *WebhooksSent:
		return KindWebhooksSent, true
	case *QuotaSet:
		return KindQuotaSet, true
	case *FilesReady:
		return KindFilesReady, true
	case *JobRequeue:
		return KindJobRequeue, true
	case *JobChange:
		return KindJobChange, true
	case *TokenCreate:
		return KindTokenCreate, true
	case *TokenExchange:
		return KindTokenExchange, true
	case *TokenRevoke:
		return KindTokenRevoke, true
	case *CARotate:
		return KindCARotate, true
	case *BackupPart:
		return KindBackupPart, true
	case *BackupRestore:
		return KindBackupRestore, true
	case *ResultsSave:
		return KindResultsSave, true
	case *ResultsReport:
		return KindResultsReport, true
	case *ServiceSet:
		return KindServiceSet, true
	case *ServiceStart:
		return KindServiceStart, true
	case *ServiceStop:
		return KindServiceStop, true
	case *ServiceRemove:
		return KindServiceRemove, true
	case *ServiceChange:
		return KindServiceChange, true
	case *ServiceWake:
		return KindServiceWake, true
	case *ResultsRelease:
		return KindResultsRelease, true
	case *ClockSet:
		return KindClockSet, true
	case *ResultsEvict:
		return KindResultsEvict, true
	case *ResultsDelete:
		return KindResultsDelete, true
	case *ResultsFetched:
		return KindResultsFetched, true
	case *ResultsRead:
		return KindResultsRead, true
	case *GroupSet:
		return KindGroupSet, true
	case *GroupRemove:
		return KindGroupRemove, true
	case *ProblemSet:
		return KindProblemSet, true
	case *IssuerSet:
		return KindIssuerSet, true
	case *IssuerRemove:
		return KindIssuerRemove, true
	case *SignIn:
		return KindSignIn, true
	case *PersonSet:
		return KindPersonSet, true
	case *TokenUse:
		return KindTokenUse, true
	case *LeaderTransfer:
		return KindLeaderTransfer, true
	case *VolumeDelete:
		return KindVolumeDelete, true
	}
	return 0, false
}

// Kinds returns the kinds of commands, by number. The caller owns the slice.
func Kinds() (kinds []Kind) {
	for k := range Kind(math.MaxUint8) { // far above the highest one
		if newBody(k) != nil {
			kinds = append(kinds, k)
		}
	}
	return kinds
}
