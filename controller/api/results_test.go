package api

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

const (
	listResultsRoute  = "GET /v1/jobs/{id}/results"
	layersRoute       = "GET /v1/jobs/{id}/layers"
	readResultsRoute  = "GET /v1/jobs/{id}/results/{bundle}/{sum}"
	saveRoute         = "POST /v1/jobs/{id}/save"
	awaitSaveRoute    = "GET /v1/jobs/{id}/save"
	beginResultsRoute = "POST /v1/jobs/{id}/uploads"
	putResultsRoute   = "PUT /v1/jobs/{id}/uploads/{bundle}/objects/{sum}"
	storeResultsRoute = "POST /v1/jobs/{id}/uploads/{bundle}/store"
	reportRoute       = "POST /v1/jobs/{id}/results"

	// submitResults is a request body that submits a job on box:gpu1 with the result path
	// "planted". Tests search responses for that word, because only the job's owner may see the
	// path.
	submitResults = `{"submitter":"ann@box","device_id":"box:gpu1","command":["train"],"results":["planted"]}`
)

// firstResults and secondResults are the manifests (file lists) of two versions of a job's results,
// both with the content sampleObject. manifests maps IDs to all test manifests.
var (
	firstResults, secondResults = resultsManifest(1), resultsManifest(2)

	manifests = map[string]string{sampleID: sampleManifest, idOf(firstResults): firstResults, idOf(secondResults): secondResults, idOf(listedResults): listedResults}
)

func resultsManifest(objects int) string {
	data := slices.Repeat([]bundle.Ref{{Sum: sampleSum, Size: int64(len(sampleObject))}}, objects)
	return string(bundle.Manifest{Data: data, Results: true}.Encode())
}

func idOf(manifest string) string { return bundle.SumOf([]byte(manifest)).String() }

func (n *node) MissingBundles(_ context.Context, owner string, ids []bundle.Sum) ([]bundle.Sum, error) {
	if object, err := n.use(owner, sampleSum, nil, nil); object != nil || err != nil {
		return nil, err
	}
	return ids, nil
}

// allowResults upgrades the controllers and the host to a version that stores jobs' result files.
func (c *cluster) allowResults() {
	c.t.Helper()
	c.protocol = wire.AgentProtocol
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelResults})
	c.must(&command.FeatureRaise{Level: command.LevelResults})
	c.register()
}

// withResults runs f in a cluster that stores job results. f's argument n is a follower, and the
// token "rc_box" authenticates the agent of the host box.
func withResults(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowResults()
		c.token("rc_box", "box", model.RoleAgent, 0)
		f(t, c, c.nodes["c2"])
	})
}

// wantUpload finishes j-1, and then runs j-3 to completion on the freed GPU, so that the cluster
// expects the host box to upload j-3's results. owner is the token that submits j-3. j-2 must
// already have been assigned a device, so that j-3's lease (its allocation of the GPU) has the
// number 3.
func (c *cluster) wantUpload(owner string) {
	c.t.Helper()
	c.allowResults()
	c.finish(1, model.EndExited, 0, "")
	c.nodes["c1"].submitAs(owner, submitResults)
	c.runMember(3, "", 0)
}

// report tells the cluster how the upload of a job's results ended, as the host of its last attempt
// would. fields holds additional JSON fields.
func (n *node) report(job uint64, request uint32, fields string) {
	n.cluster.t.Helper()
	body := fmt.Sprintf(`{"lease":%d,"request":%d,%s}`, n.cluster.job(job).Work.Run.Lease, request, fields)
	n.wants(200, "POST", "/v1/jobs/"+model.JobID(job)+"/results", workerToken, body)
}

