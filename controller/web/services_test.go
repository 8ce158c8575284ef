package web

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rcd/wire"
)

func serviceLab(who wire.Whoami) *fakeAPI {
	bodies := lab(1, 2, 2)
	list := []wire.Service{
		{Name: "old", Owner: "ann", State: "stopped", Since: now},
		{
			Name: "qwen", Owner: "ann", State: "starting", Since: now, Path: "/s/qwen/", Command: []string{"vllm", "<script>"}, Share: []string{"<b>bob"},
			Job: "j-2", JobState: "queued", Warnings: []string{"it listens on all addresses"},
		},
	}
	bodies["/v1/whoami"], bodies["/v1/services"] = who, wire.ServiceList{Services: list}
	bodies["/v1/services/old"], bodies["/v1/services/qwen"] = list[0], list[1]
	bodies["/v1/jobs"] = wire.JobList{} // otherwise, each word of a search is a submitter
	return &fakeAPI{bodies: bodies}
}

func TestPagesShowServices(t *testing.T) {
	b := open(t, serviceLab(wire.Whoami{Role: "viewer", Name: "wall"}), false)
	for path, wants := range map[string][]string{
		"/":              {`href="/services/qwen"`, "1 more service"},
		"/services":      {`href="/services/old"`, "starting", "&lt;b&gt;bob"},
		"/services/qwen": {"all 2 GPUs are busy", "listens on all addresses", "/s/qwen/", `href="/jobs/j-2"`},
		"/search?q=qwen": {"rc forward qwen"},
	} {
		status, page := b.get(path)
		for _, want := range wants {
			if status != 200 || !strings.Contains(page, want) || strings.Contains(page, "<script>") {
				t.Errorf("%s: status %d, want %q and no script in\n%s", path, status, want, page)
			}
		}
	}
}

func TestOnlyTheOwnerIsOfferedToStartAService(t *testing.T) {
	for _, test := range []struct {
		role, name string
		want       []string
	}{
		{"client", "ann", []string{"old/start", "old/remove", "qwen/stop", "qwen/remove"}},
		{"admin", "root", []string{"old/remove", "qwen/stop", "qwen/remove"}},
		{"client", "bob", nil},
		{"viewer", "ann", nil},
	} {
		b := open(t, serviceLab(wire.Whoami{Role: test.role, Name: test.name}), false)
		var got []string
		for _, name := range []string{"old", "qwen"} {
			_, page := b.get("/services/" + name)
			for _, verb := range []string{"/start", "/stop", "/remove"} {
				if strings.Contains(page, `action="/services/`+name+verb+`"`) {
					got = append(got, name+verb)
				}
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s %s: %q, want %q", test.role, test.name, got, test.want)
		}
	}
}

func TestACallerCannotUseTheDashboard(t *testing.T) {
	api := serviceLab(wire.Whoami{Role: "caller", Name: "bot"})
	if status, page := open(t, api, false).get("/services"); status != 403 || strings.Contains(page, "qwen") {
		t.Errorf("a page has the status %d:\n%s", status, page)
	}
	b := open(t, api, true)
	if status, _ := b.post("/sign-in", url.Values{"token": {token}}); status != 403 {
		t.Errorf("the sign-in has the status %d", status)
	}
	if status, _ := b.get("/"); status != 401 {
		t.Errorf("after the sign-in, a page has the status %d, want 401 for a browser without a cookie", status)
	}
}

func TestThePageOfAServiceHasTheAddressForCallers(t *testing.T) {
	b := open(t, serviceLab(wire.Whoami{Role: "viewer"}), false)
	if _, page := b.get("/services/qwen"); !strings.Contains(page, ">"+b.url+"/s/qwen/<") {
		t.Errorf("the page lacks the address at %s:\n%s", b.url, page)
	}
}

func TestTheRestartsOfAServiceAreOneRowAmongTheJobs(t *testing.T) {
	api := serviceLab(wire.Whoami{Role: "viewer"})
	api.bodies["/v1/jobs"] = func(q url.Values) any {
		var list wire.JobList
		n, _ := strconv.Atoi(cmp.Or(q.Get("cursor"), "301"))
		for ; n > 0 && strconv.Itoa(len(list.Jobs)) != q.Get("limit"); n-- {
			list.Jobs = append(list.Jobs, wire.Job{ID: "j-" + strconv.Itoa(n), Kind: "job", Submitter: "ann", Name: "qwen", Service: "qwen"})
		}
		list.NextCursor = strconv.Itoa(n)
		if n == 0 {
			list.Jobs[len(list.Jobs)-1].Service, list.NextCursor = "", ""
		}
		return list
	}
	b := open(t, api, false)
	const all = `href="/jobs?name=qwen&amp;submitter=ann">and 299 earlier jobs`
	for path, rows := range map[string]int{"/jobs": 2, "/users/ann": 2, "/jobs?q=qwen": 2, "/jobs?name=qwen&submitter=ann": jobsOnPage} {
		_, page := b.get(path)
		if got := strings.Count(page, `href="/jobs/j-`); got != rows || !strings.Contains(page, "/jobs/j-301") || strings.Contains(page, all) != (rows == 2) {
			t.Errorf("%s has %d rows, want %d:\n%s", path, got, rows, page)
		}
	}
}
