package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/wire"
)

const copyOfDevice = `{"submitter":"ann@box","kind":"copy","device_id":"box:gpu0","stdio":"pipe"}`

// TestACopyIsPlacedBesideTheJobOnItsDevice covers the result of a copy and its refusals, alone and in an
// array.
func TestACopyIsPlacedBesideTheJobOnItsDevice(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited) // on gpu0
		n.submit(submitLimited) // queued
		copyOf := func(job string) string {
			return fmt.Sprintf(`{"submitter":"ann@box","kind":"copy","job":%q,"stdio":"pipe"}`, job)
		}
		refused := func(status int, code string, bodies ...string) {
			t.Helper()
			resp, raw := n.do("POST", "/v1/jobs", clientToken, bodies[0])
			if len(bodies) == 1 {
				wantError(t, resp, raw, status, code)
			}
			resp, raw = n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+strings.Join(bodies, ",")+`]}`)
			wantError(t, resp, raw, status, code)
		}
		resp, raw := n.do("POST", "/v1/jobs", clientToken, copyOf("j-1"), wire.HeaderQueueSession, "60")
		if job := decode[wire.Job](t, raw); resp.StatusCode != 201 || job.Kind != "copy" || job.Job != "j-1" || job.State != "assigned" || job.Host() != "box" {
			t.Errorf("%d %s", resp.StatusCode, raw)
		}
		refused(400, "bad_request", copyOf("j"))
		files := strings.Replace(submitTrue, "{", `{"files":true,`, 1)
		if job := n.submit(files, wire.HeaderQueueSession, "60"); job.ID != "j-4" || !job.Files || job.SessionSeconds != 60 || job.State != "assigned" {
			t.Errorf("%+v", job)
		}
		if job := n.submit(files); job.SessionSeconds != filesSessionS {
			t.Errorf("without a session of its client, it waits for files for %d s", job.SessionSeconds)
		}
		resp, raw = n.do("POST", "/v1/jobs/j-4/files", clientToken, "")
		wantError(t, resp, raw, 409, "no_files")
		n.submit(copyOf("j-4"))
		if resp, raw = n.do("POST", "/v1/jobs/j-4/files", clientToken, `{"submitter":"ann@box"}`); resp.StatusCode != 200 || decode[wire.Job](t, raw).SessionSeconds != 0 || !c.job(4).FilesReady {
			t.Errorf("%d %s", resp.StatusCode, raw)
		}
		refused(409, "no_host", copyOf("j-2"))
		refused(429, "too_many_copies", slices.Repeat([]string{copyOfDevice}, 33)...)
		for range 29 {
			n.submit(copyOfDevice)
		}
		refused(429, "too_many_copies", copyOfDevice)
		c.advance(time.Hour)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 60_000, DetachedMS: 60_000}}})
		refused(409, "host_silent", copyOf("j-1"))
	})
}

// TestOnlyTheOwnerReadsTheOutputOfACopy: it contains files, which the host lets only their user read.
func TestOnlyTheOwnerReadsTheOutputOfACopy(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(copyOfDevice)
		c.start(1)
		for _, path := range []string{"/v1/jobs/j-1/attach", "/v1/jobs/j-1/tty/out"} {
			for _, token := range []string{otherToken, viewerToken} {
				resp, raw := n.do("GET", path, token, "", "Accept", wire.StreamMediaType)
				wantError(t, resp, raw, 403, "not_job_owner")
			}
		}
	})
}