// storeResults uploads and reports results as a host does.
func (n *node) storeResults(job uint64, request uint32, manifest string) {
	n.cluster.t.Helper()
	path, query := "/v1/jobs/"+model.JobID(job)+"/uploads", fmt.Sprintf("?lease=%d&request=%d", n.cluster.job(job).Work.Run.Lease, request)
	state := fetchAs[wire.BundleState](n, workerToken, "POST", path+query, manifest)
	for _, sum := range state.Missing {
		n.wants(200, "PUT", path+"/"+state.ID+"/objects/"+sum+query, workerToken, sampleObject)
	}
	if !fetchAs[wire.BundleState](n, workerToken, "POST", path+"/"+state.ID+"/store"+query, "").Stored {
		n.cluster.t.Fatal("the results are not stored")
	}
	n.report(job, request, `"bundle":{"id":"`+state.ID+`","files":1,"bytes":999}`)
}

// produce submits a job as the user ann@box, runs it to completion, and stores manifest as the list
// of its result files.
func (n *node) produce(manifest string) {
	n.cluster.t.Helper()
	job, _ := model.ParseJobID(n.submit(submitResults).ID)
	n.cluster.runMember(job, "", 0)
	n.storeResults(job, 0, manifest)
}

// wants sends a request, checks the response status, and returns the body.
func (n *node) wants(status int, method, path, token, body string) string {
	n.cluster.t.Helper()
	resp, raw := n.do(method, path, token, body)
	if resp.StatusCode != status {
		n.cluster.t.Fatalf("%s %s: %d %s, want %d", method, path, resp.StatusCode, raw, status)
	}
	return raw
}

// refuses sends a request, checks that it fails with code, and returns the error message.
func (n *node) refuses(code command.Code, method, path, token, body string) string {
	t := n.cluster.t
	t.Helper()
	got := decode[wire.Error](t, n.wants(refuse(string(code), "").status, method, path, token, body))
	if got.Code != string(code) {
		t.Fatalf("%s %s: %+v, want %s", method, path, got, code)
	}
	return got.Message
}

// work returns the state of a job's result files, as a read-only user who is not the owner sees it.
func (n *node) work(id string) wire.Work {
	n.cluster.t.Helper()
	return *fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/"+id, "").Job.Work
}

func wantSame[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// objectOf returns the URL path for downloading sampleObject from one job's results on behalf of
// another job. source is the ID of the job that produced the files, reader is the ID of the job
// that uses them as input, and manifest is their file list.
func objectOf(reader, source, manifest string) string {
	return "/v1/jobs/" + reader + "/results/" + idOf(manifest) + "/" + sampleSum.String() + "?of=" + source
}

func TestTheOwnerReadsTheResultsOfAFinishedJob(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitResults)
		wantSame(t, n.wants(200, "GET", "/v1/jobs/j-1/layers", "rc_box", ""), `{"layers":[]}`+"\n")
		c.runMember(1, "", 3)
		wantSame(t, n.work("j-1"), wire.Work{Hosts: []string{"box"}, Uploading: true})
		wantSame(t, fetchAs[model.Layer](n, clientToken, "GET", "/v1/jobs/j-1/results", "").Parts, []model.LayerPart{})

		n.storeResults(1, 0, firstResults)
		at := wireTime(c.job(1).Work.Stored.AtMS)
		stored := &wire.StoredResults{Files: 1, Bytes: 8, Attempt: 1, At: at, Complete: true, Until: new(at.Add(bundle.Retention))}
		wantSame(t, n.work("j-1"), wire.Work{Hosts: []string{"box"}, Stored: stored})
		wantSame(t, fetchAs[model.Layer](n, clientToken, "GET", "/v1/jobs/j-1/results", "").Parts, []model.LayerPart{{Job: "j-1", Bundle: idOf(firstResults), Attempt: 1}})
		wantSame(t, n.wants(200, "GET", objectOf("j-1", "", firstResults), clientToken, ""), sampleObject)

		n.refuses(wire.CodeResultsChanged, "GET", objectOf("j-1", "", secondResults), clientToken, "")
		for _, path := range []string{
			"/v1/jobs/j-9/results", objectOf("j-9", "", firstResults), objectOf("j-1", "j-9", firstResults),
			"/v1/jobs/j-1/results/" + idOf(firstResults) + "/" + sampleID,
		} {
			n.refuses(wire.CodeNotFound, "GET", path, clientToken, "")
		}
		n.refuses(wire.CodeNotFound, "GET", "/v1/jobs/j-9/layers", "rc_box", "")
		for code, err := range map[command.Code]error{wire.CodeBundleLost: ErrBundleLost, wire.CodeNotReady: context.DeadlineExceeded} {
			c.shelf.set(func() { c.shelf.err = err })
			n.refuses(code, "GET", objectOf("j-1", "", firstResults), clientToken, "")
		}
	})
}

