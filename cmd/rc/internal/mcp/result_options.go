package mcp

import (
	"cmp"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// ResultOptions are the arguments of run and again for the files that a job writes, and for those of other jobs.
type ResultOptions struct {
	Results   []string `json:"results,omitempty" jsonschema:"Relative paths to store in the cluster when the job finishes, such as out."`
	NoResults *bool    `json:"no_results,omitempty" jsonschema:"Do not carry written files to the next attempt."`
	From      []string `json:"from,omitempty" jsonschema:"IDs of your jobs or arrays to wait for. The job starts with their results; ID:PATH selects one path."`
}

// withResults returns a request with the arguments.
func (in ResultOptions) withResults(o client.SubmitOptions) (client.SubmitOptions, error) {
	paths, badPath := joboption.ResultPaths("results", in.Results)
	from, badID := job.SourceIDs("from", in.From)
	o.Results, o.From, o.NoResults = paths, from, in.NoResults != nil && *in.NoResults
	return o, cmp.Or(badPath, badID)
}

// changeResults returns changes of a job with the arguments that are given. An empty list removes an option.
func (in ResultOptions) changeResults(o client.AgainOptions) (client.AgainOptions, error) {
	paths, badPath := job.Replacement("results", in.Results, joboption.ResultPaths)
	from, badID := job.Replacement("from", in.From, job.SourceIDs)
	o.Results, o.From, o.NoResults = paths, from, in.NoResults
	return o, cmp.Or(badPath, badID)
}

// resultsText returns sentences with the notes of a job, and with the state of its results after its end.
func resultsText(j *wire.Job, fetches bool) suggest.Message {
	var sentences []string
	for _, note := range describe.Notes(j) {
		sentences = append(sentences, "Note: "+note.Message)
	}
	var steps []suggest.Step
	if describe.StoresAtEnd(j) {
		sentences = append(sentences, "Results: "+describe.ResultsAtEnd(j))
		if rest := describe.RestText(j); rest != "" {
			sentences = append(sentences, "Outside its results paths: "+rest)
		}
		if !describe.NothingToFetch(j) {
			steps = append(steps, callStep("List or read them", "files", "job", j.ID))
			if !fetches {
				steps = append(steps, suggest.RC("In a shell, fetch them with", "fetch", j.ID))
			}
		}
	}
	return suggest.Text(strings.Join(sentences, ". ")).With(steps...)
}
