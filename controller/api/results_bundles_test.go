package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// sampleObject is the only file content in the project that these tests upload.
const sampleObject = "print(1)"

var (
	sampleSum      = bundle.SumOf([]byte(sampleObject))
	sampleManifest = string(bundle.Manifest{Data: []bundle.Ref{{Sum: sampleSum, Size: int64(len(sampleObject))}}}.Encode())
	sampleID       = bundle.SumOf([]byte(sampleManifest)).String()
	submitBundle   = strings.Replace(submitTrue, "{", `{"bundle":{"id":"`+sampleID+`","files":1,"commit":"c0ffee","modified":true},"cwd":"recipe",`, 1)
	objectPath     = "/v1/bundles/" + sampleID + "/objects/" + sampleSum.String()
)

// shelf is a fake store for uploaded projects and job results. All controllers in a test share it.
type shelf struct {
	mu      sync.Mutex // guards the fields below
	objects map[string][]byte
	err     error         // if not nil, every call returns it
	behind  bool          // simulates uploads that have not reached a quorum
	blocked chan struct{} // if not nil, object uploads block on this channel
	onList  func()        // if not nil, it is called for each read of sampleList
}

func (s *shelf) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// use accesses the fake file store. It stores put under owner and sum unless put is nil, and then
// returns the data stored there. If there is none, it returns the error given in absent.
func (n *node) use(owner string, sum bundle.Sum, put []byte, absent error) ([]byte, error) {
	s := &n.cluster.shelf
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil, s.err
	}
	if s.objects == nil {
		s.objects = map[string][]byte{}
	}
	if put != nil {
		s.objects[owner+sum.String()] = put
	}
	if object, ok := s.objects[owner+sum.String()]; ok {
		return object, nil
	}
	return nil, absent
}

func (n *node) BeginBundle(_ context.Context, owner string, manifest []byte) (missing []bundle.Sum, err error) {
	if _, err := bundle.DecodeManifest(manifest); err != nil {
		return nil, err
	}
	object, err := n.use(owner, sampleSum, nil, nil)
	if object == nil {
		missing = append(missing, sampleSum)
	}
	return missing, err
}

func (n *node) PutBundleObject(_ context.Context, owner string, _, sum bundle.Sum, object []byte) error {
	var blocked chan struct{}
	n.cluster.shelf.set(func() { blocked = n.cluster.shelf.blocked })
	if blocked != nil {
		<-blocked
	}
	if !n.Leader().Self {
		return errors.New("a follower has received the object")
	}
	_, err := n.use(owner, sum, object, nil)
	return err
}

func (n *node) StoreBundle(_ context.Context, owner string, _ bundle.Sum) (p BundleProgress, err error) {
	object, err := n.use(owner, sampleSum, nil, ErrBundleMissing)
	n.cluster.shelf.set(func() { p = BundleProgress{Stored: !n.cluster.shelf.behind, Total: int64(len(object))} })
	return p, err
}

func (n *node) ConfirmBundle(ctx context.Context, owner string, id bundle.Sum) (int64, error) {
	p, err := n.StoreBundle(ctx, owner, id)
	if err == nil && (!p.Stored || manifests[id.String()] == "") {
		err = ErrBundleMissing
	}
	return p.Total, err
}

func (n *node) BundleObject(_ context.Context, owner string, id, sum bundle.Sum) ([]byte, error) {
	if sum == id {
		_, err := n.use(owner, sampleSum, nil, ErrBundleLost)
		return []byte(manifests[id.String()]), err
	}
	if sum == bundle.SumOf(sampleList) {
		var onList func()
		n.cluster.shelf.set(func() { onList = n.cluster.shelf.onList })
		if onList != nil {
			onList()
		}
		return sampleList, nil
	}
	if sum != sampleSum {
		return nil, ErrNotInBundle
	}
	return n.use(owner, sum, nil, ErrBundleLost)
}

// allowBundles upgrades the controllers and the host to a version that supports project uploads.
func (c *cluster) allowBundles() {
	c.t.Helper()
	c.protocol = wire.AgentProtocol
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelBundles})
	c.must(&command.FeatureRaise{Level: command.LevelBundles})
	c.register()
}

// step sends one request of a file upload, and fails the test unless the request succeeds.
func (n *node) step(method, path, token, submitter, body string) (state wire.BundleState) {
	n.cluster.t.Helper()
	resp, raw := n.do(method, path+"?submitter="+submitter, token, body)
	if resp.StatusCode != http.StatusOK || (raw != "" && json.Unmarshal([]byte(raw), &state) != nil) {
		n.cluster.t.Fatalf("%s %s: %d %s", method, path, resp.StatusCode, raw)
	}
	return state
}

// withBundle runs f after the user ann@box has uploaded the sample project with clientToken. f's
// argument n is a follower, so requests are forwarded to the leader.
func withBundle(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowBundles()
		c.nodes["c2"].step("PUT", objectPath, clientToken, "ann@box", sampleObject)
		f(t, c, c.nodes["c2"])
	})
}

