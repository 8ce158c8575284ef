package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/codec"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	// maxPageViews limits the views and layers in a page, in bytes. A view usually has 2 KiB.
	maxPageViews = 4 << 20
	// gatherTime limits how long a page waits for hosts and controllers that are slow but not silent.
	gatherTime = time.Minute
)

func (s *server) pageRoutes() []route {
	return []route{{
		pattern: "POST /v1/results/read", role: model.RoleClient, read: s.limitPages(s.servePage),
		summary: "List and read the results of many of your jobs, from their hosts and from the controllers. The format is internal to rc.",
		request: wire.ResultsPageRequest{}, response: contentType(wire.ObjectMediaType),
		codes: []command.Code{wire.CodeBodyTooLarge, wire.CodeNotReady},
	}}
}

// servePage responds with a page of results. The leader builds it, because only the leader is
// connected to the hosts.
func (s *server) servePage(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	c, err := readCall(w, r, who, wire.MaxBody)
	if err != nil {
		return err
	}
	if s.internal {
		return s.writeForwarded(w, r, c, s.buildPage)
	}
	rep, err := s.retry(w, r, c, s.buildPage)
	if errors.Is(err, error(errOutcomeUnknown)) {
		return refuse(wire.CodeNotReady, "the leader failed while it read the results; send the request again").with(steps.ShowStatus)
	}
	if err != nil {
		return err
	}
	if rep.status == http.StatusOK && len(rep.raw) <= wire.MaxPageBytes { // the most that a client unpacks
		rep.raw = s.downloads.PackResponse(w, r, rep.raw)
	}
	return s.send(w, rep)
}

// pageJob is a job in a page that the caller may read.
type pageJob struct {
	wire.ResultsQuery
	job    *model.Job
	answer *wire.JobResults
	// hostFull and storedFull become JobResults.Full. Different goroutines set them.
	hostFull, storedFull bool
}

func (j *pageJob) asksHost() bool  { return j.List || len(j.Files) > 0 }
func (j *pageJob) asksStore() bool { return j.Stored != "" || len(j.Objects) > 0 }

// buildPage authorizes each job of a request, and asks the hosts and the store concurrently.
func (s *server) buildPage(ctx context.Context, c *call) (reply, error) {
	var in wire.ResultsPageRequest
	if err := c.decode(&in); err != nil {
		return reply{}, err
	}
	named, err := checkPageRequest(&in)
	if err != nil {
		return reply{}, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return reply{}, err
	}
	by := submitterOf(c.who, in.Submitter)
	if by != "" && model.CheckSubmitter(by) != nil { // each refusal may quote it
		return reply{}, badRequest("the submitter is invalid; use the name under which you submit jobs")
	}
	answers, jobs := v.authorizePage(in.Jobs, c.who, by)
	s.recordRead(ctx, v, c.who, in.Fetch, by, jobs)

	// Divide the room left after the named files equally among the listings and the jobs that need
	// stored objects. Each host, and the store, pools the shares of its jobs.
	byHost, parts := v.pageHosts(jobs), int64(0)
	var stored []*pageJob
	for _, j := range jobs {
		if j.asksStore() {
			stored = append(stored, j)
		}
	}
	for _, there := range byHost {
		parts += countListings(there)
	}
	parts += int64(len(stored))
	share := (wire.MaxPageBytes - named) / max(parts, 1)

	defer progress.Busy(ctx, gatherTime)()
	gather, cancel := context.WithTimeout(ctx, gatherTime)
	defer cancel()
	var hosts sync.WaitGroup
	for host, there := range byHost {
		hosts.Go(func() { s.askHost(gather, host, there, share*countListings(there)) })
	}
	err = s.describePage(ctx, v, c.who, jobs)
	s.addStoredObjects(gather, v, c.who, stored, share*int64(len(stored)))
	hosts.Wait()
	if err != nil {
		return reply{}, err
	}
	if !s.backend.Leader().Self { // the streams to the hosts have broken, and the next leader has new ones
		return reply{}, raftnode.ErrNotLeader
	}
	for _, j := range jobs {
		j.answer.Full = j.answer.Full || j.hostFull || j.storedFull
	}
	raw, err := encodePage(answers)
	return reply{status: http.StatusOK, raw: raw, contentType: wire.ObjectMediaType, index: v.Index(), leader: s.NodeID}, err
}

