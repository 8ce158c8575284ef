package main

import (
	"os"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// resultsFlags are the flags of rc run and rc again for the files that a job writes, and for those of other jobs.
type resultsFlags struct {
	Results    []string `placeholder:"PATH" sep:"none" help:"Store result files under this path in the cluster when the job finishes. Repeatable."`
	NoResults  bool     `help:"Never store the job's result files, even if it is requeued."`
	From       []string `placeholder:"ID" sep:"none" help:"Wait for this job or array and start with its result files; ID:PATH selects one path. Repeatable."`
	Fetch      bool     `negatable:"" help:"Download the result files when the job finishes, like rc fetch."`
	Mirror     bool     `negatable:"" help:"Upload the project and previously downloaded results, run at the same path as on your machine, then download new results."`
	MirrorHome bool     `negatable:"" help:"Like --mirror, but also use your local home path on the host, so that ../data and ~/data work."`
}

var fetchAndDetach = suggest.Text("--fetch cannot be combined with --detach").
	With(suggest.Template("Wait for the job and fetch", "wait", "--fetch", "ID"), suggest.Template("Fetch later", "fetch", "ID"))

const (
	fetchNeedsFiles = "--fetch needs a job with a directory of its own; run rc init, or add --sync or --results"
	resultsAndNone  = "--results cannot be combined with --no-results"
	noWaitResults   = "--no-wait cannot be combined with --from or --resume, because the job must wait for the results; to limit the wait, use --timeout"
)

// parseResults checks the flags about results of rc run, and replaces their values by those for the API.
func (v *runCmd) parseResults() (err error) {
	refuse := func(text string) error { return &failure.Usage{Text: text} }
	switch {
	case v.Results != nil && v.NoResults:
		return refuse(resultsAndNone)
	case v.From != nil && v.In != "":
		return refuse("--in cannot be combined with --from; jobs in a hold start immediately, so copy the files with rc cp")
	case v.From != nil && v.NoWait:
		return refuse(noWaitResults)
	case v.Fetch && v.Detach:
		return failure.Misuse(fetchAndDetach)
	case v.Fetch && v.Sync == "" && v.Results == nil && v.From == nil:
		return refuse(fetchNeedsFiles)
	}
	if v.Results, err = joboption.ResultPaths("--results", v.Results); err != nil {
		return err
	}
	v.From, err = job.SourceIDs("--from", v.From)
	return err
}

// changeResults adds the flags about results to the changes of rc again. An empty value removes an option.
func (v *againCmd) changeResults(a *app, c *client.AgainOptions) (err error) {
	if c.Results, err = job.Replacement("--results", v.Results, joboption.ResultPaths); err != nil {
		return err
	}
	if c.From, err = job.Replacement("--from", v.From, job.SourceIDs); err != nil {
		return err
	}
	c.NoResults, c.Resume = ifGiven(a, "no-results", v.NoResults), v.Resume
	c.ResumeSaved = v.Saved
	refuse := func(text string) error { return &failure.Usage{Text: text} }
	readsEarlierJobs := c.From != nil && len(*c.From) > 0
	waits := v.Resume || readsEarlierJobs
	switch {
	case v.Saved && !v.Resume:
		return refuse("--saved selects the snapshot to resume from; add --resume")
	case v.NoResults && c.Results != nil && len(*c.Results) > 0:
		return refuse(resultsAndNone)
	case v.Fetch && v.Detach:
		return failure.Misuse(fetchAndDetach)
	case waits && v.In != "":
		return refuse("--in cannot be combined with --from or --resume; without --in, the job takes over the hold that --keep has made")
	case waits && v.NoWait:
		return refuse(noWaitResults)
	}
	return nil
}

// decideFetch sets a.fetches for the repeat of a job. Without a flag, the defaults of the project decide.
func (v *againCmd) decideFetch(a *app, earlier *wire.Job, mirrors bool) error {
	hasFiles := describe.HasDirectory(earlier) || v.Sync != "" || v.Mirror || v.MirrorHome || v.Results != nil || v.From != nil
	if v.Fetch && (!hasFiles || earlier.Service != "") {
		return &failure.Usage{Text: fetchNeedsFiles}
	}
	a.fetches = v.Fetch
	if !a.given("fetch") && !v.Detach && hasFiles {
		dir, _ := os.Getwd()
		defaults := project.Request{Dir: dir}
		_, _, _ = defaults.Apply(a.conf) // rc run reports what is wrong with the file
		impliedByMirror := mirrors && !defaults.Declines("fetch")
		a.fetches = defaults.Fetch || impliedByMirror
	}
	return nil
}