// bundleRefusal sends a valid request to the route with the given pattern; on routes that submit
// jobs, the job uses the sample project. It checks that the request fails with the given status and
// code, and leaves the cluster state unchanged.
func (n *node) bundleRefusal(pattern string, status int, code string) {
	t := n.cluster.t
	t.Helper()
	method, path, body, _ := sample(route{pattern: pattern})
	if submit, ok := map[string]string{"/v1/jobs": submitBundle, "/v1/arrays": arrayOf(submitBundle), "/v1/jobs:batch": `{"jobs":[` + submitTrue + "," + submitBundle + `]}`}[path]; ok {
		body = submit
	}
	before := n.cluster.machine.Digest()
	resp, raw := n.do(method, path, clientToken, body)
	wantError(t, resp, raw, status, code)
	if n.cluster.machine.Digest() != before {
		t.Errorf("%s changed the lease table", pattern)
	}
}

const (
	beginRoute = "POST /v1/bundles"
	putRoute   = "PUT /v1/bundles/{id}/objects/{sum}"
	storeRoute = "POST /v1/bundles/{id}/store"
	readRoute  = "GET /v1/jobs/{id}/bundle/{sum}"
)

func TestAJobIsAcceptedWhenAMajorityHasItsBundle(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowBundles()
		c.shelf.set(func() { c.shelf.behind = true })
		n := c.nodes["c2"]
		step := func(method, path, body string) string {
			return fmt.Sprint(n.step(method, path, clientToken, "ann@box", body))
		}
		if got, want := step("POST", "/v1/bundles", sampleManifest), fmt.Sprint(wire.BundleState{ID: sampleID, Missing: []string{sampleSum.String()}}); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		step("PUT", objectPath, sampleObject)
		if got, want := step("POST", "/v1/bundles/"+sampleID+"/store", ""), fmt.Sprint(wire.BundleState{ID: sampleID, PendingBytes: 8}); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		n.bundleRefusal("POST /v1/jobs", 409, wire.CodeBundleMissing)
		n.bundleRefusal("POST /v1/jobs:batch", 409, wire.CodeBundleMissing)

		c.shelf.set(func() { c.shelf.behind = false })
		if got, want := step("POST", "/v1/bundles", sampleManifest), fmt.Sprint(wire.BundleState{ID: sampleID, Stored: true}); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		job := n.submit(submitBundle)
		if want := (wire.Bundle{ID: sampleID, Files: 1, Bytes: 8, Commit: "c0ffee", Modified: true}); *job.Bundle != want || job.SessionSeconds != 0 {
			t.Errorf("%+v with %+v", job, job.Bundle)
		}
		c.must(&command.JobStart{JobRef: c.ref(1), Host: "box", Instance: "agent-1", Directory: "/files/j-1"})
		if _, raw := n.do("GET", "/v1/jobs/j-1", clientToken, ""); !strings.Contains(raw, `"directory":"/files/j-1"`) {
			t.Error(raw)
		}
	})
}

func TestARepeatedSubmitReturnsItsJobWithoutTheBundle(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		submits := map[string]string{"/v1/jobs": submitBundle, "/v1/jobs:batch": `{"jobs":[` + submitBundle + `]}`}
		// The retry must return the original job even if it names project files that are not
		// stored, as it would from a fresh checkout.
		for _, id := range []string{sampleID, strings.Repeat("0", 64)} {
			for path, body := range submits {
				if resp, raw := n.do("POST", path, clientToken, strings.Replace(body, sampleID, id, 1), "Idempotency-Key", path); resp.StatusCode != 201 || !strings.Contains(raw, sampleID) {
					t.Errorf("%s: %d %s", path, resp.StatusCode, raw)
				}
			}
		}
		if c.jobCount() != 2 {
			t.Errorf("%d jobs", c.jobCount())
		}
	})
}

func TestOwnersShareNoBundles(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitBundle)
		c.token("rc_named", "ann@box", model.RoleClient, 0)
		for _, who := range [][2]string{{otherToken, "ann@box"}, {adminToken, "ann@box"}, {"rc_named", "ann@box"}, {clientToken, "bob"}} {
			token, submitter := who[0], who[1]
			if state := n.step("POST", "/v1/bundles", token, submitter, sampleManifest); state.Stored || len(state.Missing) != 1 {
				t.Errorf("%s learns of the bundle: %+v", who, state)
			}
			resp, raw := n.do("POST", "/v1/jobs", token, strings.Replace(submitBundle, "ann@box", submitter, 1))
			wantError(t, resp, raw, 409, wire.CodeBundleMissing)
			resp, raw = n.do("GET", "/v1/jobs/j-1/bundle/"+sampleSum.String()+"?submitter="+submitter, token, "")
			wantError(t, resp, raw, 403, string(command.NotJobOwner))
		}
	})
}

