package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/client"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// uploadSteps returns the HTTP requests with which a host uploads firstResults as j-1's results. It
// maps each route pattern to the request's method, path and body.
func uploadSteps(lease uint64, request uint32) map[string][3]string {
	path, query, id := "/v1/jobs/j-1/uploads", fmt.Sprintf("?lease=%d&request=%d", lease, request), idOf(firstResults)
	return map[string][3]string{
		beginResultsRoute: {"POST", path + query, firstResults},
		putResultsRoute:   {"PUT", path + "/" + id + "/objects/" + sampleSum.String() + query, sampleObject},
		storeResultsRoute: {"POST", path + "/" + id + "/store" + query, ""},
		reportRoute:       {"POST", "/v1/jobs/j-1/results", fmt.Sprintf(`{"lease":%d,"request":%d,"bundle":{"id":%q}}`, lease, request, id)},
	}
}

// notWanted checks that the cluster rejects every request of an upload of j-1's results, for the
// given lease and rc save request numbers, without adding a Raft log entry.
func (n *node) notWanted(lease uint64, request uint32) {
	n.cluster.t.Helper()
	before := n.cluster.machine.Index()
	for _, step := range uploadSteps(lease, request) {
		n.refuses(command.UploadNotWanted, step[0], step[1], "rc_box", step[2])
	}
	wantSame(n.cluster.t, n.cluster.machine.Index(), before)
}

// requeueFirst returns the running job j-1 to the queue.
func (n *node) requeueFirst() {
	n.cluster.t.Helper()
	n.wants(200, "POST", "/v1/jobs/j-1/requeue", clientToken, ofAnn(""))
	n.cluster.finish(1, model.EndKilled, 143, "")
}

func TestAHostUploadsOnlyWhileTheTableWantsIt(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.notWanted(1, 0) // rejected: j-1 does not exist yet
		n.submit(submitResults)
		n.notWanted(1, 0)
		c.start(1)
		n.notWanted(1, 0)
		n.notWanted(1, 1)

		n.requeueFirst()
		begin := uploadSteps(1, 0)[beginResultsRoute]
		n.wants(200, begin[0], begin[1], "rc_box", begin[2])
		n.notWanted(2, 0) // rejected: the second attempt (lease 2) has not started yet
		c.start(1)
		n.notWanted(1, 0)
		c.finish(1, model.EndExited, 0, "")
		n.notWanted(1, 0)
		n.storeResults(1, 0, secondResults)
		n.notWanted(2, 0)
		if storedID(c.job(1)) != idOf(secondResults) || n.work("j-1").Stored.Attempt != 2 {
			t.Errorf("%+v", c.job(1).Work.Stored)
		}
	})
}

func TestAFinishedJobWithoutResultPathsUploadsNothing(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.step("PUT", objectPath, clientToken, "ann@box", sampleObject)
		n.submit(submitBundle)
		c.runMember(1, "", 0)
		n.notWanted(1, 0)
		wantSame(t, n.work("j-1"), wire.Work{Hosts: []string{"box"}})
	})
}

func TestAReportIsAcceptedOnlyForResultsThatAQuorumStores(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitResults)
		c.runMember(1, "", 0)
		steps := uploadSteps(1, 0)
		report := steps[reportRoute]
		n.refuses(wire.CodeBundleMissing, report[0], report[1], "rc_box", report[2])
		n.step("PUT", objectPath, clientToken, "ann@box", sampleObject)
		c.shelf.set(func() { c.shelf.behind = true })
		n.refuses(wire.CodeBundleMissing, report[0], report[1], "rc_box", report[2])
		c.shelf.set(func() { c.shelf.behind = false })

		// The cluster must reject an uploaded project that a host presents as job results.
		// Otherwise the host could download any of the owner's uploads.
		n.refuses(wire.CodeBadRequest, "POST", steps[beginResultsRoute][1], "rc_box", sampleManifest)
		for _, id := range []string{sampleID, "out"} {
			n.refuses(wire.CodeBadRequest, report[0], report[1], "rc_box", strings.Replace(report[2], idOf(firstResults), id, 1))
		}
		n.refuses(wire.CodeBadRequest, report[0], report[1], "rc_box", strings.Replace(report[2], "{", `{"unsaved":"failed",`, 1))
		n.refuses(wire.CodeBadRequest, report[0], report[1], "rc_box", `{"lease":1,"unsaved":"host_lost"}`)
		wantSame(t, n.work("j-1"), wire.Work{Hosts: []string{"box"}, Uploading: true})

		n.wants(200, report[0], report[1], "rc_box", `{"lease":1}`)
		if stored := n.work("j-1").Stored; !stored.Complete || stored.Files != 0 || stored.Until != nil {
			t.Errorf("empty results are %+v", stored)
		}
	})
}

