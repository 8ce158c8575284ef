package api

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const (
	setServiceRoute    = "PUT /v1/services/{id}"
	changeServiceRoute = "POST /v1/services/{id}/change"
	qwenPath           = "/v1/services/qwen"
)

func (c *cluster) allowServices() {
	c.t.Helper()
	c.protocol = wire.AgentProtocol
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServices})
	c.must(&command.FeatureRaise{Level: command.LevelServices})
	c.register()
}

func (c *cluster) allowServiceChanges() {
	c.t.Helper()
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
	c.must(&command.FeatureRaise{Level: command.LevelServed})
}

// withServices runs f in a cluster that supports services. f's argument n is a follower.
func withServices(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowServices()
		f(t, c, c.nodes["c2"])
	})
}

func serviceWith(job string) string { return `{"job":` + job + `}` }

// setService creates or replaces a service of ann@box on box:gpu1. fields holds additional JSON
// fields for the request, each followed by a comma.
func (n *node) setService(token, name, fields string) wire.Service {
	n.cluster.t.Helper()
	return fetchAs[wire.Service](n, token, "PUT", "/v1/services/"+name, "{"+fields+`"job":`+submitAfter(`"env":{"KEY":"planted"}`)+"}")
}

func (n *node) shownService() wire.Service {
	n.cluster.t.Helper()
	return fetchAs[wire.Service](n, clientToken, "GET", qwenPath, "")
}

// reportReady marks a service's running job as ready, by recording that it listens on the address
// listener.
func (c *cluster) reportReady(number uint64, listener string) {
	c.t.Helper()
	c.must(&command.Sweep{EpochMS: 60_000, Services: []model.ServiceReport{{JobRef: c.ref(number), Listener: listener}}})
}

func TestAServiceShowsEachStateWithItsJob(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		want := func(got wire.Service, text string) {
			t.Helper()
			wantSame(t, fmt.Sprintf("%s %s %s %v %s %d", got.State, got.Job, got.JobState, got.Devices, got.Listener, len(got.Warnings)), text)
		}
		s := n.setService(clientToken, "qwen", `"ready":"/health","yield_after_seconds":600,"share":["eve","bob","eve"],`)
		want(s, "starting j-1 assigned [box:gpu1]  0")
		wantSame(t, fmt.Sprintln(s.Owner, s.Path, s.Command, s.Ready, s.YieldAfterSeconds, s.Share), "ann@box /s/qwen/ [true] /health 600 [bob eve]\n")
		job := fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/j-1", "").Job
		wantSame(t, fmt.Sprintln(job.Service, job.Name, job.NoResults), "qwen qwen true\n")

		c.start(1)
		c.reportReady(1, "127.0.0.1:20001")
		want(n.shownService(), "ready j-1 running [box:gpu1] 127.0.0.1:20001 0")
		wantSame(t, fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "").Services, map[string]int{"ready": 1})

		want(n.setService(clientToken, "qwen", ""), "starting j-2 queued []  0")
		for _, row := range fetchAs[wire.JobRows](n, viewerToken, "GET", "/v1/ps", "").Rows {
			wantSame(t, row.Service, "qwen")
		}
		c.finish(1, model.EndExited, 0, "")
		c.start(2)
		c.finish(2, model.EndExited, 1, "")
		if s = n.shownService(); s.State != "restarting" || s.RestartAt == nil || s.FailedStarts != 1 || s.Reason == "" {
			t.Errorf("after a failed start: %+v", s)
		}

		want(fetchAs[wire.Service](n, clientToken, "POST", qwenPath+"/start", ""), "starting j-3 assigned [box:gpu1]  0")
		c.start(3)
		c.reportReady(3, "[::]:20001")
		want(n.shownService(), "ready j-3 running [box:gpu1] [::]:20001 1")
		want(fetchAs[wire.Service](n, viewerToken, "GET", qwenPath, ""), "ready j-3 running [box:gpu1]  0")
		want(fetchAs[wire.Service](n, adminToken, "POST", qwenPath+"/stop", ""), "stopped j-3 running [box:gpu1]  0")
		wantSame(t, len(fetchAs[wire.ServiceList](n, viewerToken, "GET", "/v1/services", "").Services), 1)

		if text := n.refuses(wire.CodeNotFound, "GET", "/v1/services/qwne", viewerToken, ""); !strings.Contains(text, `"qwen"`) {
			t.Errorf("no advice for a typing error: %s", text)
		}
		if text := n.refuses(wire.CodeNotFound, "POST", "/v1/jobs/qwen/kill", clientToken, "{}"); !strings.Contains(text, "rc service") {
			t.Errorf("no next step for a service: %s", text)
		}
		n.wants(200, "DELETE", qwenPath, clientToken, "")
		for _, request := range []string{"GET ", "POST /start", "POST /stop", "DELETE "} {
			method, rest, _ := strings.Cut(request, " ")
			n.refuses(wire.CodeNotFound, method, qwenPath+rest, clientToken, "")
		}
	})
}