func TestAHostReadsABundleOnlyWhileItHasTheJob(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		c.token("rc_box", "box", model.RoleAgent, 0)
		n.submit(submitBundle)
		n.submit(submitBundle)
		want := func(job string, status int, tokens ...string) {
			t.Helper()
			for _, token := range tokens {
				resp, raw := n.do("GET", "/v1/jobs/"+job+"/bundle/"+sampleSum.String(), token, "")
				if resp.StatusCode != status || (raw == sampleObject) != (status == 200) {
					t.Errorf("%s reads %s: %d %s, want %d", token, job, resp.StatusCode, raw, status)
				}
			}
		}
		want("j-1", 200, "rc_box", workerToken, clientToken)
		want("j-2", 403, "rc_box", workerToken) // hosts may not read the files of a job that is still queued
		c.finish(1, model.EndExited, 0, "")
		want("j-1", 403, "rc_box", workerToken)
		want("j-1", 200, clientToken)
		c.lead("")
		want("j-2", 200, "rc_box", workerToken)
	})
}

func TestAnOlderClusterRefusesBundles(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		for _, pattern := range []string{beginRoute, putRoute, storeRoute, "POST /v1/jobs", "POST /v1/jobs:batch", "POST /v1/arrays"} {
			n.bundleRefusal(pattern, 409, wire.CodeBundleUnsupported)
		}
	})
}

func TestEachErrorOfTheStoreHasACode(t *testing.T) {
	upload := []string{beginRoute, putRoute, storeRoute}
	for _, e := range []struct {
		err      error
		status   int
		code     string
		patterns []string
	}{
		{ErrBundleTooLarge, 413, wire.CodeBundleTooLarge, upload[:1]},
		{ErrBundleShare, 409, wire.CodeBundleShareUsed, upload[:1]},
		{ErrBundleNoRoom, 507, wire.CodeDiskFull, upload},
		{ErrBundleMissing, 409, wire.CodeBundleMissing, upload},
		{bundle.ErrInvalid, 400, wire.CodeBadRequest, upload},
		{ErrBundleLost, 410, wire.CodeBundleLost, []string{readRoute}},
		{raftnode.ErrNotLeader, 503, wire.CodeNoLeader, upload},
		{context.DeadlineExceeded, 503, wire.CodeNotReady, append([]string{readRoute, "POST /v1/jobs", "POST /v1/jobs:batch", "POST /v1/arrays"}, upload...)},
	} {
		withBundle(t, func(t *testing.T, c *cluster, n *node) {
			n.submit(submitBundle)
			c.shelf.set(func() { c.shelf.err = fmt.Errorf("%w; do this", e.err) })
			for _, pattern := range e.patterns {
				n.bundleRefusal(pattern, e.status, e.code)
			}
		})
	}
}

func TestInvalidRequestsAboutBundlesAreRefused(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitBundle)
		n.submit(submitTrue)
		for _, r := range []struct {
			method, path, body string
			status             int
			code               string
		}{
			{"POST", "/v1/bundles", sampleManifest, 400, wire.CodeBadRequest},
			{"POST", "/v1/bundles?submitter=%ff", sampleManifest, 400, wire.CodeBadRequest},
			{"POST", "/v1/bundles?submitter=ann", "{}", 400, wire.CodeBadRequest},
			{"PUT", "/v1/bundles/" + sampleID + "/objects/abc?submitter=ann", "", 400, wire.CodeBadRequest},
			{"POST", "/v1/jobs", strings.Replace(submitBundle, "recipe", "../j-1", 1), 400, wire.CodeBadRequest},
			{"GET", "/v1/jobs/j-1/bundle/" + strings.Repeat("0", 64), "", 404, wire.CodeNotFound},
			{"GET", "/v1/jobs/j-2/bundle/" + sampleID, "", 404, wire.CodeNotFound},
		} {
			resp, raw := n.do(r.method, r.path, clientToken, r.body)
			wantError(t, resp, raw, r.status, r.code)
		}
		n.step("PUT", objectPath, clientToken, "ann", strings.Repeat("a", bundle.MaxObject))
	})
}

func TestUploadsOfOneUserLeaveRoomForOthers(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, _ *node) {
		n, blocked := c.nodes["c1"], make(chan struct{})
		c.shelf.set(func() { c.shelf.blocked = blocked })
		var uploads sync.WaitGroup
		for range maxUploads {
			uploads.Go(func() { n.do("PUT", objectPath+"?submitter=ann", clientToken, sampleObject) })
		}
		synctest.Wait()
		n.bundleRefusal(beginRoute, 503, wire.CodeOverloaded)
		n.step("POST", "/v1/bundles", otherToken, "bob", sampleManifest)
		n.submit(submitBundle)
		close(blocked)
		uploads.Wait()
	})
}
