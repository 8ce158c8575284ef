package api

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/internal/version"
	"rcd/model"
	"rcd/wire"
)

// privateData is a cluster in which the user ann has planted a distinct text in each private place.
type privateData struct {
	owner  string            // ann's token
	others map[string]string // the tokens that must find no text, by a description of their holder
	texts  map[string]string // the planted texts, by a description of their place
}

// plant registers a place, and returns the text to put there.
func (p *privateData) plant(place string) string {
	p.texts[place] = "planted-" + strings.ReplaceAll(place, " ", "-") + "-end"
	return p.texts[place]
}

// job returns the submission of a job with a planted environment variable and setup script.
func (p *privateData) job(what string) string {
	return `{"device_id":"box:gpu1","command":["train"],"bundle":{"id":"` + sampleID + `","files":1},` +
		`"env":{"KEY":"` + p.plant(what+" variable") + `"},"setup":"pip install -i ` + p.plant(what+" setup") + `"}`
}

// plantPrivateData runs a job of bob, and gives ann jobs in each state, an array and a service. To
// cover another kind of private data, put the result of plant there.
func plantPrivateData(c *cluster, n *node) *privateData {
	c.allowBundles()
	c.addIssuer()
	const level = version.PreviousLevel + 1
	c.must(&command.MemberPut{ID: "c1", Supports: level})
	c.must(&command.FeatureRaise{Level: level})
	c.token("rc_ann", "ann", model.RoleClient, 0)
	c.token("rc_bob", "bob", model.RoleClient, 0)
	n.submitAs("rc_bob", `{"device_id":"box:gpu0","command":["train"]}`)
	p := &privateData{owner: "rc_ann", texts: map[string]string{}, others: map[string]string{
		"another user":       "rc_bob",
		"another user's job": c.startWithToken(1),
		"a viewer":           viewerToken,
		"an administrator":   adminToken,
	}}

	n.step("PUT", objectPath, p.owner, "ann", sampleObject)
	p.texts["uploaded file"] = sampleObject

	n.submitAs(p.owner, p.job("failed job")) // j-2
	c.failSetup(2)
	n.submitAs(p.owner, p.job("running job")) // j-3
	c.start(3)
	c.spool(3).print(p.plant("log") + "\n")
	n.submitAs(p.owner, `{"job":"j-3","command":["cat"],"stdio":"pipe","env":{"KEY":"`+p.plant("pipe variable")+`"}}`) // j-4
	c.start(4)
	n.submitAs(p.owner, p.job("queued job"))                                          // j-5
	fetchAs[wire.Array](n, p.owner, "POST", "/v1/arrays", rangeOf(p.job("array"), 2)) // a-6 with j-6 and j-7
	fetchAs[wire.Service](n, p.owner, "PUT", qwenPath, serviceWith(p.job("service"))) // j-8
	return p
}

// plantedIDs are tried as the {id} of every route. They name everything in plantPrivateData.
var plantedIDs = []string{"j-1", "j-2", "j-3", "j-4", "j-5", "j-6", "j-7", "j-8", "a-6", "qwen", "box", "box:gpu1", "staff"}

// revealingQueries make a route show more than it does by default. Each is tried on every route
// that declares all of its parameters.
var revealingQueries = []string{
	"detail=full&ended_within=1h", "detail=full&by_array=true", "by_array=true", "last_line=true", "stale=true",
	"kinds=jobs,devices,cluster&last_event_id=1", "n=100", "n=100&newest=true", "version=all", "follow=false",
	"job=j-2", "job=j-5", "job=j-6", "job=j-8", "selector=rack", "submitter=ann", "dir=" + annsVolume,
}

// readingPaths returns the paths, with their queries, on which a route may show planted data.
func readingPaths(r route) (paths []string) {
	queries := []string{""}
	for _, query := range revealingQueries {
		values, _ := url.ParseQuery(query) // the queries are constants
		for _, declared := range r.query {
			values.Del(declared.name)
		}
		if len(values) == 0 {
			queries = append(queries, "?"+query)
		}
	}
	_, pattern, _ := strings.Cut(r.pattern, " ")
	for _, id := range plantedIDs {
		path := strings.NewReplacer("{id}", id, "{bundle}", sampleID, "{sum}", sampleSum.String(), "{$}", "").Replace(pattern)
		for _, query := range queries {
			paths = append(paths, path+query)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// find requests a path of a route, and returns the status and the places whose texts the response
// contains. It cuts off a stream after the time for which the route may wait for a host.
func (p *privateData) find(n *node, r route, path, token string) (status int, places []string) {
	t := n.cluster.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hostTimeout+time.Second)
	defer cancel()
	method, _, _, headers := sample(r)
	resp, err := n.try(ctx, method, path, token, "", headers...)
	if err != nil {
		t.Errorf("%s %s: %v", method, path, err)
		return 0, nil
	}
	closeBody := func() { _ = resp.Body.Close() }
	defer closeBody()
	defer context.AfterFunc(ctx, closeBody)()
	var response strings.Builder
	_ = resp.Header.Write(&response)
	_, _ = io.Copy(&response, resp.Body) // a stream ends with an error
	for place, text := range p.texts {
		if strings.Contains(response.String(), text) {
			places = append(places, place)
		}
	}
	return resp.StatusCode, places
}

// The routes come from the router, so a new route is covered automatically.
func TestNoReadingRouteShowsPrivateDataToOthers(t *testing.T) {
	routes := slices.DeleteFunc(newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil).routes(), func(r route) bool {
		return !strings.HasPrefix(r.pattern, http.MethodGet) && r.readClass() == exempt
	})
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.runJournal(emptyDisk)
		p := plantPrivateData(c, n)
		awaitJournal()
		foundByOwner := map[string]bool{}
		for _, r := range routes {
			understood := false
			for _, path := range readingPaths(r) {
				// The owner asks first, so that a response that was cached for her would be found.
				status, places := p.find(n, r, path, p.owner)
				understood = understood || (status != http.StatusBadRequest && status != http.StatusNotFound)
				for _, place := range places {
					foundByOwner[place] = true
				}
				for holder, token := range p.others {
					if r.pattern == "GET /v1/backup" && token == adminToken {
						continue // a backup contains the whole state
					}
					if _, places := p.find(n, r, path, token); len(places) > 0 {
						t.Errorf("%s shows private data to %s: %s", path, holder, strings.Join(places, ", "))
					}
				}
			}
			if !understood {
				t.Errorf("every request to %s was invalid; add what it needs to plantedIDs or revealingQueries", r.pattern)
			}
		}
		for place := range p.texts {
			if !foundByOwner[place] {
				t.Errorf("no route shows the %s to its owner, so the search for it proves nothing", place)
			}
		}
	})
}
