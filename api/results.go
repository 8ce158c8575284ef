package api

import (
	"cmp"
	"context"
	"encoding/csv"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/bundle"
	"rcd/model"
	"rcd/wire"
)

// resultsRoutes are the routes that read stored results.
func (s *server) resultsRoutes() []route {
	submitter := parameter{"submitter", "the submitter of the job; without it, only the token is checked", ""}
	return []route{
		{
			pattern: "GET /v1/jobs/{id}/results", role: model.RoleClient, show: (*view).storedResults, edge: true,
			summary: "List the bundles with the stored results of your job, one for each of its hosts.",
			query:   []parameter{submitter}, response: model.Layer{}, codes: ownedCodes(),
		}, {
			pattern: "GET /v1/jobs/{id}/layers", role: model.RoleAgent, show: (*view).layers, edge: true,
			summary:  "List the results with which a job starts. Only for its host.",
			response: wire.Layers{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "GET /v1/jobs/{id}/results/{bundle}/{sum}", role: model.RoleClient, hosts: true, read: within(s.readers, s.resultsObject), edge: true,
			summary: "Read an object of the stored results of a job, or of one of its sources. The manifest is the object with the ID of the " +
				"bundle. Only for the owner of the job, and for its host until it ends.",
			query:    []parameter{{"of", "the rank or the source that has stored the bundle; by default the job itself", ""}, submitter},
			response: contentType(wire.ObjectMediaType),
			codes:    ownedCodes(wire.CodeResultsChanged, wire.CodeBundleLost, wire.CodeNotReady),
		},
	}
}

func (v *view) storedResults(r *http.Request, who Identity) (any, error) {
	job, err := v.jobWithFiles(r, who)
	if err != nil {
		return nil, err
	}
	return v.ResultsOf(job), nil
}

func (v *view) layers(r *http.Request, who Identity) (any, error) {
	job, err := v.jobWithFiles(r, who)
	if err != nil {
		return nil, err
	}
	return wire.Layers{Layers: v.Layers(job), Members: v.membersTable(job.From)}, nil
}

// membersTable returns the content of wire.MembersFile for the sources of a job, or "" if none is an array.
func (v *view) membersTable(sources []model.Dependency) string {
	fixed := []string{"job", "array", "state", "exit_code"}
	rows := [][]string{slices.Clone(fixed)}
	for _, d := range sources {
		if !d.Array {
			continue
		}
		for _, j := range v.ArrayMembers(d.Job) {
			row := []string{j.ID(), d.ID(), j.State.String(), ""}
			if j.ExitCode != nil {
				row[len(row)-1] = strconv.Itoa(int(*j.ExitCode))
			}
			for _, value := range j.Values() {
				if slices.Contains(fixed, value.Key) {
					value.Key = "each." + value.Key
				}
				if !slices.Contains(rows[0], value.Key) {
					rows[0] = append(rows[0], value.Key)
				}
				row = padded(row, len(rows[0]))
				row[slices.Index(rows[0], value.Key)] = value.Value
			}
			rows = append(rows, row)
		}
	}
	if len(rows) == 1 {
		return ""
	}
	for i := range rows {
		rows[i] = padded(rows[i], len(rows[0]))
	}
	var text strings.Builder
	_ = csv.NewWriter(&text).WriteAll(rows) // a Builder does not fail
	return text.String()
}

func padded(row []string, length int) []string {
	return append(row, make([]string, length-len(row))...)
}

// resultsObject responds with an object of the results of a job.
func (s *server) resultsObject(w http.ResponseWriter, r *http.Request, who Identity) error {
	var sum bundle.Sum
	if err := cmp.Or(s.ifHalted(), sumIn(r, "sum", &sum)); err != nil {
		return err
	}
	source, err := s.allowedRead(r, func(v *view) (*model.Job, error) { return v.jobWithResults(r, who) })
	if err != nil {
		return err
	}
	return s.sendObject(w, r, source, r.PathValue("bundle"), sum)
}

// jobWithResults returns the job that has stored the bundle of a request, if the caller may read it.
func (v *view) jobWithResults(r *http.Request, who Identity) (*model.Job, error) {
	reader, err := v.jobWithFiles(r, who)
	if err != nil {
		return nil, err
	}
	source, err := v.exactJob(cmp.Or(r.URL.Query().Get("of"), reader.ID()))
	switch {
	case err != nil:
		return nil, err
	case !v.MayRead(reader, source):
		return nil, refuse(wire.CodeForbidden, "job %s does not start with the results of %s; read them as those of %[2]s", reader.ID(), source.ID())
	case storedID(source) != r.PathValue("bundle"):
		return nil, refuse(wire.CodeResultsChanged, "these are not the last results that job %s has stored; list them again", source.ID())
	}
	return source, nil
}

// storedID returns the ID of the bundle with the results of a job, or "".
func storedID(j *model.Job) string {
	if j.Work == nil || j.Work.Stored == nil || j.Work.Stored.Bundle == nil {
		return ""
	}
	return j.Work.Stored.Bundle.ID
}

// findEvicted sets Evicted in a submit, so that the hosts store these results again.
func (s *server) findEvicted(ctx context.Context, who Identity, body *command.JobEnqueue) error {
	bundles, ok := s.backend.(ResultsBackend)
	if !ok || !slices.ContainsFunc(body.Jobs, func(spec model.JobSpec) bool { return spec.HasSources() }) {
		return nil
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return err
	}
	for owner, ids := range v.storedSources(who, body.Jobs) {
		missing, err := bundles.MissingBundles(ctx, owner, ids)
		if err != nil {
			return bundleError(err)
		}
		for _, id := range missing {
			body.Evicted = append(body.Evicted, id.String())
		}
	}
	return nil
}

// storedSources returns the bundles of the sources that have ended, by owner. The lease table rejects those of others.
func (v *view) storedSources(who Identity, specs []model.JobSpec) map[string][]bundle.Sum {
	ids, seen := map[string][]bundle.Sum{}, map[uint64]bool{}
	for i := range specs {
		for _, j := range v.SourceJobs(&specs[i]) {
			id, err := bundle.ParseSum(storedID(j))
			if err == nil && !seen[j.Number] && j.State.Terminal() && j.OwnedBy(who.Scope, specs[i].Submitter) {
				ids[j.OwnerKey()], seen[j.Number] = append(ids[j.OwnerKey()], id), true
			}
		}
	}
	return ids
}