// checkPageRequest validates a request, and returns the total size of the files that it names.
func checkPageRequest(in *wire.ResultsPageRequest) (named int64, _ error) {
	if in.Fetch == "" || len(in.Fetch) > wire.MaxFetchID {
		return 0, badRequest("fetch has %d bytes; use a random ID of 1 to %d", len(in.Fetch), wire.MaxFetchID)
	}
	if len(in.Jobs) > wire.MaxPageJobs {
		return 0, badRequest("the request has %d jobs; send at most %d at a time", len(in.Jobs), wire.MaxPageJobs)
	}
	names, seen := 0, map[uint64]bool{}
	for _, q := range in.Jobs {
		number, ok := model.ParseJobID(q.Job)
		if !ok || seen[number] {
			return 0, badRequest("job %.40q is invalid or repeated; name each job once, by its complete ID", q.Job)
		}
		seen[number] = true
		if _, known := storedVersions[q.Stored]; !known && q.Stored != "" {
			return 0, badRequest("stored is %.40q; use results, all or saved, or omit it", q.Stored)
		}
		if names += len(q.Files) + len(q.Objects); names > wire.MaxPageNames {
			return 0, badRequest("the request names more than %d files and objects; split it", wire.MaxPageNames)
		}
		for _, f := range q.Files {
			if f.Size < 0 || f.Size > wire.MaxPageBytes-named {
				return 0, badRequest("the sizes of the files are negative or exceed %d bytes; split the request", wire.MaxPageBytes)
			}
			named += f.Size
		}
	}
	return named, nil
}

// authorizePage returns an answer for each query, and the jobs that the caller owns. It refuses all
// other jobs, even to an administrator.
func (v *view) authorizePage(queries []wire.ResultsQuery, who auth.Identity, by string) (answers []wire.JobResults, jobs []*pageJob) {
	answers = make([]wire.JobResults, len(queries))
	for i, q := range queries {
		answers[i].Job = q.Job
		job, err := v.jobOfPage(q.Job)
		switch {
		case err != nil:
			answers[i].Refused = refusalOfJob(err)
		case !job.OwnedBy(who.Scope, by):
			answers[i].Refused = refusalOfJob(notOwnerOfFiles(job, who, by))
		default:
			jobs = append(jobs, &pageJob{ResultsQuery: q, job: job, answer: &answers[i]})
		}
	}
	return answers, jobs
}

// storedVersions maps each stored version to the version parameter of GET /v1/jobs/{id}/results.
var storedVersions = map[wire.StoredVersion]string{wire.StoredNamed: "", wire.StoredAll: "all", wire.StoredSaved: "saved"}

// describePage adds the requested views and layers, until they exceed maxPageViews.
func (s *server) describePage(ctx context.Context, v *view, who auth.Identity, jobs []*pageJob) error {
	room := wire.NewPageRoom(maxPageViews)
	full := false // once set, the remaining jobs are skipped, because encoding them is costly
	for _, j := range jobs {
		if j.View && !full {
			shown, err := json.Marshal(s.jobView(ctx, v, j.job, who))
			if err != nil {
				return err
			}
			if full = !room.Take(int64(len(shown))); !full {
				j.answer.View = shown
			}
		}
		if j.Stored != "" && !full {
			layer, err := v.storedLayer(j.job, storedVersions[j.Stored])
			if err != nil {
				return err
			}
			if full = !room.Take(int64(len(codec.MustMarshal(layer)))); !full {
				j.answer.Layer = &layer
			}
		}
		j.answer.Full = full && (j.View || j.Stored != "")
	}
	return nil
}

// encodePage returns the body of a response. It clears answers, to free their memory early.
func encodePage(answers []wire.JobResults) ([]byte, error) {
	messages := make([][]byte, len(answers))
	for i := range answers {
		var message bytes.Buffer
		if err := codec.WriteMessage(&message, &answers[i], wire.MaxJobResults); err != nil {
			return nil, err
		}
		messages[i], answers[i] = message.Bytes(), wire.JobResults{}
	}
	return bytes.Join(messages, nil), nil
}
