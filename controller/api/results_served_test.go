package api

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

const servedRoute = "GET /v1/jobs/{id}/served"

func TestAHostIsServedOnlyWhatItsLayersName(t *testing.T) {
	served := model.LayerPart{Job: "j-1", Lease: 4, Host: "far", Directory: 1}
	stored := model.LayerPart{Job: "j-2", Lease: 5, Bundle: sampleID}
	only := []string{"score"}
	layers := []model.Layer{{Only: only, Parts: []model.LayerPart{stored, served}}}
	got, _ := servedPart(layers, model.LayerPart{Job: "j-1", Lease: 4}, only)
	wantSame(t, got, served)
	if _, found := servedPart(layers, served, nil); found {
		t.Error("a narrowed layer permits all files")
	}
	for _, other := range []model.LayerPart{stored, {Job: "j-3", Lease: 4}, {Job: "j-1", Lease: 3}, {Job: "j-1", Lease: 4, Part: model.PartRest}} {
		if _, found := servedPart(layers, other, only); found {
			t.Errorf("%+v is permitted", other)
		}
	}
}

func TestAFollowerPassesOnServedResultsUntilTheJobRuns(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
		c.must(&command.FeatureRaise{Level: command.LevelServed})
		n.submit(submitResults)
		c.runMember(1, "", 1)
		n.report(1, 0, `"unsaved":"too_large"`)
		fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-1/again", ofAnn(`"resume":true`))
		part := fetchAs[wire.Layers](n, "rc_box", "GET", "/v1/jobs/j-2/layers", "").Layers[0].Parts[0]
		path := fmt.Sprintf("/v1/jobs/j-2/served?of=j-1&lease=%d&part=%d", part.Lease, part.Part)
		if part.Attempt == 0 {
			t.Error("the reader does not learn the attempt")
		}
		upgrade := []string{"Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol}
		wantStream := func(text string, headers ...string) {
			t.Helper()
			resp, err := n.try(t.Context(), "GET", path, "rc_box", "", headers...)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = resp.Body.Close() }()
			if frame, err := wire.ReadFrame(resp.Body, nil); err != nil || !strings.Contains(string(frame.Payload), text) {
				t.Errorf("%s: %q, %v; want %q", resp.Status, frame.Payload, err, text)
			}
			produced.answer("GET", "/v1/jobs/{id}/served", resp.StatusCode, "", nil)
		}
		wantStatus := func(status int, path string) {
			t.Helper()
			if resp, raw := n.do("GET", path, "rc_box", "", upgrade...); resp.StatusCode != status {
				t.Errorf("%s: %s %s, want %d", path, resp.Status, raw, status)
			}
		}
		progress := func() wire.Fetch { return fetchAs[wire.Fetch](n, viewerToken, "GET", "/v1/jobs/j-2/fetch", "") }

		wantStream(fmt.Sprint(part, c.job(2).OwnerKey()), upgrade...)
		wantSame(t, progress(), sampleFetch)
		wantStatus(409, path+"&only=other")
		wantStatus(400, path+"&offset=-1")
		wantStatus(404, "/v1/jobs/j-9/served")
		n.wants(426, "GET", path, "rc_box", "")
		n.wants(404, "GET", "/v1/jobs/j-9/fetch", viewerToken, "")

		c.nodes["c1"].detached.Store(true)
		wantStream(model.UnsavedHostAway.String(), "Accept", wire.StreamMediaType)
		c.nodes["c1"].detached.Store(false)
		c.start(2)
		wantStatus(403, path)
		wantSame(t, progress(), wire.Fetch{})
	})
}

var sampleFetch = wire.Fetch{From: "far", Bytes: 1, Total: 2}

// serveFetch simulates a host in a host-to-host transfer of results. It answers a progress request
// with sampleFetch. It answers a request for files with an error that echoes the request, so that
// the test can check what the host received.
func serveFetch(conn net.Conn, open wire.StreamOpen) {
	if open.Fetch {
		_ = wire.WriteFrame(conn, wire.FetchFrame(sampleFetch))
		return
	}
	_ = relay.Refuse(conn, wire.StreamError{Code: "echo", Message: fmt.Sprint(open.Served.Part, open.Served.Owner)})
}
