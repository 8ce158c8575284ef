package api

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"rcd/wire"
)

// submitNamed returns the request body for a job with the given name.
func submitNamed(name string) string {
	text, _ := json.Marshal(name)
	return strings.Replace(submitTrue, "{", `{"name":`+string(text)+",", 1)
}

func TestANameFiltersEachPageOfAList(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowBundles()
		n := c.nodes["c2"]
		const name = "学习率 & co"
		for _, each := range []string{name, "", name + "2", name, name} {
			if job := n.submit(submitNamed(each)); job.Name != each {
				t.Errorf("name %q, want %q", job.Name, each)
			}
		}
		if got := fmt.Sprint(n.pages("limit=2&name="+url.QueryEscape(name), func(int) {})); got != "[[j-5 j-4] [j-1]]" {
			t.Errorf("pages %s", got)
		}
		list := decode[wire.JobList](t, n.ask("GET", "/v1/jobs?state=assigned&name="+url.QueryEscape(name), "", 200))
		if len(list.Jobs) != 1 || list.Jobs[0].ID != "j-1" {
			t.Errorf("with a state: %+v", list.Jobs)
		}
	})
}

func TestANameIsShortTextOfAnyScript(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowBundles()
		n.submit(submitNamed(strings.Repeat("学", 64)))
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","kind":"hold","max_runtime_seconds":60,"name":"می\u200cخواهم"}`)
		for _, name := range []string{strings.Repeat("a", 65), "a\nb", "\x1b[2J", "a\u0085", " ", "lr "} {
			resp, raw := n.do("POST", "/v1/jobs", clientToken, submitNamed(name))
			wantError(t, resp, raw, 400, wire.CodeBadRequest)
		}
	})
}