func TestAReportCanBeRepeated(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.token("rc_far", "far", model.RoleAgent, 0)
		n.submit(submitResults)
		c.runMember(1, "", 0)
		n.step("PUT", objectPath, clientToken, "ann@box", sampleObject)
		report, leader := uploadSteps(1, 0)[reportRoute], c.nodes["c1"]
		leader.propose.Store(always(raftnode.ErrOutcomeUnknown))
		n.refuses(wire.CodeOutcomeUnknown, report[0], report[1], "rc_box", report[2])
		leader.propose.Store(nil)

		before, lost := c.machine.Index(), func() error { return raftnode.ErrOutcomeUnknown }
		leader.after.Store(&lost)
		n.wants(200, report[0], report[1], "rc_box", report[2])
		wantSame(t, c.machine.Index(), before+1)
		n.refuses(command.UploadNotWanted, report[0], report[1], "rc_far", report[2])
		n.refuses(command.UploadNotWanted, report[0], report[1], "rc_box", uploadSteps(2, 0)[reportRoute][2])
	})
}

func TestEachErrorOfTheStoreHasACodeForAHost(t *testing.T) {
	all := []string{beginResultsRoute, putResultsRoute, storeResultsRoute, reportRoute}
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitResults)
		c.runMember(1, "", 0)
		for _, e := range []struct {
			err    error
			code   command.Code
			routes []string
		}{
			{ErrBundleTooLarge, wire.CodeBundleTooLarge, all[:1]},
			{ErrBundleShare, wire.CodeBundleShareUsed, all[:1]},
			{ErrBundleNoRoom, wire.CodeDiskFull, all[:3]},
			{ErrBundleMissing, wire.CodeBundleMissing, all},
			{context.DeadlineExceeded, wire.CodeNotReady, all},
		} {
			c.shelf.set(func() { c.shelf.err = e.err })
			for _, pattern := range e.routes {
				step := uploadSteps(1, 0)[pattern]
				n.refuses(e.code, step[0], step[1], "rc_box", step[2])
			}
		}
	})
}

func TestASaveReturnsWhenItsHostHasReported(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/jobs/j-1/save"
		n.submit(submitResults)
		token := c.startWithToken(1)
		for range 2 {
			wantSame(t, fetchAs[wire.Save](n, token, "POST", path, "", "Idempotency-Key", "once"), wire.Save{Request: 1})
		}
		changes := n.audits("").Changes
		if last := changes[len(changes)-1]; last.Action != "results.save" || last.Target != "j-1 lease=l-1" || last.ByJob != "j-1" {
			t.Errorf("the audit has %+v", last)
		}
		wantSame(t, fetchAs[wire.Save](n, token, "GET", path+"?request=1", ""), wire.Save{Request: 1})
		n.refuses(wire.CodeBadRequest, "GET", path+"?request=2", token, "")
		n.notWanted(1, 2)

		response, began := make(chan string), time.Now()
		go func() {
			_, raw := n.do("GET", path+"?request=1", token, "")
			response <- raw
		}()
		synctest.Wait()
		n.storeResults(1, 1, firstResults)
		stored := &wire.StoredResults{Files: 1, Bytes: 8, Attempt: 1, At: wireTime(c.job(1).Work.Stored.AtMS)}
		wantSame(t, decode[wire.Save](t, <-response).Stored, stored)
		if waited := time.Since(began); waited >= saveWait {
			t.Errorf("the report has not ended the wait of %s", waited)
		}
		n.notWanted(1, 1)

		n.wants(200, "POST", path, token, "")
		n.report(1, 2, `"unsaved":"changed"`)
		if message := n.refuses(wire.CodeSaveFailed, "GET", path+"?request=2", token, ""); !strings.Contains(message, model.UnsavedChanged.Text()) {
			t.Error(message)
		}
		wantSame(t, n.work("j-1"), wire.Work{Hosts: []string{"box"}, Stored: stored})

		n.wants(200, "POST", path, token, "")
		c.finish(1, model.EndExited, 0, "")
		n.refuses(wire.CodeUnauthorized, "GET", path+"?request=3", token, "")
		n.notWanted(1, 3)
	})
}