// submits returns a request body for each route that submits jobs, as ann@box and with the given
// JSON fields added. The "again" routes rerun j-1 and a-2.
func submits(fields string) map[string]string {
	job := submitAfter(fields)
	return map[string]string{
		"/v1/jobs": job, "/v1/jobs:batch": `{"jobs":[` + job + `]}`, "/v1/arrays": arrayOf(job),
		"/v1/jobs/j-1/again": ofAnn(fields), "/v1/arrays/a-2/again": arrayChanges(fields, ""),
	}
}

func TestEverySubmitChecksItsSources(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		refused := func(code command.Code, fields string) {
			t.Helper()
			for path, body := range submits(fields) {
				n.refuses(code, "POST", path, clientToken, body)
			}
		}
		onFirst := strings.NewReplacer("gpu1", "gpu0").Replace
		n.submit(onFirst(submitTrue))
		n.submitArray(rangeOf(onFirst(submitTrue), 2))
		c.nodes["c1"].heldLevel = command.LevelBundles
		refused(command.FeatureRefused, `"results":["out"]`)
		c.nodes["c1"].heldLevel = 0

		c.allowResults()
		n.submit(submitResults) // j-4
		c.runMember(4, "", 0)
		n.report(4, 0, `"unsaved":"deleted"`)
		refused(command.SourceGone, `"from":["j-4"]`)
		refused(command.NoResults, `"from":["j-1"]`)
		n.submitAs(otherToken, submitResults) // j-5
		refused(command.NotJobOwner, `"from":["j-5"]`)

		var arrays []string
		for _, size := range append(slices.Repeat([]int{model.MaxMembers}, 5), 2) {
			arrays = append(arrays, n.submitArray(rangeOf(submitResults, size)).ID)
		}
		refused(command.LimitExceeded, `"from":["`+strings.Join(arrays, `","`)+`"]`)
	})
}

func TestOnlyTheOwnerSeesNamesAndContents(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.produce(firstResults)
		n.submit(strings.Replace(submitResults, "{", `{"from":["j-1"],`, 1))
		n.submitArray(arrayOf(submitResults))
		wantSame(t, fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job.Results, []string{"planted"})
		c.token("rc_named", "ann@box", model.RoleClient, 0)
		for _, r := range newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil).routes() {
			method, path, _, _ := sample(r)
			if method != "GET" || path == "/v1/backup" {
				continue
			}
			for _, token := range []string{otherToken, "rc_named", viewerToken, adminToken} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				resp, err := n.try(ctx, method, path, token, "")
				if err == nil {
					raw, _ := io.ReadAll(resp.Body) // some responses do not end
					_ = resp.Body.Close()
					for _, private := range []string{"planted", sampleObject, idOf(firstResults)[:16]} {
						if strings.Contains(string(raw), private) {
							t.Errorf("%s gets %q from %s", token, private, path)
						}
					}
				}
				cancel()
			}
		}

		// Knowing the ID of ann's stored results must not let another user read them, whether as
		// the input of a new job or by downloading them on behalf of the user's own job.
		asFiles := submitAfter(`"bundle":{"id":"` + idOf(firstResults) + `"}`)
		for _, token := range []string{otherToken, "rc_named", adminToken} {
			n.refuses(wire.CodeBundleMissing, "POST", "/v1/jobs", token, asFiles)
			n.refuses(command.NotJobOwner, "POST", "/v1/jobs", token, submitAfter(`"resume":"j-1"`))
			own := fetchAs[wire.Job](n, token, "POST", "/v1/jobs", submitResults)
			n.refuses(wire.CodeForbidden, "GET", objectOf(own.ID, "j-1", firstResults), token, "")
			n.refuses(wire.CodeResultsChanged, "GET", objectOf(own.ID, "", firstResults), token, "")
		}
		n.refuses(command.NotJobOwner, "GET", objectOf("j-1", "", firstResults)+"&submitter=bob", clientToken, "")
	})
}

