package job

import (
	"cmp"
	"context"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
	"rcd/wire/errorlog"
)

// These limit the end of an output that is searched for its last line. A launcher's report can follow an exception.
const (
	searchedBytes = 64 << 10
	searchedLines = 200
)

// outputEnd keeps the last searchedBytes that were written.
type outputEnd []byte

func (e *outputEnd) Write(data []byte) (int, error) {
	*e = append(*e, data...)
	*e = (*e)[max(len(*e)-searchedBytes, 0):]
	return len(data), nil
}

// LastOutput returns the exception or else the last line of a job that has failed. On several hosts, it is that of
// the rank that has failed first. It is empty for other jobs, and if the controller refuses the output or does not
// send its end within outputWait.
func (c Cluster) LastOutput(ctx context.Context, view *wire.JobView) describe.LastOutput {
	failed, j := model.JobFailed.String(), &view.Job
	if j.State != failed {
		return describe.LastOutput{}
	}
	if i := slices.IndexFunc(view.Ranks, func(r wire.Job) bool { return r.State == failed && !r.AfterOtherRank }); i >= 0 && j.Rank == 0 {
		j = &view.Ranks[i]
	}
	if j.StartedAt == nil || j.Stdio == model.StdioPipe.String() {
		return describe.LastOutput{}
	}
	ctx, cancel := context.WithTimeout(ctx, outputWait)
	defer cancel()
	var end outputEnd
	if err := c.Client.LogsWith(ctx, j.ID, &end, client.LogsOptions{Tail: new(searchedLines), SeparateStreams: true, SkipRedrawn: true}); err != nil {
		return describe.LastOutput{} // what has arrived may not be the end
	}
	line, _ := textfmt.LastLine(string(end))
	line = cmp.Or(errorlog.Exception(j, string(end)), line)
	if line == "" {
		return describe.LastOutput{}
	}
	return describe.LastOutput{LastLine: textfmt.Ellipsis(line, wire.MaxLastLine-len("…")), LastLineOf: j.ID}
}

// LastOutputOf is LastOutput for the complete ID of a job. It also returns the notes of that job.
func (c Cluster) LastOutputOf(ctx context.Context, id string) (describe.LastOutput, []wire.WorkNote) {
	ctx, cancel := context.WithTimeout(ctx, outputWait)
	defer cancel()
	view, err := c.Client.JobView(ctx, id)
	if err != nil { // the log can explain a job that was deleted
		return describe.LastOutput{}, nil
	}
	return c.LastOutput(ctx, view), describe.Notes(&view.Job)
}
