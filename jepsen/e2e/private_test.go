package e2e

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"rcd/controller/web"
	"rcd/wire"
)

// plantScript is an uploaded file. It puts a distinct text in each place that a job can write to,
// and assembles those texts so that the file itself contains only its own.
const plantScript = `# planted-upload
mark=planted
echo $mark-result >result.txt
touch $mark-filename
echo $mark-temporary >"$TMPDIR/note"
echo "$mark-log $TMPDIR"
sleep $1
exit $2
`

var (
	plantedPlaces = []string{"log", "variable", "setup", "upload", "result", "filename", "temporary"}
	plantedText   = regexp.MustCompile(`planted-([a-z]+)`)
	placeholder   = regexp.MustCompile(`\{[^}]*\}`)
	sha256Text    = regexp.MustCompile(`\b[0-9a-f]{64}\b`)
)

// plantedData describes where the user ann has planted texts.
type plantedData struct {
	running string   // the ID of her running job
	ids     []string // of her jobs, array and service, and of the host and device that they use
	files   []string // the paths of her files, relative to a job's directory or absolute
	sums    []string // the IDs of her stored uploads and results
}

// plant gives ann a failed job, a finished array, a service and a running job. token is one of hers.
func plant(c *Cluster, ann colleague, token string) plantedData {
	const options = ` --sync . --env NOTE=planted-variable --setup ': planted-setup' `
	const run = "rc run --detach" + options
	ann.must("cat >plant.sh <<'EOF'\n" + plantScript + "EOF")
	finished := ann.must(run + "sh plant.sh 0 1")
	array := ann.must(run + "--each s=0,0.0 sh plant.sh {s} 0")
	ann.must("! rc wait " + finished + " && rc wait " + array)
	ann.must("rc service set notes --detach" + options + "sh plant.sh 1000 {port}")
	c.awaitLog(ann, "notes", `(planted-log)`)
	running := ann.must(run + "sh plant.sh 1000 0")
	temporary := c.awaitLog(ann, running, `planted-log (/.*)`)
	p := plantedData{
		running: running,
		ids:     []string{finished, array, running, "notes", "ann", "box", "box:gpu0"},
		files:   []string{".", "result.txt", "plant.sh", temporary + "/note"},
	}
	for _, job := range []string{finished, running} {
		text := c.readAs(token, "/v1/jobs/"+job) + c.readAs(token, "/v1/jobs/"+job+"/results")
		p.sums = append(p.sums, sha256Text.FindAllString(text, -1)...)
	}
	p.sums = slices.Compact(slices.Sorted(slices.Values(p.sums)))
	return p
}

// awaitLog waits until a job's logs match a pattern, and returns the pattern's group.
func (c *Cluster) awaitLog(u colleague, job, pattern string) (group string) {
	c.Eventually("the logs of "+job, func() error {
		logs, err := u.try("rc logs " + job)
		found := regexp.MustCompile(pattern).FindStringSubmatch(logs)
		if found == nil {
			return fmt.Errorf("no %q in %q (%v)", pattern, logs, err)
		}
		group = found[1]
		return nil
	})
	return group
}

// paths fills the placeholders of a route's pattern in every way, and appends each query.
func (p plantedData) paths(pattern string, queries []string) (paths []string) {
	switch first := placeholder.FindString(pattern); first {
	case "":
		for _, query := range queries {
			paths = append(paths, pattern+"?"+query)
		}
	case "{$}":
		return p.paths(strings.TrimSuffix(pattern, first), queries)
	default:
		values, known := map[string][]string{
			"{id}": p.ids, "{name}": p.ids, "{bundle}": p.sums, "{sum}": p.sums, "{file}": {"app.js"}, "{anything...}": {"other"},
		}[first]
		if !known {
			panic("add values for the placeholder " + first + " of " + pattern)
		}
		for _, value := range values {
			paths = append(paths, p.paths(strings.Replace(pattern, first, value, 1), queries)...)
		}
	}
	return paths
}

// apiPaths returns requests for every GET route in the OpenAPI document, which the router generates.
func (p plantedData) apiPaths(c *Cluster) (paths []string) {
	var document struct {
		Paths map[string]map[string]struct{ Parameters []struct{ Name string } }
	}
	if err := c.read(c.Nodes[0], "/openapi.json", &document); err != nil {
		c.t.Fatal(err)
	}
	revealing := map[string][]string{
		"detail": {"full"}, "last_line": {"true"}, "stale": {"true"}, "tail": {"5"}, "n": {"200"}, "last_event_id": {"1"},
		"submitter": {"ann"}, "job": p.ids, "path": p.files, "dir": p.files,
	}
	for pattern, methods := range document.Paths {
		get, reads := methods["get"]
		if !reads {
			continue
		}
		always, queries := "", []string{""}
		for _, parameter := range get.Parameters {
			if parameter.Name == "follow" {
				always = "follow=false&"
			}
			for _, value := range revealing[parameter.Name] {
				queries = append(queries, parameter.Name+"="+url.QueryEscape(value))
			}
		}
		for i := range queries {
			queries[i] = always + queries[i]
		}
		paths = append(paths, p.paths(pattern, queries)...)
	}
	return paths
}

// dashboardPaths returns requests for every GET route of the dashboard.
func (p plantedData) dashboardPaths() (paths []string) {
	for _, route := range web.Routes() {
		pattern, reads := strings.CutPrefix(route, "GET ")
		if !reads {
			continue
		}
		queries := []string{"q=" + p.running}
		if strings.HasPrefix(pattern, "/jobs/{id}/results") {
			for _, file := range p.files {
				queries = append(queries, "path="+url.QueryEscape(file), "stored&path="+url.QueryEscape(file))
			}
		}
		paths = append(paths, p.paths(pattern, queries)...)
	}
	return paths
}

