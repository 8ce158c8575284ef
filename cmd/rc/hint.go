package main

import (
	"io"
	"regexp"
	"slices"
	"sync"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/diagnosis"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// hint prints what to do after a result, or adds it to the final object. It ignores "".
func (a *app) hint(text string) {
	switch {
	case text == "":
	case a.outcome == nil:
		a.logf("%s", text)
	default:
		a.outcome.mu.Lock()
		defer a.outcome.mu.Unlock()
		a.outcome.result.Hint = human.Clean(a.withScope(text))
		a.outcome.result.Next = textfmt.Steps(failure.Marked(text), failure.Marked(a.outcome.result.Next))
	}
}

func (a *app) hints(c *client.Client) diagnosis.Finder {
	return diagnosis.Finder{Cluster: a.cluster(c), HasDefaults: project.HasDefaults}
}

// hint prints what to do after the job has ended.
func (r *runner) hint() {
	text := r.app.hints(r.Client).FailureHint(r.app.ctx, r.Job)
	if text == "" && !r.WarnedOfDriver() {
		text = diagnosis.UnusedGPUHint(r.Job)
	}
	r.app.hint(text)
}

// hintAfterWait prints a hint about the failed jobs. If there is no such hint, it reports the first
// job that did not use its GPU.
func (a *app) hintAfterWait(c *client.Client, views []*wire.JobView) {
	var failed []*wire.Job
	for _, view := range views {
		if view != nil && view.Job.State == model.JobFailed.String() {
			failed = append(failed, &view.Job)
		}
	}
	if text := a.hints(c).FailureHint(a.ctx, failed...); text != "" {
		a.hint(text)
		return
	}
	if at := slices.IndexFunc(views, func(v *wire.JobView) bool { return v != nil && diagnosis.UnusedGPUHint(&v.Job) != "" }); at >= 0 {
		a.hint(diagnosis.UnusedGPUHint(&views[at].Job))
	}
}

// hintForService prints a hint about why the latest job of a service failed. Call it when the
// service has failed to start.
func (a *app) hintForService(c *client.Client, s *wire.Service) {
	if s.Job == "" {
		return
	}
	if last, err := c.Job(a.ctx, s.Job); err == nil {
		a.hint(a.hints(c).FailureHint(a.ctx, last))
	}
}

// jobCommand matches a command about a job or an array, up to its ID.
var jobCommand = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\brc ([a-z]+)( (?:-[a-z-]+ )*'?[ja]-[0-9])`) })

// withScope adds --context and --as of the command line to the commands in a message. Without them, the same ID
// is a job of another cluster, or the command is refused.
func (a *app) withScope(text string) string {
	if a.line == nil {
		return text
	}
	given := map[string]string{}
	for _, step := range a.line.Path {
		if f := step.Flag; f != nil && (f.Name == "context" || f.Name == "as") {
			given[f.Name] = " --" + f.Name + " " + textfmt.ShellWord(a.line.Value(step).String())
		}
	}
	if len(given) == 0 {
		return text
	}
	return jobCommand().ReplaceAllStringFunc(text, func(command string) string {
		parts := jobCommand().FindStringSubmatch(command)
		flags := given["context"]
		if given["as"] != "" && verbHasFlag(parts[1], "as") {
			flags += given["as"]
		}
		return "rc " + parts[1] + flags + parts[2]
	})
}

// verbHasFlag builds a parser, because that of the command line may know only its own verb.
func verbHasFlag(verb, flag string) bool {
	parser, err := newParser(&cli{}, verb, io.Discard, io.Discard)
	return err == nil && slices.ContainsFunc(parser.Model.Children, func(n *kong.Node) bool {
		return n.Name == verb && slices.ContainsFunc(n.Flags, func(f *kong.Flag) bool { return f.Name == flag })
	})
}
