package api

import (
	"strings"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// dependencies parses the after and after_any parameters of GET /v1/explain, which predicts how a
// job would be scheduled. They name the jobs that this job would wait for. If they are invalid, it
// returns the error that a real submission would get.
func (v *view) dependencies(query *query) ([]model.Dependency, error) {
	ids := func(name string) []string {
		return strings.FieldsFunc(query.Get(name), func(r rune) bool { return r == ',' })
	}
	after, err := model.ParseDependencies(ids("after"), ids("after_any"))
	switch {
	case err != nil:
		return nil, badRequest("%v", err)
	case len(after) > model.MaxAfter:
		return nil, badRequest("a job can wait for at most %d jobs or arrays; name fewer", model.MaxAfter)
	}
	after, rejection := v.ResolveAfter(after)
	if rejection.Code != command.OK {
		return nil, rejected(rejection)
	}
	return after, nil
}

// wireGates returns the API codes for the conditions that block a queued job.
func wireGates(gates model.Gates) (codes []string) {
	if gates&model.GateAfter != 0 {
		codes = append(codes, wire.WaitAfter)
	}
	if gates&model.GateAtOnce != 0 {
		codes = append(codes, wire.WaitAtOnce)
	}
	if gates&model.GateClaim != 0 {
		codes = append(codes, wire.WaitClaim)
	}
	if gates&model.GateResults != 0 {
		codes = append(codes, wire.WaitResults)
	}
	if gates&model.GateRestore != 0 {
		codes = append(codes, wire.WaitRestore)
	}
	return codes
}