func TestAReadOfAServiceWaitsForItsChange(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		for i, path := range []string{qwenPath, "/v1/services"} {
			number := uint64(i + 1)
			n.setService(clientToken, "qwen", "")
			c.start(number)
			query, begun := fmt.Sprintf("?index=%d&wait=1m", c.machine.View().Index()), time.Now()
			change := time.AfterFunc(time.Second, func() { c.reportReady(number, "127.0.0.1:20001") })
			raw := n.wants(200, "GET", path+query, viewerToken, "")
			if change.Stop() || !strings.Contains(raw, `"state":"ready"`) || time.Since(begun) > 2*time.Second {
				t.Errorf("%s after %s: %s", path, time.Since(begun), raw)
			}
			c.finish(number, model.EndExited, 0, "")
		}
	})
}

func TestChangesOfServicesAreAudited(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		c.allowServiceChanges()
		var got []string
		for _, r := range (&server{}).serviceRoutes() {
			method, path, body, _ := sample(r)
			if r.write != nil {
				n.wants(200, method, path, clientToken, body)
				changes := n.audits("").Changes
				got = append(got, brief(changes[len(changes)-1]))
			}
		}
		wantSame(t, got, []string{
			"ann@box?|client||service.set|qwen|accepted", "ann@box?|client||service.start|qwen|accepted",
			"ann@box?|client||service.change|qwen set_share share=\"bob\"|accepted",
			"ann@box?|client||service.stop|qwen|accepted", "ann@box?|client||service.remove|qwen|accepted",
		})
	})
}

func TestARepeatedSetKeepsTheJobOfTheService(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		for _, cwd := range []string{"/home/ann", "/tmp"} {
			s := fetchAs[wire.Service](n, clientToken, "PUT", qwenPath, serviceWith(submitAfter(`"client_cwd":"`+cwd+`"`)), "Idempotency-Key", "once")
			wantSame(t, s.Job, "j-1")
		}
	})
}

func TestTheSecretsOfAServiceAreInNoResponse(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Detected, Sets: []model.DeviceLabels{{Name: "gpu1", Labels: []model.KV{
			{Key: model.AccountLabel, Value: string(model.AccountShared)}, {Key: model.ContainerLabel, Value: "podman"},
		}}}})
		s := fetchAs[wire.Service](n, clientToken, "PUT", qwenPath, serviceWith(submitAfter(`"image":"vllm","env":{"KEY":"planted-value"},"secrets":["KEY"]`)))
		wantSame(t, fmt.Sprintln(s.Image, s.SharedHosts), "vllm [box]\n")
		for _, path := range []string{qwenPath, "/v1/services", "/v1/jobs/j-1", "/v1/why/j-1", "/v1/state", "/v1/audit"} {
			if raw := n.wants(200, "GET", path, adminToken, ""); strings.Contains(raw, "planted") {
				t.Errorf("%s: %s", path, raw)
			}
		}
	})
}

func TestAnInvalidServiceIsRefused(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		before := c.machine.Digest()
		for _, name := range []string{"Qwen", "j-1", "a-b", "1a", strings.Repeat("a", 41)} {
			n.refuses(wire.CodeBadRequest, "PUT", "/v1/services/"+name, clientToken, serviceWith(submitTrue))
		}
		for _, field := range []string{`"ready":"health"`, `"yield_after_seconds":-1`, `"yield_after_seconds":18446744073709552`, `"share":[""]`} {
			n.refuses(wire.CodeBadRequest, "PUT", qwenPath, clientToken, "{"+field+`,"job":`+submitTrue+"}")
		}
		for _, field := range []string{
			`"hold":"j-1"`, `"stdio":"tty"`, `"keep_seconds":60`, `"after":["j-1"]`, `"session_seconds":60`, `"requeue":true`, `"retries":1`,
			`"no_wait":true`, `"results":["out"]`, `"files":true`, `"idempotency_key":"k"`, `"kind":"hold"`,
		} {
			n.refuses(wire.CodeBadRequest, "PUT", qwenPath, clientToken, serviceWith(submitAfter(field)))
		}
		resp, raw := n.do("PUT", qwenPath, clientToken, serviceWith(submitTrue), wire.HeaderStartWithin, "1000")
		wantError(t, resp, raw, 400, wire.CodeBadRequest)
		if c.machine.Digest() != before {
			t.Error("a refused request changed the lease table")
		}
		for code, job := range map[command.Code]string{
			command.BadSelector: selecting("rack>"), command.PriorityOutOfRange: submitAfter(`"priority":11`), wire.CodeBundleMissing: submitBundle,
			command.NotFound: submitAfter(`"from":["j-99"]`),
		} {
			n.refuses(code, "PUT", qwenPath, clientToken, serviceWith(job))
		}
		n.submit(submitTrue)
		n.refuses(command.NoResults, "PUT", qwenPath, clientToken, serviceWith(submitAfter(`"from":["j-1"]`)))
		c.shelf.set(func() { c.shelf.err = context.DeadlineExceeded })
		n.refuses(wire.CodeNotReady, "PUT", qwenPath, clientToken, serviceWith(submitBundle))
		for i := range model.MaxServicesOfUser {
			n.setService(clientToken, fmt.Sprint("s", i), "")
		}
		n.refuses(command.LimitExceeded, "PUT", qwenPath, clientToken, serviceWith(submitTrue))
	})
}