// readAs returns the header and body of a response, which may be a stream. It reads a stream
// without an end for only a moment, so the search for the owner must not depend on one.
func (c *Cluster) readAs(token, path string, header ...string) string {
	ctx, cancel := context.WithTimeout(c.t.Context(), hangTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Nodes[0].URL+path, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	for pair := range slices.Chunk(append(header, "Authorization", "Bearer "+token), 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		c.t.Fatal(err)
	}
	closeBody := func() { _ = response.Body.Close() }
	defer closeBody()
	switch {
	case response.StatusCode == http.StatusUpgradeRequired && len(header) == 0:
		return c.readAs(token, path, "Accept", wire.StreamMediaType) + c.readAs(token, path, "Connection", "Upgrade",
			"Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "cGxhbnRlZCBieSBhbm4uLg==")
	case len(header) > 0, strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream"):
		defer time.AfterFunc(300*time.Millisecond, closeBody).Stop()
	}
	body, _ := io.ReadAll(response.Body) // a stream ends with an error
	return fmt.Sprint(response.Header) + string(body)
}

// readWithMCP calls every read-only tool of rc mcp, and passes each result to found.
func (p plantedData) readWithMCP(c *Cluster, token string, found func(request, response string)) {
	a := startAgentAs(c.t.(*testing.T), c, token)
	for tool, err := range a.Tools(c.t.Context(), nil) {
		if err != nil {
			c.t.Fatal(err)
		}
		if !tool.Annotations.ReadOnlyHint {
			continue
		}
		accepted := tool.InputSchema.(map[string]any)["properties"].(map[string]any)
		tried := map[string]bool{}
		for _, id := range p.ids {
			for _, file := range p.files {
				arguments := map[string]any{"id": id, "job": id, "path": file, "read": file != "."}
				maps.DeleteFunc(arguments, func(name string, _ any) bool { return accepted[name] == nil })
				request := fmt.Sprint(tool.Name, " ", arguments)
				if tried[request] {
					continue
				}
				tried[request] = true
				result, err := a.CallTool(c.t.Context(), &mcp.CallToolParams{Name: tool.Name, Arguments: arguments})
				text, errText := json.Marshal(result)
				found(request, fmt.Sprint(string(text), err, errText))
			}
		}
	}
}

// search tries every way of reading with a token. It returns a request that showed each place, by
// interface and place.
func (p plantedData) search(c *Cluster, token string) map[string]map[string]string {
	shown := map[string]map[string]string{}
	through := func(name string) func(request, response string) {
		shown[name] = map[string]string{}
		return func(request, response string) {
			for _, match := range plantedText.FindAllStringSubmatch(response, -1) {
				shown[name][match[1]] = request
			}
		}
	}
	for name, paths := range map[string][]string{"the API": p.apiPaths(c), "the dashboard": p.dashboardPaths()} {
		found := through(name)
		for _, path := range paths {
			found(path, c.readAs(token, path))
		}
	}
	p.readWithMCP(c, token, through("MCP"))

	// Most of these commands read by starting a job on the host.
	found, note := through("the CLI"), p.files[len(p.files)-1]
	for _, args := range [][]string{
		{"cp", "box:" + note, "-"}, {"cp", p.running + ":plant.sh", "-"}, {"run", "cat", note}, {"exec", p.running, "cat", note},
		{"logs", p.running}, {"why", p.ids[0]},
	} {
		cmd, _, _ := c.RC(c.t.Context(), args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = c.Env(token), nil, nil
		out, _ := cmd.CombinedOutput() // it fails for everyone but the owner
		found("rc "+strings.Join(args, " "), string(out))
	}
	return shown
}

func TestNoInterfaceShowsAUsersDataToOthers(t *testing.T) {
	t.Parallel()
	c := startPerUserWith(t, Options{Controllers: 1, Devices: 4}, "true")
	c.awaitAccounts("per-user")
	tokenOf := func(role, name string) string {
		return strings.TrimSpace(c.MustRC("token", "create", "--role", role, "--name", name, "--secret"))
	}
	ann, bob, annsToken := c.inProject("ann"), c.colleague("bob"), tokenOf("client", "ann")
	p := plant(c, ann, annsToken)

	// The logs would mask the plain token.
	bobsJob := bob.must(`rc run --detach sh -c 'echo token $(printf %s "$RC_JOB_TOKEN" | base64 -w0) end; sleep 1000'`)
	jobToken, err := base64.StdEncoding.DecodeString(c.awaitLog(bob, bobsJob, `token (.+) end`))
	if err != nil {
		t.Fatal(err)
	}

	// The owner searches first, so that a response that was cached for her would be found.
	byOwner := map[string]string{}
	for name, places := range p.search(c, annsToken) {
		t.Logf("%s shows to the owner: %v", name, places)
		if places["log"] == "" {
			t.Errorf("%s shows no log to the owner, so that search proves nothing", name)
		}
		maps.Copy(byOwner, places)
	}
	for _, place := range plantedPlaces {
		if byOwner[place] == "" {
			t.Errorf("the owner does not find the text in the %s, so the search for it proves nothing", place)
		}
	}
	for holder, token := range map[string]string{
		"another user": tokenOf("client", "bob"), "a viewer": tokenOf("viewer", "wall"), "another user's job": string(jobToken),
	} {
		for name, places := range p.search(c, token) {
			for place, request := range places {
				t.Errorf("%s shows the %s to %s: %s", name, place, holder, request)
			}
		}
	}
}
