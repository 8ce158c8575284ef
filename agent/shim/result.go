package shim

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strings"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// Exit codes that are not a process's own.
const (
	exitNotStarted   = -1
	exitSignalled    = 128 // plus the signal
	exitHoldFinished = 143 // as for a process that SIGTERM ended
)

// Result is the outcome of a job, with facts that the agent needs to complete it and that mean
// nothing to the leader. It is on disk before it is reported.
type Result struct {
	model.Outcome `cbor:"1,keyasint"`

	StartedAt int64 `cbor:"2,keyasint"` // Unix time in ns; 0 if the job never ran
	// WithHold: the job was killed because its hold has ended, which determines the origin.
	WithHold bool `cbor:"3,keyasint,omitempty"`
	// OnlyThisJob: the host has caused the end, but can start jobs that use other files.
	OnlyThisJob bool `cbor:"4,keyasint,omitempty"`
	// Stop is the stop or interrupt that the job has received while it ran, unless another kill has overridden it. The job
	// may have exited by itself after that.
	Stop model.Kill `cbor:"205,keyasint,omitzero"`
	// WarningDue: the job has exited so close to its time limit that another rank may have had its grace signal.
	WarningDue bool `cbor:"980,keyasint,omitempty"`
	// WarnedOfOuter: the job has received the signal of Handle.Warn.
	WarnedOfOuter bool `cbor:"981,keyasint,omitempty"`
}

// killed returns the result of a job that was killed, without its exit code and output.
func killed(kill model.Kill) Result {
	return Result{Outcome: kill.Outcome(), WithHold: kill.Cause == model.KillWithHold}
}

// setExitCode sets the exit code of the process, 128 + signal, or -1 if it did not start.
func (r *Result) setExitCode(code int) {
	c := int32(code)
	r.ExitCode = &c
}

func (s *supervisor) result(ended *exit, kill *model.Kill, sw swept) Result {
	result := Result{Outcome: model.Outcome{End: model.EndExited, Origin: model.OriginJob}}
	if kill != nil {
		result = killed(*kill)
		result.Shutdown = *kill == KillShutdown
	}
	sw = sw.without(s.order.Spec.Masked())
	result.StartedAt, result.Faults = s.process.StartedAt, sw.faults()
	if c := s.order.Spec.Container; c != nil {
		result.setProgram(c.Engine.Name(), sw.program, kill != nil)
	} else if ended != nil {
		result.setExitCode(ended.code())
		if ended.status.Signaled() {
			result.Signal = uint8(ended.status.Signal())
		}
		if kill == nil && sw.clean() {
			result.Background = sw.background()
		}
		if kill == nil && ended.code() != 0 {
			result.explainFailure(s.process.Cgroup)
		}
	}
	s.addUsage(&result)
	return result
}

// memoryOf is replaced by tests of hosts whose kernel does not count the memory of jobs.
var memoryOf = proc.CgroupMemory

// explainFailure sets how a job ended that has failed and was not killed by rc. If the kernel has
// killed a child for lack of memory, the main process often exits with a code of its own.
func (r *Result) explainFailure(cgroup string) {
	if r.Signal != 0 {
		r.End = model.EndSignaled
	}
	m, counted := memoryOf(cgroup)
	if !counted || m.OOMKills == 0 {
		return
	}
	r.End = model.EndOutOfMemory
	var facts []string
	if m.Peak != 0 {
		facts = append(facts, "it used up to "+binaryBytes(m.Peak))
	}
	if m.Limit != 0 {
		facts = append(facts, "the limit is "+binaryBytes(m.Limit))
	}
	r.Reason = strings.Join(facts, ", ")
}

// binaryBytes formats a size, such as 3.9 GiB.
func binaryBytes(n uint64) string {
	if n < 1<<30 {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
}

// setOutput sets the output from a closed spool, which begins at offset start. digest is in hex; "" if
// unknown.
func (r *Result) setOutput(dir string, start uint64, length int64, digest string) {
	r.OutputKnown, r.OutputLength = true, max(uint64(length), start)
	if start == 0 {
		r.OutputDigest, _ = hex.DecodeString(digest)
	}
	r.OutputGap = spool.HasGaps(filepath.Join(dir, outputName), int64(start))
}

// swept is the result of a sweep.
type swept struct {
	left      []proc.Process // when the sweep began
	survivors []proc.Process // could not be killed
	traceable bool           // there are survivors, and the proofs of the agent will notice each of them
	problem   string         // why the search for processes failed
	// program is the state of the ended program in a container; nil if it is not known.
	program *container.State
}

func (sw swept) clean() bool { return len(sw.survivors) == 0 && sw.problem == "" }

// faults returns the faults of an outcome.
func (sw swept) faults() []model.Fault {
	if sw.clean() {
		return nil
	}
	var parts []string
	for _, p := range sw.survivors {
		parts = append(parts, fmt.Sprintf("pid %d (%s)", p.PID, p.Command))
	}
	if sw.problem != "" {
		parts = append(parts, "not verified: "+sw.problem)
	}
	fault := model.Fault{Detail: clip("processes of the job are still running: " + strings.Join(parts, ", "))}
	if sw.traceable {
		fault.Check = model.CheckProcesses
	}
	return []model.Fault{fault}
}

// background describes the processes that the sweep has ended.
func (sw swept) background() string {
	const most = 3
	var names []string
	for _, p := range sw.left[:min(len(sw.left), most)] {
		names = append(names, textfmt.Bytes(p.Command, 60))
	}
	switch n := len(sw.left); {
	case n == 0:
		return ""
	case n == 1:
		return "1 background process (" + names[0] + ")"
	case n > most:
		return fmt.Sprintf("%d background processes (%s, …)", n, strings.Join(names, ", "))
	default:
		return fmt.Sprintf("%d background processes (%s)", n, strings.Join(names, ", "))
	}
}

func writeResult(dir string, r Result) error {
	if err := writeLast(dir, resultName, kindResult, r); err != nil {
		return err
	}
	releaseSpace(dir)
	return nil
}

func readResult(dir string) (r Result, err error) {
	err = readRecord(dir, resultName, kindResult, &r)
	var use proc.Use
	if err == nil && r.End == model.EndSignaled && readRecord(dir, victimName, kindVictim, &use) == nil {
		r.setVictim(use) // the shim is of a build that does not read this record
	}
	if err == nil {
		r.UsedImage = ImageOf(dir).Report()
	}
	return r, err
}