func selecting(selector string) string {
	return strings.Replace(submitTrue, `"device_id":"box:gpu1"`, `"selector":"`+selector+`"`, 1)
}

// Starting or replacing a service must validate its job again. Each case changes the cluster while
// the service is stopped so that the job can no longer run, and expects the matching error code.
func TestSetAndStartCheckTheJobAgainstTheCluster(t *testing.T) {
	setting := func(body string) func(*cluster, *node) {
		return func(_ *cluster, n *node) { n.ask("PATCH", "/v1/settings", body, 200) }
	}
	hostWith := func(device model.DeviceSpec) func(*cluster, *node) {
		return func(c *cluster, _ *node) {
			c.must(&command.DeviceRetire{Device: "box:gpu0"})
			c.must(&command.DeviceRetire{Device: "box:gpu1"})
			c.must(&command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-1", Protocol: c.protocol, Devices: []model.DeviceSpec{device}})
		}
	}
	for code, tt := range map[command.Code]struct {
		job    string
		change func(*cluster, *node)
	}{
		command.UnknownDevice:     {submitTrue, hostWith(model.DeviceSpec{Name: "gpu0"})},
		command.NoMatchingDevice:  {selecting("rack=r3"), hostWith(model.DeviceSpec{Name: "gpu0"})},
		command.RuntimeAboveLimit: {submitLimited, hostWith(model.DeviceSpec{Name: "gpu0", MaxRuntimeS: 60})},
		command.EnvTooLarge:       {submitAfter(`"env":{"A":"` + strings.Repeat("v", 32<<10) + `"}`), setting(`{"max_env_bytes":16384}`)},
		command.QueueFull: {submitTrue, func(c *cluster, n *node) {
			n.submit(submitTrue)
			n.submit(submitTrue)
			setting(`{"max_queued":1}`)(c, n)
		}},
		command.TooManySelectors: {selecting("rack=r3"), func(c *cluster, n *node) {
			n.submit(submitLimited)
			n.submit(selecting("vram"))
			setting(`{"max_selectors":1}`)(c, n)
		}},
		command.SourceGone: {submitAfter(`"from":["j-1"]`), func(_ *cluster, n *node) { n.report(1, 0, `"unsaved":"deleted"`) }},
	} {
		t.Run(string(code), func(t *testing.T) {
			withResults(t, func(t *testing.T, c *cluster, n *node) {
				n.submit(submitResults)
				c.runMember(1, "", 0)
				n.wants(200, "PUT", qwenPath, clientToken, serviceWith(tt.job))
				n.wants(200, "POST", qwenPath+"/stop", clientToken, "")
				if !c.job(2).State.Terminal() {
					c.finish(2, model.EndExited, 0, "")
				}
				tt.change(c, n)
				n.refuses(code, "POST", qwenPath+"/start", clientToken, "")
				n.refuses(code, "PUT", qwenPath, clientToken, serviceWith(tt.job))
				wantSame(t, n.shownService().State, "stopped")
			})
		})
	}
}

func TestAnOlderClusterRefusesServices(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.refuses(wire.CodeBundleUnsupported, "PUT", qwenPath, clientToken, serviceWith(submitBundle))
		c.allowBundles()
		c.nodes["c1"].heldLevel = command.LevelServices - 1
		for _, r := range (&server{}).serviceRoutes() {
			method, path, body, _ := sample(r)
			if r.write != nil {
				n.refuses(command.FeatureRefused, method, path, clientToken, body)
			}
		}
	})
}

func TestACallerCanOnlyLogIn(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		n.setService(clientToken, "qwen", `"share":["all"],`)
		c.joinCode("rc_code", "app", model.RoleCaller)
		wantSame(t, fetchAs[wire.Joined](n, "rc_code", "POST", "/v1/join", `{"hash":"`+hashOf("rc_app")+`"}`).Role, "caller")
		wantSame(t, fetchAs[wire.Whoami](n, "rc_app", "GET", "/v1/whoami", ""), wire.Whoami{Role: "caller", Name: "app"})
		for _, r := range newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil).routes() {
			if slices.Contains(openRoutes, r.pattern) || r.pattern == "GET /v1/whoami" || r.pattern == "POST /v1/join" {
				continue
			}
			a := &accessCheck{cluster: c}
			a.method, a.path, a.body, a.headers = sample(r)
			a.check("app", "role")
		}
	})
}

func TestAReadyServiceOnAnUnreachableHostHasNoContact(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		n.setService(clientToken, "qwen", "")
		c.start(1)
		c.reportReady(1, "127.0.0.1:20001")
		const silence = 40 * time.Second // less than it takes to replace the job
		c.advance(silence)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{
			{Host: "box", Instance: "agent-1", SilenceMS: silence.Milliseconds(), DetachedMS: silence.Milliseconds()},
		}})
		s := n.shownService()
		wantSame(t, s.StateText(), "ready (no contact)")
	})
}
