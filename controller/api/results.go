package api

import (
	"cmp"
	"context"
	"encoding/csv"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// resultsRoutes are the routes that read the result files that the controllers store for jobs.
func (s *server) resultsRoutes() []route {
	submitter := parameter{"submitter", "the submitter of the job; without it, only the token is checked", ""}
	return []route{
		{
			pattern: "GET /v1/jobs/{id}/results", role: model.RoleClient, show: (*view).storedResults, edge: true, class: quick,
			summary:  "List the bundles with the stored results of your job, one for each of its hosts.",
			query:    []parameter{submitter, {"version", "all: include bundles of files outside the result paths; saved: list the bundles from the last rc save instead", ""}},
			response: model.Layer{}, codes: ownedCodes(),
		}, {
			pattern: "GET /v1/hosts/{id}/results", role: model.RoleViewer, show: (*view).unstoredResults,
			summary:  "List the jobs with results that only this host has: first the needed ones, then by size.",
			response: []wire.UnstoredResults{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "GET /v1/jobs/{id}/results/size", role: model.RoleViewer, write: s.resultsSize, unlogged: true, class: quick,
			summary:  "Show the size and expiration time of a job's results on its hosts.",
			response: wire.HostResults{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "GET /v1/jobs/{id}/layers", role: model.RoleAgent, show: (*view).layers, edge: true, class: quick,
			summary:  "List the earlier results that a job starts with. Restricted to the job's host.",
			response: wire.Layers{}, codes: ownedCodes(),
		}, {
			pattern: "GET /v1/jobs/{id}/results/{bundle}/{sum}", role: model.RoleClient, hosts: true, read: within(s.readers, s.resultsObject), edge: true, class: exempt,
			summary: "Read an object of the stored results of a job, or of one of its sources. The manifest is the object with the ID of the " +
				"bundle. Restricted to the job's owner and, until the job finishes, its host.",
			query:    []parameter{{"of", "the rank or the source that has stored the bundle; by default the job itself", ""}, submitter},
			response: contentType(wire.ObjectMediaType),
			codes:    ownedCodes(wire.CodeResultsChanged, wire.CodeBundleLost, wire.CodeNotReady),
		},
	}
}

func (v *view) storedResults(r *http.Request, who auth.Identity) (any, error) {
	job, err := v.jobWithFiles(r, who)
	if err != nil {
		return nil, err
	}
	return v.storedLayer(job, r.URL.Query().Get("version"))
}

// storedLayer lists the bundles of one version of a job's stored results.
func (v *view) storedLayer(job *model.Job, version string) (model.Layer, error) {
	layer := v.ResultsOf(job)
	switch version {
	case "":
	case "all":
		layer.Parts = append(layer.Parts, partsOf(v.Ranks(job), restVersion, model.PartRest)...)
	case "saved":
		layer.Parts = append(partsOf(v.Ranks(job), savedVersion, model.PartPaths), partsOf(v.Ranks(job), savedRestVersion, model.PartRest)...)
	default:
		return model.Layer{}, badRequest("version is %.40q; use all or saved, or omit it", version)
	}
	layer.Parts = append([]model.LayerPart{}, layer.Parts...) // never null
	return layer, nil
}

// partsOf lists the stored bundles (sets of files) that hold a job's results, latest attempt first.
// ranks is the job itself or, for a multi-node job, one job per host. The versionOf argument
// selects which version of each job's results to list. Each returned element has its Part field set
// to part.
func partsOf(ranks []*model.Job, of versionOf, part model.Part) (parts []model.LayerPart) {
	for _, j := range ranks {
		if version, _ := of(new(j.WorkState())); version != nil && version.Bundle != nil {
			parts = append(parts, model.LayerPart{Job: j.ID(), Bundle: version.Bundle.ID, Part: part, Attempt: version.Attempt})
		}
	}
	slices.SortStableFunc(parts, func(a, b model.LayerPart) int { return cmp.Compare(b.Attempt, a.Attempt) })
	return parts
}

func (v *view) layers(r *http.Request, who auth.Identity) (any, error) {
	job, err := v.jobWithFiles(r, who)
	if err != nil {
		return nil, err
	}
	return wire.Layers{Layers: append([]model.Layer{}, v.Layers(job)...), Members: v.membersTable(job)}, nil
}

// maxMembersTable limits the size, in bytes, of the CSV file that lists a job array's jobs
// (wire.MembersFile). A larger file is regenerated without the columns for the array's parameters.
// Parameter values repeat in every row, so even a small array could otherwise exhaust a
// controller's memory.
const maxMembersTable = 16 << 20

// memberColumns are the first columns of the CSV table that lists a job array's jobs
// (wire.MembersFile).
var memberColumns = []string{"job", "array", "state", "exit_code"}

// membersTable returns the CSV file (wire.MembersFile) that a job receives if it uses the results
// of job arrays as input. reader is that job, and the file lists the jobs in those arrays. It
// returns "" if reader uses no array's results.
func (v *view) membersTable(reader *model.Job) string {
	arrays := slices.DeleteFunc(slices.Clone(reader.From), func(d model.Dependency) bool { return !d.Array })
	if len(arrays) == 0 {
		return ""
	}
	text := v.membersCSV(reader, arrays, v.axisNames(arrays))
	if len(text) > maxMembersTable {
		return v.membersCSV(reader, arrays, nil)
	}
	return text
}

// axisNames returns the distinct names of the parameters (axes) that the given job arrays vary.
func (v *view) axisNames(arrays []model.Dependency) (names []string) {
	for _, d := range arrays {
		a := v.Array(d.Job)
		if a == nil || a.Template == nil {
			continue
		}
		for _, axis := range a.Template.Each {
			if !slices.Contains(names, axis.Name) {
				names = append(names, axis.Name)
			}
		}
	}
	return names
}

// membersCSV formats a CSV table of the jobs in arrays whose results the job reader uses as input.
// It has one extra column for each array parameter in names. It stops early, and returns an
// incomplete table, once the text exceeds maxMembersTable.
func (v *view) membersCSV(reader *model.Job, arrays []model.Dependency, names []string) string {
	var text strings.Builder
	w, row := csv.NewWriter(&text), slices.Clone(memberColumns)
	for _, name := range names {
		if slices.Contains(memberColumns, name) {
			name = "each." + name
		}
		row = append(row, name)
	}
	_ = w.Write(row) // a Builder does not fail
	for _, d := range arrays {
		for _, j := range v.RowsRead(reader, d) {
			if text.Len() > maxMembersTable {
				return text.String()
			}
			code := ""
			if j.ExitCode != nil {
				code = strconv.Itoa(int(*j.ExitCode))
			}
			clear(row)
			copy(row, []string{j.ID(), d.ID(), j.State.String(), code})
			for _, value := range j.Values() {
				if i := slices.Index(names, value.Key); i >= 0 {
					row[len(memberColumns)+i] = value.Value
				}
			}
			_ = w.Write(row)
		}
	}
	w.Flush()
	return text.String()
}

// resultsObject serves one object (a piece of file data, or the list of files) from a job's stored
// results.
func (s *server) resultsObject(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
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

// jobWithResults authorizes a download of result files, and returns the job that produced them.
func (v *view) jobWithResults(r *http.Request, who auth.Identity) (*model.Job, error) {
	reader, err := v.jobWithFiles(r, who)
	if err != nil {
		return nil, err
	}
	source, err := v.exactJob(cmp.Or(r.URL.Query().Get("of"), reader.ID()))
	switch {
	case err != nil:
		return nil, err
	case !v.MayRead(reader, source):
		return nil, refuse(wire.CodeForbidden, "job %s does not start with the results of %s; read them as those of %[2]s", reader.ID(), source.ID()).
			with(steps.ShowSelf)
	case !v.mayReadBundle(who, reader, source, r.PathValue("bundle")):
		return nil, refuse(wire.CodeResultsChanged, "these are not the last results that job %s has stored; list them again", source.ID())
	}
	return source, nil
}

// mayReadBundle reports whether the caller may download the bundle with the given id, one stored
// version of the result files that the job source produced. The latest version is always allowed,
// and the owner may download any version that is still recorded. A host may download another
// version only if the job that it runs, reader, uses that version as input.
func (v *view) mayReadBundle(who auth.Identity, reader, source *model.Job, id string) bool {
	if storedID(source) == id {
		return true
	}
	if who.Role != model.RoleAgent {
		return slices.ContainsFunc(source.Work.Bundles(), func(b *model.Bundle) bool { return b.ID == id })
	}
	return slices.ContainsFunc(v.Layers(reader), func(l model.Layer) bool {
		return slices.ContainsFunc(l.Parts, func(p model.LayerPart) bool { return p.Bundle == id && p.Job == source.ID() })
	})
}

// storedID returns the bundle ID of a job's latest stored results, or "" if there are none.
func storedID(j *model.Job) string {
	if j.Work == nil || j.Work.Stored == nil || j.Work.Stored.Bundle == nil {
		return ""
	}
	return j.Work.Stored.Bundle.ID
}

// findEvicted handles submitted jobs that use earlier jobs' results as input. It sets body.Evicted
// to the IDs of any such results that the controllers no longer store, so that the hosts that
// produced them upload them again.
func (s *server) findEvicted(ctx context.Context, who auth.Identity, body *command.JobEnqueue) error {
	specs := slices.Clip(body.Jobs)
	for _, number := range body.Resumes {
		specs = append(specs, model.JobSpec{Submitter: specs[0].Submitter, Resume: number})
	}
	if !slices.ContainsFunc(specs, func(spec model.JobSpec) bool { return spec.HasSources() }) {
		return nil
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return err
	}
	for owner, ids := range v.storedSources(who, specs) {
		missing, err := s.backend.MissingBundles(ctx, owner, ids)
		if err != nil {
			return bundleError(err)
		}
		for _, id := range missing {
			body.Evicted = append(body.Evicted, id.String())
		}
	}
	return nil
}

// storedSources returns the bundle IDs of the stored results that the jobs in specs use as input,
// grouped by owner. It considers only the results of finished jobs. It skips other users' jobs,
// because the state machine rejects a submission that uses their results.
func (v *view) storedSources(who auth.Identity, specs []model.JobSpec) map[string][]bundle.Sum {
	ids, seen := map[string][]bundle.Sum{}, map[uint64]bool{}
	for i := range specs {
		for _, j := range v.SourceJobs(&specs[i]) {
			if seen[j.Number] || !j.State.Terminal() || !j.OwnedBy(who.Scope, specs[i].Submitter) {
				continue
			}
			seen[j.Number] = true
			for _, b := range j.Work.Bundles() {
				if id, err := bundle.ParseSum(b.ID); err == nil {
					ids[j.OwnerKey()] = append(ids[j.OwnerKey()], id)
				}
			}
		}
	}
	return ids
}