func TestAJobWithoutResultsCannotSave(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.placeJobOfAnn()
		token := c.startWithToken(1)
		c.nodes["c1"].heldLevel = command.LevelBundles
		n.refuses(command.FeatureRefused, "POST", "/v1/jobs/j-1/save", token, "")
		c.nodes["c1"].heldLevel = 0
		c.allowResults()
		n.refuses(command.NoResults, "POST", "/v1/jobs/j-1/save", token, "")
	})
}

func TestADrainWaitsForUploadsAndTheStatusNamesBoundJobs(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		wantHost := func(state wire.HostState, uploading, unsaved []string) {
			t.Helper()
			host := fetchAs[[]wire.Host](n, viewerToken, "GET", "/v1/hosts", "")[0]
			wantSame(t, []any{host.State, host.Drain.Pending().Uploading, host.Drain.Pending().Unsaved}, []any{state, uploading, unsaved})
			wantSame(t, fetchAs[[]wire.DeviceView](n, viewerToken, "GET", "/v1/devices", "")[0].Drain, host.Drain)
		}
		bound := func() []wire.Problem {
			problems := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "").Problems
			return slices.DeleteFunc(problems, func(p wire.Problem) bool { return p.Code != wire.ProblemBound })
		}
		n.submit(submitResults)
		c.start(1)
		n.ask("POST", "/v1/hosts/box/drain", "{}", 200)
		n.requeueFirst()
		wantHost(wire.HostDraining, []string{"j-1"}, nil)

		n.report(1, 0, `"unsaved":"share_used"`)
		index := c.machine.Index()
		n.report(1, 0, `"unsaved":"share_used"`)
		wantSame(t, c.machine.Index(), index)
		wantHost(wire.HostDrained, nil, []string{"j-1"})
		since := optionalTime(c.job(1).Work.BoundAtMS)
		wantSame(t, n.work("j-1"), wire.Work{Hosts: []string{"box"}, Unsaved: "share_used", UnsavedText: model.UnsavedShareUsed.Text(), BoundTo: "box", BoundSince: since})
		if p := bound(); len(p) != 1 || !strings.Contains(p[0].Message, "j-1 is pinned to host box") || p[0].Command != "rc why j-1" || !p[0].Minor() {
			t.Errorf("%+v", p)
		}
		if rows := n.ask("GET", "/v1/ps", "", 200); !strings.Contains(rows, `"bound_to":"box"`) {
			t.Error(rows)
		}

		if !fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-1/change", ofAnn(`"no_results":true`)).NoResults || len(bound()) != 0 {
			t.Errorf("the job is not released: %+v", bound())
		}
		wantHost(wire.HostDrained, nil, nil)
		n.notWanted(1, 0)
		n.ask("POST", "/v1/hosts/box/undrain", "", 200)
		c.must(&command.JobStart{JobRef: c.ref(1), Host: "box", Instance: "agent-1", Prepared: &model.Prepared{}})
		if notes := n.work("j-1").Notes; len(notes) != 1 || notes[0].Attempt != 2 || !strings.Contains(notes[0].Message, "without the files") {
			t.Errorf("%+v", notes)
		}
	})
}

