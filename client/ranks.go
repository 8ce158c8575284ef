package client

import (
	"fmt"
	"slices"

	"rcd/model"
	"rcd/wire"
)

// Ranks returns the IDs of the jobs on the hosts of a job, by rank: that of the job alone if it runs
// on one host, or is itself the job of a later rank. The caller owns the slice.
func Ranks(job *wire.Job) []string {
	number, ok := model.ParseJobID(job.ID)
	if job.Hosts <= 1 || job.Rank > 0 || !ok {
		return []string{job.ID}
	}
	ids := make([]string, job.Hosts)
	for rank := range ids {
		ids[rank] = model.JobID(number + uint64(rank))
	}
	return ids
}

// JoinRanks replaces the jobs on several hosts in a list by one for all of them: that of the lowest rank
// in the list. The caller owns the slice.
func JoinRanks(jobs []wire.Job) []wire.Job {
	joined, ranks := []wire.Job{}, map[uint64][]wire.Job{}
	for _, job := range slices.Backward(jobs) {
		number, _ := model.ParseJobID(job.ID)
		first := number - uint64(job.Rank)
		if job.Hosts > 1 {
			ranks[first] = append(ranks[first], job)
		}
		if len(ranks[first]) <= 1 {
			joined = append(joined, job)
		}
	}
	slices.Reverse(joined)
	for i := range joined {
		number, _ := model.ParseJobID(joined[i].ID)
		view := wire.JobView{Job: joined[i], Ranks: ranks[number]}
		joinRanks(&view)
		joined[i] = view.Job
	}
	return joined
}

// joinRanks gives the job of rank 0 the state of the job on all hosts: it ends when all have ended,
// with the result of the first failure.
func joinRanks(view *wire.JobView) {
	job := &view.Job
	if len(view.Ranks) == 0 || job.Rank > 0 {
		return
	}
	job.EarlierAttempts = causesOfRetries(job.EarlierAttempts, view.Ranks)
	if !Terminal(job) {
		return
	}
	if i := slices.IndexFunc(view.Ranks, func(rank wire.Job) bool { return !Terminal(&rank) }); i >= 0 {
		job.State, job.FinishedAt, job.ExitCode, job.KillReason, job.Origin = view.Ranks[i].State, nil, nil, "", ""
		job.Code, job.Message, job.Signal = "", "", ""
		job.SetupFailed = false
		return
	}
	first := job
	for i := range view.Ranks {
		if rank := &view.Ranks[i]; failedBefore(rank, first) {
			first = rank
		}
	}
	if first == job && failureOrder(job) >= 0 {
		return // it has succeeded or was killed
	}
	reason := fmt.Sprintf("rank %d on host %s", first.Rank, first.Host())
	if first.Message != "" {
		job.Message = reason + ": " + first.Message
	}
	if first.KillReason != "" {
		reason += ": " + first.KillReason
	}
	job.State, job.ExitCode, job.KillReason = first.State, first.ExitCode, reason
	job.Origin, job.ProgramMissing, job.Code, job.Signal = first.Origin, first.ProgramMissing, first.Code, first.Signal
	job.SetupFailed = first.SetupFailed
}

// causesOfRetries returns the attempts of a job, each replaced by that of the rank whose host or device
// has failed.
func causesOfRetries(own []wire.Attempt, ranks []wire.Job) []wire.Attempt {
	all := slices.Clone(own)
	for _, rank := range slices.Backward(ranks) {
		for _, a := range rank.EarlierAttempts {
			cause := a.Code != model.EndWithRank.String() && (a.Origin == model.OriginDevice.String() || a.Origin == model.OriginHost.String())
			if i := slices.IndexFunc(all, func(b wire.Attempt) bool { return b.Number == a.Number }); cause && i >= 0 {
				all[i] = a
			}
		}
	}
	return all
}

// failedBefore reports whether a failed, and before b did. The failure of one rank kills the others,
// and the times have whole seconds.
func failedBefore(a, b *wire.Job) bool {
	if failureOrder(a) != failureOrder(b) {
		return failureOrder(a) < failureOrder(b)
	}
	if failureOrder(a) < 1 && a.AfterOtherRank != b.AfterOtherRank {
		return b.AfterOtherRank
	}
	return failureOrder(a) < 1 && a.FinishedAt != nil && b.FinishedAt != nil && a.FinishedAt.Before(*b.FinishedAt)
}

// failureOrder returns -2 for a job whose device has failed, -1 for one that has failed, is lost or was
// killed by its host, 0 for other killed ones and 1 for success. The programs on the other hosts often
// notice a failed GPU, and exit, before its job is stopped.
func failureOrder(job *wire.Job) int {
	switch ran := job.Lease != "" && job.Code != model.EndWithRank.String(); {
	case ran && job.Origin == model.OriginDevice.String():
		return -2
	case ran && job.Origin == model.OriginHost.String():
		return -1
	}
	return slices.Index([]string{model.JobKilled.String(), model.JobSucceeded.String()}, job.State)
}