func TestAHostReadsOnlyTheResultsOfItsJobsAndTheirSources(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.produce(firstResults)
		n.produce(secondResults)
		n.step("PUT", objectPath, clientToken, "ann@box", sampleObject)
		reader := strings.Replace(submitBundle, "{", `{"from":["j-1"],`, 1)
		wantSame(t, n.submit(reader).From, []string{"j-1"}) // j-3
		n.submit(reader)                                    // j-4 is queued
		wantSame(t, fetchAs[wire.Layers](n, "rc_box", "GET", "/v1/jobs/j-3/layers", ""),
			wire.Layers{Layers: []model.Layer{{Source: "j-1", From: "j-1", Parts: []model.LayerPart{{Job: "j-1", Bundle: idOf(firstResults), Attempt: 1}}}}})
		wantSame(t, n.wants(200, "GET", objectOf("j-3", "j-1", firstResults), "rc_box", ""), sampleObject)
		if until := n.work("j-1").Stored.Until; until != nil {
			t.Errorf("results that a job needs are kept until %s", until)
		}

		for path, code := range map[string]command.Code{
			objectOf("j-3", "j-2", secondResults):        wire.CodeForbidden,
			objectOf("j-3", "j-1", secondResults):        wire.CodeResultsChanged,
			objectOf("j-1", "", firstResults):            wire.CodeForbidden,
			objectOf("j-4", "j-1", firstResults):         wire.CodeForbidden,
			"/v1/jobs/j-4/layers":                        wire.CodeForbidden,
			"/v1/jobs/j-2/bundle/" + idOf(secondResults): wire.CodeForbidden,
			"/v1/jobs/j-3/bundle/" + idOf(secondResults): wire.CodeNotFound,
		} {
			n.refuses(code, "GET", path, "rc_box", "")
		}
		c.runMember(3, "", 0)
		n.refuses(wire.CodeForbidden, "GET", objectOf("j-3", "j-1", firstResults), "rc_box", "")
		c.lead("")
		n.wants(200, "GET", objectOf("j-4", "j-1", firstResults), "rc_box", "")
	})
}

func TestEvictedSourcesAreStoredAgain(t *testing.T) {
	for path, body := range submits(`"from":["j-1"]`) {
		withResults(t, func(t *testing.T, c *cluster, n *node) {
			n.produce(firstResults)
			n.submitArray(arrayOf(strings.Replace(submitTrue, "gpu1", "gpu0", 1)))
			c.shelf.set(func() { c.shelf.objects, c.shelf.err = nil, context.DeadlineExceeded })
			n.refuses(wire.CodeNotReady, "POST", path, clientToken, body)
			c.shelf.set(func() { c.shelf.err = nil })
			n.wants(201, "POST", path, clientToken, body)
			wantSame(t, n.work("j-1"), wire.Work{Hosts: []string{"box"}, Uploading: true})
			wantSame(t, fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/j-6", "").Job.Gates, []string{wire.WaitResults})
			n.storeResults(1, 0, firstResults)
			wantSame(t, c.job(6).Gates, 0)
		})
	}
}

func TestAJobIsResumedWithItsResults(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitResults)
		c.runMember(1, "", 1)
		n.report(1, 0, `"unsaved":"too_large"`)
		job := fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-1/again", ofAnn(`"resume":true`))
		if job.Resume != "j-1" || !slices.Equal(job.Results, []string{"planted"}) {
			t.Errorf("%+v", job)
		}
		wantSame(t, fetchAs[wire.Layers](n, "rc_box", "GET", "/v1/jobs/j-2/layers", "").Layers,
			[]model.Layer{{Source: "j-1", Own: true, Parts: []model.LayerPart{{Job: "j-1", Directory: 1, Results: []string{"planted"}, Lease: c.job(1).Work.Run.Lease, Attempt: 1}}}})
		if third := n.again("j-2", `"no_results":true`); third.Resume != 0 || third.Results != nil || !third.NoResults {
			t.Errorf("%+v", third.JobSpec)
		}
	})
}

