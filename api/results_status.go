package api

import (
	"fmt"

	"rcd/model"
	"rcd/wire"
)

// drainOf returns the drain of a host with its uploads, or nil. A host without contact has none in progress.
func (v *view) drainOf(host string, drain *model.Drain) *wire.Drain {
	out := wireDrain(drain)
	if out == nil {
		return nil
	}
	var results wire.DrainResults
	agent := v.Agent(host)
	for _, j := range v.UploadsOn(host) {
		list := &results.Unsaved
		if j.Uploading() && agent != nil && !agent.Silent {
			list = &results.Uploading
		}
		if j.WantsUpload() && len(*list) < maxNamed {
			*list = append(*list, j.ID())
			out.Results = &results
		}
	}
	return out
}

// boundProblems lists the jobs that are bound to a host, one problem for each host.
func (v *view) boundProblems() (out []wire.Problem) {
	for rest := v.BoundJobs(); len(rest) > 0; {
		host, oldest := rest[0].BoundTo(), rest[0]
		var ids []string
		for ; len(rest) > 0 && rest[0].BoundTo() == host; rest = rest[1:] {
			ids = append(ids, rest[0].ID())
			if rest[0].Work.BoundAtMS < oldest.Work.BoundAtMS {
				oldest = rest[0]
			}
		}
		out = append(out, wire.Problem{
			Code: wire.ProblemBound, Since: optionalTime(oldest.Work.BoundAtMS), Command: "rc why " + oldest.ID(),
			Message: fmt.Sprintf("%s bound to host %s by results that are only there", areNamed(ids), host),
		})
	}
	return out
}
