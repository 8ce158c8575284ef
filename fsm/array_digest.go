package fsm

import (
	"bytes"
	"math"

	"rcd/internal/codec"
	"rcd/model"
)

// jobEncoder encodes jobs as storedJob returns them. An entry can write thousands of members that differ only in
// their number and combination, so it encodes these once and inserts the two numbers.
type jobEncoder struct {
	scratch model.Job
	last    *model.Job // the last member that was encoded completely
	parts   [3][]byte  // its encoding around the two numbers; nil until a second member needs it
}

// encodeJob appends the stored form of a job to the buffer of a hasher.
func encodeJob(h *hasher, j *model.Job) {
	e := &h.jobs
	switch {
	case j.Combination == 0: // the encoding omits it
		codec.MustMarshalTo(&h.buf, storedJob(j, &e.scratch))
	case e.last == nil || !alike(e.last, j):
		e.last, e.parts = j, [3][]byte{}
		codec.MustMarshalTo(&h.buf, storedJob(j, &e.scratch))
	default:
		if e.parts[0] == nil {
			e.split()
		}
		data := codec.AppendUint(append(h.buf.AvailableBuffer(), e.parts[0]...), j.Number)
		data = codec.AppendUint(append(data, e.parts[1]...), uint64(j.Combination))
		h.buf.Write(append(data, e.parts[2]...))
	}
}

// split finds the two numbers in the encoding. Number is the first field, and only Gates follows Combination
// in a job that is onlyQueued.
func (e *jobEncoder) split() {
	row := *storedJob(e.last, &e.scratch)
	row.Number, row.Combination = math.MaxUint64, math.MaxUint32
	head, rest, _ := bytes.Cut(codec.MustMarshal(&row), codec.AppendUint(nil, row.Number))
	combination := codec.AppendUint(nil, uint64(row.Combination))
	at := bytes.LastIndex(rest, combination)
	e.parts = [3][]byte{head, rest[:at], rest[at+len(combination):]}
}

// alike reports whether two jobs are members without devices whose stored forms differ only in Number and
// Combination. A test verifies that it considers each field.
func alike(a, b *model.Job) bool {
	return a.Template != nil && a.Template == b.Template && a.Array == b.Array && a.State == b.State && a.Gates == b.Gates &&
		a.MaxRuntimeS == b.MaxRuntimeS && a.IdleTimeoutS == b.IdleTimeoutS && a.StartWithinMS == b.StartWithinMS &&
		a.Count == b.Count && a.Hold == b.Hold && a.RuntimeRequested == b.RuntimeRequested && a.StartByMS == b.StartByMS &&
		a.QueueAtMS == b.QueueAtMS && a.SubmittedAtMS == b.SubmittedAtMS && a.QueuedAtMS == b.QueuedAtMS && a.QueuedUptimeMS == b.QueuedUptimeMS &&
		a.FinishedAtMS == b.FinishedAtMS && a.EndUptimeMS == b.EndUptimeMS && a.End == b.End && a.EndReason == b.EndReason && a.Origin == b.Origin &&
		onlyQueued(a) && onlyQueued(b)
}

// onlyQueued reports whether a job has none of the fields that it gets outside of the queue.
func onlyQueued(j *model.Job) bool {
	return len(j.Devices) == 0 && j.Host == "" && j.Lease == 0 && j.PlacedTerm == 0 && j.StartedAtMS == 0 && j.StartUptimeMS == 0 &&
		!j.KillRequested && j.KillBy == "" && j.KillCause == 0 && j.Signal == 0 && j.ExitCode == nil && j.LateExitCode == nil &&
		j.Background == "" && !j.ProgramMissing && j.GPU == nil && j.Used == nil && j.UsedImage == nil && !j.SessionSilent &&
		j.Output == 0 && j.OutputLength == 0 && len(j.OutputDigest) == 0 && !j.OutputKnown && j.OutputStart == 0 &&
		j.Rank == 0 && j.MasterAddress == "" && j.MasterPort == 0 && j.Attempt == 0 && len(j.Earlier) == 0 && !j.Retrying &&
		j.FilesHost == "" && !j.FilesReady && j.Directory == "" && j.Idle == nil && j.KeptUptimeMS == 0 && j.EndingNoticeS == 0 &&
		j.Requeues == 0 && j.Preemptions == 0 && len(j.Claim) == 0 && j.Preempts == nil && j.KeptBy == 0 && j.NotKept == "" && j.Takeover == nil && j.HeldAfter == 0 && j.EndByMS == 0 && len(j.CredentialHash) == 0 && j.StartedBy == 0
}