func TestTheGoClientSavesUploadsAndReadsResults(t *testing.T) {
	c := newCluster(t, "c1", "c2")
	c.allowResults()
	n, ctx := c.nodes["c2"], t.Context()
	address, authority := n.serveTLS(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func(token string) *client.Client {
		rc, err := client.New(client.Options{Controllers: []string{address}, Pin: authority.Pin(), Token: token, Submitter: "ann@box"})
		must(err)
		t.Cleanup(func() { rc.Close() })
		return rc
	}
	n.submit(submitResults)
	owner, host, job := connect(clientToken), connect(workerToken), connect(c.startWithToken(1))
	saved := make(chan error, 1)
	go func() {
		stored, err := job.SaveResults(ctx, "j-1")
		if err == nil && stored.Bytes != 8 {
			err = fmt.Errorf("saved %+v", stored)
		}
		saved <- err
	}()
	for !c.job(1).WantsSave() && len(saved) == 0 {
		time.Sleep(time.Millisecond)
	}

	order := wire.Upload{JobRef: c.ref(1), Request: 1}
	source := client.BundleSource{Manifest: []byte(sampleManifest), Object: func([32]byte) ([]byte, error) { return []byte(sampleObject), nil }}
	for cause, err := range map[model.Unsaved]error{
		model.UnsavedTooLarge: ErrBundleTooLarge, model.UnsavedShareUsed: ErrBundleShare, model.UnsavedNoRoom: ErrBundleNoRoom, model.UnsavedFailed: ErrNotInBundle,
	} {
		c.shelf.set(func() { c.shelf.err = err })
		_, err := host.UploadResults(ctx, order, source)
		wantSame(t, client.UnsavedOf(err), cause)
	}
	c.shelf.set(func() { c.shelf.err = nil })
	uploaded, err := host.UploadResults(ctx, order, source)
	must(err)
	report := wire.ResultsReport{Lease: order.Lease, Request: 1, Bundle: &wire.Bundle{ID: uploaded.ID}}
	must(host.ReportResults(ctx, "j-1", report))
	must(<-saved)
	if err := host.ReportResults(ctx, "j-1", report); !errors.Is(err, client.ErrUploadNotWanted) || client.UnsavedOf(err) != 0 {
		t.Errorf("a second report: %v", err)
	}

	layer, err := owner.StoredResults(ctx, "j-1")
	must(err)
	layers, err := host.JobLayers(ctx, "j-1")
	must(err)
	wantSame(t, layers.Layers, []model.Layer{layer})
	for _, reader := range []*client.Client{owner, host} {
		object, err := reader.ResultsObject(ctx, "j-1", layer.Parts[0], sampleSum.String())
		must(err)
		wantSame(t, string(object), sampleObject)
	}
	c.finish(1, model.EndExited, 0, "")
	n.storeResults(1, 0, secondResults)
	if _, err := owner.ResultsObject(ctx, "j-1", layer.Parts[0], sampleSum.String()); !errors.Is(err, client.ErrResultsChanged) {
		t.Errorf("a replaced version: %v", err)
	}
}

func TestFilesOutsideTheResultPathsAreReportedSeparately(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
		c.must(&command.FeatureRaise{Level: command.LevelServed})
		n.submit(submitResults)
		c.start(1)
		n.requeueFirst()
		steps := uploadSteps(1, 0)
		begin := steps[beginResultsRoute]
		// Part 1, the files outside the --results paths, must be rejected until the host has
		// reported on part 0, the files inside them.
		n.refuses(command.UploadNotWanted, begin[0], begin[1]+"&part=1", "rc_box", begin[2])
		n.refuses(wire.CodeBadRequest, begin[0], begin[1]+"&part=2", "rc_box", begin[2])
		n.refuses(wire.CodeBadRequest, "POST", steps[reportRoute][1], "rc_box", `{"lease":1,"part":2}`)
		n.report(1, 0, `"unsaved":"no_room","sizes":{"files":1,"rest_files":2}`)
		wantSame(t, *c.job(1).Work.Sizes, model.ResultSizes{Files: 1, RestFiles: 2})
		for _, route := range []string{beginResultsRoute, putResultsRoute, storeResultsRoute} {
			n.wants(200, steps[route][0], steps[route][1]+"&part=1", "rc_box", steps[route][2])
		}
		for _, outcome := range []string{`"unsaved":"no_room"`, `"bundle":{"id":"` + idOf(firstResults) + `"}`} {
			before := c.machine.Index()
			for range 2 {
				n.report(1, 0, `"part":1,`+outcome)
			}
			wantSame(t, c.machine.Index(), before+1)
		}
		if w := c.job(1).Work; !w.RestCurrent() || w.Current() {
			t.Errorf("want only the rest stored: %+v", w)
		}
	})
}
