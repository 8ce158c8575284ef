package slurm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// jobState is a state of Slurm, by its long name.
type jobState string

// The states that jobs have here. Clients take each one after the first two as final.
const (
	statePending   jobState = "PENDING"
	stateRunning   jobState = "RUNNING"
	stateCompleted jobState = "COMPLETED"
	stateFailed    jobState = "FAILED"
	stateCancelled jobState = "CANCELLED"
	stateTimeout   jobState = "TIMEOUT"
	stateNodeFail  jobState = "NODE_FAIL"
)

// stateName is the two names of a state.
type stateName struct {
	long  jobState
	short string
}

// stateNames also has the states that no job has here, because filters name them.
var stateNames = []stateName{
	{statePending, "PD"}, {stateRunning, "R"}, {stateCompleted, "CD"}, {stateFailed, "F"}, {stateCancelled, "CA"},
	{stateTimeout, "TO"}, {stateNodeFail, "NF"},
	{"BOOT_FAIL", "BF"}, {"COMPLETING", "CG"}, {"CONFIGURING", "CF"}, {"DEADLINE", "DL"}, {"OUT_OF_MEMORY", "OOM"},
	{"PREEMPTED", "PR"}, {"REQUEUED", "RQ"}, {"REQUEUE_FED", "RF"}, {"REQUEUE_HOLD", "RH"}, {"RESIZING", "RS"},
	{"RESV_DEL_HOLD", "RD"}, {"REVOKED", "RV"}, {"SIGNALING", "SI"}, {"SPECIAL_EXIT", "SE"}, {"STAGE_OUT", "SO"},
	{"STOPPED", "ST"}, {"SUSPENDED", "S"},
}

func (s jobState) short() string {
	return stateNames[slices.IndexFunc(stateNames, func(n stateName) bool { return n.long == s })].short
}

func (s jobState) final() bool { return s != statePending && s != stateRunning }

// parseStates reads a list of long and short names, or "all".
func parseStates(list string) (states []jobState, err error) {
	for word := range strings.SplitSeq(list, ",") {
		before, name := len(states), strings.ToUpper(word)
		for _, n := range stateNames {
			if name == "ALL" || name == n.short || name == string(n.long) {
				states = append(states, n.long)
			}
		}
		if len(states) == before {
			return nil, fmt.Errorf("invalid job state %q; use PENDING, RUNNING, COMPLETED, FAILED, CANCELLED, TIMEOUT, NODE_FAIL or all", word)
		}
	}
	return states, nil
}

// stateOf returns the state of a job, and the reason that Slurm would give for it.
func stateOf(j *wire.Job) (state jobState, reason string) {
	switch {
	case j.State == model.JobQueued.String():
		return statePending, waitReason(j.Gates)
	case j.State == model.JobAssigned.String(), j.State == model.JobRunning.String():
		return stateRunning, "None"
	case j.State == model.JobSucceeded.String() && j.CutShort:
		return stateCompleted, "TimeLimit"
	case j.State == model.JobSucceeded.String():
		return stateCompleted, "None"
	case j.Code == model.EndTimedOut.String():
		return stateTimeout, "TimeLimit"
	case j.Code == model.EndOutOfMemory.String():
		return stateFailed, "OutOfMemory"
	case j.Code == model.EndDependency.String():
		return stateCancelled, "DependencyNeverSatisfied"
	case j.State == model.JobLost.String(), j.Origin == model.OriginHost.String(), j.Origin == model.OriginDevice.String():
		return stateNodeFail, "NodeDown"
	case j.State == model.JobKilled.String():
		return stateCancelled, "None"
	case j.Code == model.EndStartFailed.String():
		return stateFailed, "JobLaunchFailure"
	}
	return stateFailed, "NonZeroExitCode"
}

// reasonBehind is the reason of a job that waits for its turn, and reasonFirst that of the first such job.
const (
	reasonBehind = "Priority"
	reasonFirst  = "Resources"
)

// reasonLimit is the reason of a job that waits for the hard limit of its owner.
const reasonLimit = "QOSMaxGRESPerUser"

func waitsForLimit(view *wire.JobView) bool {
	return view.Waiting != nil && slices.ContainsFunc(view.Waiting.Reasons, func(r wire.WaitReason) bool { return r.Code == wire.WaitLimit })
}

func waitReason(gates []string) string {
	switch {
	case slices.Contains(gates, "after"):
		return "Dependency"
	case slices.Contains(gates, "at_once"):
		return "JobArrayTaskLimit"
	case slices.Contains(gates, "claim"):
		return reasonFirst
	}
	return reasonBehind
}

// exitCodeOf returns CODE:SIGNAL. A failure without a known code is 1:0, so that it never looks like a success.
func exitCodeOf(j *wire.Job, state jobState) string {
	const signalled = 128 // plus the signal
	known := j.ExitCode != nil && *j.ExitCode >= 0
	switch {
	case (state == stateFailed || state == stateNodeFail) && (!known || *j.ExitCode == 0):
		return "1:0"
	case !known || !state.final():
		return "0:0"
	case *j.ExitCode > signalled && j.Code != model.EndExited.String():
		return fmt.Sprintf("0:%d", *j.ExitCode-signalled)
	}
	return fmt.Sprintf("%d:0", *j.ExitCode)
}