func TestAgainWaitsForItsSourcesAsBefore(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitResults)
		n.submit(submitResults)
		n.submit(submitAfter(`"from":["j-2","j-1"],"after_any":["j-2"]`))
		first, second := model.Dependency{Job: 1}, model.Dependency{Job: 2, Any: true}
		wantSame(t, n.again("j-3", "").From, []model.Dependency{second, first})
		wantSame(t, n.again("j-3", `"after":["j-2"]`).From, []model.Dependency{{Job: 2}, first})
		wantSame(t, n.again("j-3", `"from":["j-1"]`).After, []model.Dependency{first})
	})
}

// membersOf returns the parsed CSV file that the host of job id receives when the job uses a job
// array's results as input. The file has one row for each job in the array.
func (n *node) membersOf(id string) [][]string {
	t := n.cluster.t
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(fetchAs[wire.Layers](n, "rc_box", "GET", "/v1/jobs/"+id+"/layers", "").Members)).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

func TestTheTableOfMembersHasTheirValuesAndStates(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(`{"each":[{"name":"text","values":["a,b","say \"hi\"\nagain"]},{"name":"state","values":["x"]}],"job":` + submitResults + `}`)
		n.submitArray(`{"each":[{"name":"lr","values":["1"]},{"name":"text","values":[" c","d"]}],"job":` + submitResults + `}`)
		n.submit(submitAfter(`"from":["a-1","a-3"],"after_any":["a-1","a-3"]`))
		n.wants(200, "POST", "/v1/jobs/j-4/kill", clientToken, ofAnn(""))
		for i, code := range []int32{0, 7, 0} {
			c.runMember(uint64(i+1), "", code)
			n.storeResults(uint64(i+1), 0, firstResults)
		}
		wantSame(t, n.membersOf("j-5"), [][]string{
			{"job", "array", "state", "exit_code", "text", "each.state", "lr"},
			{"j-1", "a-1", "succeeded", "0", "a,b", "x", ""},
			{"j-2", "a-1", "failed", "7", "say \"hi\"\nagain", "x", ""},
			{"j-3", "a-3", "succeeded", "0", " c", "", "1"},
			{"j-4", "a-3", c.job(4).State.String(), "", "d", "", "1"},
		})
		var paths []string
		for _, layer := range fetchAs[wire.Layers](n, "rc_box", "GET", "/v1/jobs/j-5/layers", "").Layers {
			paths = append(paths, layer.Path)
		}
		wantSame(t, paths, []string{"from/j-1", "from/j-2", "from/j-3"})
		n.wants(200, "GET", objectOf("j-5", "j-2", firstResults), "rc_box", "")
		wantSame(t, n.members("a-1", "").Members[1].Work.Stored.Files, 1)
	})
}

func TestATableOfMembersThatIsTooLargeHasNoValues(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const members = 300
		large := `{"name":"text","values":["` + strings.Repeat("a", maxMembersTable/(members-5)) + `"]},`
		n.submitArray(strings.Replace(rangeOf(submitResults, members), "[", "["+large, 1))
		reader := n.submit(submitAfter(`"from":["a-1"],"after_any":["a-1"]`))
		for job := range uint64(members) {
			c.finish(1+job, model.EndStartFailed, -1, "")
		}
		if rows := n.membersOf(reader.ID); len(rows) != 1+members || !slices.Equal(rows[0], memberColumns) {
			t.Errorf("%d rows with the columns %v", len(rows), rows[0])
		}
	})
}
