package api

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// accessTable contains the response of every route to every valid credential. The first line names
// the credentials:
//   - ann owns the jobs, bob is another client, wall a viewer, box and far are the agents of two hosts,
//     c4 is a controller, and root an administrator.
//
// The other cells are: ok; role (the role cannot use the route); owner (only the owner can); host
// (only the agent of the host can); upload (not wanted from this caller); none (reported as not found).
//
// A further line for a route names a special request after the path. The routes for input and output
// use a job of the kind in streamJobs, with write as its writer, and with ended after its end.
const accessTable = `
                                       ann    bob    wall   box    far    c4     root
POST   /v1/jobs                        ok     ok     role   role   role   role   ok
POST   /v1/jobs+inside                 ok     owner  role   role   role   role   owner
POST   /v1/jobs:batch                  ok     ok     role   role   role   role   ok
POST   /v1/jobs:batch+inside           ok     owner  role   role   role   role   owner
GET    /v1/jobs                        ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}                   ok     ok     ok     role   role   role   ok
POST   /v1/jobs:kill                   ok     ok     role   role   role   role   ok
POST   /v1/jobs/{id}/kill              ok     owner  role   role   role   role   ok
POST   /v1/jobs/{id}/again             ok     owner  role   role   role   role   owner
POST   /v1/arrays/{id}/again           ok     owner  role   role   role   role   owner
POST   /v1/jobs/{id}/requeue           ok     owner  role   role   role   role   ok
POST   /v1/jobs/{id}/extend            ok     owner  role   role   role   role   ok
POST   /v1/jobs/{id}/change            ok     owner  role   role   role   role   ok
POST   /v1/arrays/{id}/change          ok     owner  role   role   role   role   ok
POST   /v1/jobs/{id}/files             ok     owner  role   role   role   role   ok
POST   /v1/jobs/{id}/release           ok     owner  role   role   role   role   ok
GET    /v1/jobs/{id}/gpus              ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}/gpus/history      ok     ok     ok     role   role   role   ok
GET    /v1/hosts/{id}/results          ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}/results/size      ok     ok     ok     role   role   role   ok
POST   /v1/jobs/{id}/heartbeat         ok     owner  role   role   role   role   ok
GET    /v1/jobs/{id}/logs              ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}/logs+stdin        ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}/logs+exec         ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/logs+exec+ended   ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/logs+exec+tail    ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/logs+service      ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/logs+service+ended ok    owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/stream            ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}/stream+service    ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/stream+exec       ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/stream+exec+ended ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach            ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+write      ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+resume     ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+ended      ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+tty        ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+pipe       ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+copy       ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+ssh        ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+forward    ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/attach+stdin      ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}/attach+stdin+write ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/tty/out           ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/tty/out+pipe      ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/tty/out+copy      ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/tty/out+ssh       ok     owner  owner  role   role   role   owner
GET    /v1/jobs/{id}/tty/out+stdin     ok     ok     ok     role   role   role   ok
POST   /v1/jobs/{id}/tty/in            ok     owner  role   role   role   role   owner
POST   /v1/jobs/{id}/tty/in+pipe       ok     owner  role   role   role   role   owner
POST   /v1/jobs/{id}/tty/in+stdin      ok     owner  role   role   role   role   owner
POST   /v1/jobs/{id}/tty/in+copy       ok     owner  role   role   role   role   owner
POST   /v1/jobs/{id}/tty/in+ssh        ok     owner  role   role   role   role   owner
POST   /v1/jobs/{id}/tty/in+forward    ok     owner  role   role   role   role   owner
POST   /v1/arrays                      ok     ok     role   role   role   role   ok
GET    /v1/arrays/{id}                 ok     ok     ok     role   role   role   ok
GET    /v1/arrays/{id}/members         ok     ok     ok     role   role   role   ok
POST   /v1/arrays/{id}/kill            ok     owner  role   role   role   role   ok
GET    /v1/services                    ok     ok     ok     role   role   role   ok
GET    /v1/services/{id}               ok     ok     ok     role   role   role   ok
PUT    /v1/services/{id}               ok     owner  role   role   role   role   owner
POST   /v1/services/{id}/start         ok     owner  role   role   role   role   owner
POST   /v1/services/{id}/change        ok     owner  role   role   role   role   owner
POST   /v1/services/{id}/stop          ok     owner  role   role   role   role   ok
DELETE /v1/services/{id}               ok     owner  role   role   role   role   ok
POST   /v1/bundles                     ok     ok     role   role   role   role   ok
PUT    /v1/bundles/{id}/objects/{sum}  ok     ok     role   role   role   role   ok
POST   /v1/bundles/{id}/store          ok     ok     role   role   role   role   ok
GET    /v1/jobs/{id}/bundle/{sum}      ok     owner  role   ok     host   role   owner
GET    /v1/jobs/{id}/results           ok     owner  role   role   role   role   owner
GET    /v1/jobs/{id}/fetch             ok     ok     ok     role   role   role   ok
GET    /v1/jobs/{id}/served            role   role   role   ok     host   role   owner
GET    /v1/jobs/{id}/layers            role   role   role   ok     host   role   owner
GET    /v1/jobs/{id}/results/{bundle}/{sum} ok owner  role   ok     host   role   owner
POST   /v1/jobs/{id}/save              role   role   role   role   role   role   role
GET    /v1/jobs/{id}/save              role   role   role   role   role   role   role
POST   /v1/jobs/{id}/uploads           role   role   role   ok     upload role   upload
PUT    /v1/jobs/{id}/uploads/{bundle}/objects/{sum} role role role ok upload role upload
POST   /v1/jobs/{id}/uploads/{bundle}/store role role role   ok     upload role   upload
POST   /v1/jobs/{id}/results           role   role   role   ok     upload role   upload
POST   /v1/jobs/{id}/results/release   role   role   role   ok     unkept role   unkept
POST   /v1/jobs/{id}/results/fetched   ok     owner  role   role   role   role   owner
POST   /v1/jobs/{id}/results/delete    ok     owner  role   role   role   role   ok
POST   /v1/results/read                ok     ok     role   role   role   role   ok
POST   /v1/results/fetched             ok     ok     role   role   role   role   ok
POST   /v1/results/delete              ok     ok     role   role   role   role   ok
POST   /v1/unfetched:list              ok     ok     role   role   role   role   ok
POST   /v1/hosts/{id}/unfetched/delete ok     ok     role   role   role   role   ok
GET    /v1/hosts/{id}/unfetched/files  ok     ok     role   role   role   role   ok
POST   /v1/hosts/{id}/unfetched/fetched ok    ok     role   role   role   role   ok
POST   /v1/volumes:list                ok     ok     role   role   role   role   ok
GET    /v1/volumes:uses                ok     ok     role   role   role   role   ok
POST   /v1/hosts/{id}/volumes/audit    ok     role   role   role   role   role   ok
GET    /v1/storage                     ok     ok     ok     role   role   role   ok
POST   /v1/hosts/{id}/volumes/delete   ok     role   role   role   role   role   ok
POST   /v1/streams/{id}                ok     none   none   role   role   role   none
GET    /v1/devices                     ok     ok     ok     role   role   role   ok
GET    /v1/devices/{id}/describe       ok     ok     ok     role   role   role   ok
POST   /v1/devices/{id}/clear          role   role   role   role   role   role   ok
POST   /v1/devices/{id}/fault          role   role   role   ok     host   role   ok
DELETE /v1/devices/{id}                role   role   role   role   role   role   ok
GET    /v1/hosts                       ok     ok     ok     role   role   role   ok
DELETE /v1/hosts/{id}                  role   role   role   role   role   role   ok
GET    /v1/hosts/{id}/drain            ok     ok     ok     role   role   role   ok
POST   /v1/hosts/{id}/drain            role   role   role   role   role   role   ok
POST   /v1/hosts/{id}/undrain          role   role   role   role   role   role   ok
POST   /v1/racks/{id}/drain            role   role   role   role   role   role   ok
POST   /v1/racks/{id}/undrain          role   role   role   role   role   role   ok
PUT    /v1/ca                          role   role   role   role   role   role   ok
POST   /v1/ca/rotate                   role   role   role   role   role   role   ok
GET    /v1/explain                     ok     ok     ok     role   role   role   ok
GET    /v1/state                       ok     ok     ok     role   role   role   ok
GET    /v1/ps                          ok     ok     ok     role   role   role   ok
GET    /v1/queue                       ok     ok     ok     role   role   role   ok
GET    /v1/timeline                    ok     ok     ok     role   role   role   ok
GET    /v1/whoami                      ok     ok     ok     role   role   role   ok
GET    /v1/tokens                      role   role   role   role   role   role   ok
GET    /v1/audit                       role   role   role   role   role   role   ok
GET    /v1/debug/profile               role   role   role   role   role   role   ok
POST   /v1/tokens                      role   role   role   role   role   role   ok
DELETE /v1/tokens/{id}                 role   role   role   role   role   role   ok
GET    /v1/settings                    ok     ok     ok     role   role   role   ok
PATCH  /v1/settings                    role   role   role   role   role   role   ok
GET    /v1/quotas                      ok     ok     ok     role   role   role   ok
POST   /v1/quotas                      role   role   role   role   role   role   ok
GET    /v1/groups                      ok     ok     ok     role   role   role   ok
PATCH  /v1/groups/{id}                 role   role   role   role   role   role   ok
DELETE /v1/groups/{id}                 role   role   role   role   role   role   ok
GET    /v1/issuers                     ok     ok     ok     role   role   role   ok
PUT    /v1/issuers/{id}                role   role   role   role   role   role   ok
DELETE /v1/issuers/{id}                role   role   role   role   role   role   ok
DELETE /v1/sign-in                     ok     ok     role   role   role   role   ok
GET    /v1/people                      role   role   role   role   role   role   ok
PATCH  /v1/people/{id}                 role   role   role   role   role   role   ok
GET    /v1/usage                       ok     ok     ok     role   role   role   ok
GET    /v1/members                     ok     ok     ok     role   role   role   ok
DELETE /v1/members/{id}                role   role   role   role   role   role   ok
GET    /v1/members/{id}/removal        role   role   role   role   role   role   ok
POST   /v1/members/{id}/lead           role   role   role   role   role   role   ok
GET    /v1/backup                      role   role   role   role   role   role   ok
POST   /v1/backup/parts                role   role   role   role   role   role   ok
POST   /v1/backup/restore              role   role   role   role   role   role   ok
POST   /v1/raft/snapshot               role   role   role   role   role   role   ok
GET    /v1/events                      ok     ok     ok     role   role   role   ok
GET    /v1/status                      ok     ok     ok     role   role   role   ok
GET    /v1/leader                      ok     ok     ok     role   role   role   ok
GET    /v1/raft/status                 ok     ok     ok     role   role   role   ok
GET    /v1/raft/peers                  ok     ok     ok     role   role   role   ok
GET    /v1/raft/log                    ok     ok     ok     role   role   role   ok
GET    /metrics                        ok     ok     ok     role   role   role   ok
GET    /v1/why/{id}                    ok     ok     ok     role   role   role   ok
`

// streamJobs are the submits of jobs with input or output, as the verbs of rc send them.
var streamJobs = map[string]string{
	"stdin":   strings.Replace(submitTerminal, `"tty"`, `"stdin"`, 1),
	"tty":     `{"hold":"j-1","command":["sh"],"stdio":"tty"}`,
	"exec":    `{"hold":"j-1","command":["env"]}`,
	"pipe":    `{"hold":"j-1","command":["cat"],"stdio":"pipe"}`,
	"ssh":     `{"hold":"j-1","command":["rcd","sshd"],"stdio":"pipe"}`,
	"forward": `{"hold":"j-1","command":["rcd","forward"],"stdio":"pipe"}`,
	"copy":    `{"kind":"copy","job":"j-2","stdio":"pipe"}`,
}

// openRoutes need no credential of rc.
var openRoutes = []string{"GET /v1/ca", "GET /healthz", "GET /readyz", "GET /openapi.json", "GET /{$}", "GET /v1/sign-in/{id}", "POST /v1/sign-in/{id}"}

// refusedAs contains the status and the code for each cell except ok.
var refusedAs = map[string]struct {
	status int
	code   string
}{
	"role": {403, wire.CodeForbidden}, "owner": {403, string(command.NotJobOwner)}, "host": {403, wire.CodeForbidden}, "none": {404, wire.CodeNotFound},
	"upload": {409, wire.CodeUploadNotWanted}, "unkept": {409, wire.CodeBundleMissing},
}

// TestEveryRouteAndCredential sends every route with every credential of accessTable, and with those
// that are never valid, through a follower. A refused request changes nothing, and only the owner of a
// job gets its environment.
func TestEveryRouteAndCredential(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(accessTable), "\n")
	names := strings.Fields(lines[0])
	cells := map[string][]string{}
	for _, line := range lines[1:] {
		fields := strings.Fields(line)
		cells[fields[0]+" "+fields[1]] = fields[2:]
	}
	s := newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil)
	for _, r := range s.routes() {
		requests := 0
		for _, name := range slices.Sorted(maps.Keys(cells)) {
			pattern, special, _ := strings.Cut(name, "+")
			if pattern != r.pattern {
				continue
			}
			row := cells[name]
			requests++
			delete(cells, name)
			t.Run(name, func(t *testing.T) {
				inBubble(t, func(t *testing.T, c *cluster) {
					a := c.arrangeAccess(r, special)
					a.invalid("")
					// A permitted request may end the job.
					for _, permitted := range []bool{false, true} {
						for i, who := range names {
							if (row[i] == "ok") == permitted {
								a.check(who, row[i])
							}
						}
					}
				})
			})
		}
		switch {
		case slices.Contains(openRoutes, r.pattern):
			t.Run(r.pattern, func(t *testing.T) {
				inBubble(t, func(t *testing.T, c *cluster) { c.arrangeAccess(r, "").check("", "ok") })
			})
		case r.pattern == "POST /v1/join":
			t.Run(r.pattern, func(t *testing.T) {
				inBubble(t, func(t *testing.T, c *cluster) {
					a := c.arrangeAccess(r, "")
					a.invalid("-code")
					for _, who := range names {
						a.refused(who, 401, wire.CodeUnauthorized)
					}
					a.check("code", "ok")
				})
			})
		case requests == 0:
			t.Errorf("%s is missing in accessTable", r.pattern)
		}
	}
	for name := range cells {
		t.Errorf("%s is in accessTable, but not a route", name)
	}
}

// accessCheck sends one request with several credentials.
type accessCheck struct {
	*cluster
	method, path, body string
	headers            []string
	renew              func() // creates what a permitted request deletes; may be nil
}

// arrangeAccess creates the credentials, a hold j-1 and a terminal job j-2 of ann, and the request.
func (c *cluster) arrangeAccess(r route, special string) *accessCheck {
	c.t.Helper()
	c.token("rc_expired", "ann", model.RoleAdmin, time.Minute)
	c.joinCode("rc_expired-code", "ann", model.RoleAdmin)
	c.advance(2 * time.Hour)
	c.token("rc_revoked", "gone", model.RoleAdmin, 0)
	c.joinCode("rc_revoked-code", "gone", model.RoleAdmin)
	c.must(&command.TokenRevoke{Target: "gone"})
	c.joinCode("rc_code", "eve", model.RoleAdmin)
	for name, role := range map[string]model.Role{"ann": model.RoleClient, "bob": model.RoleClient, "wall": model.RoleViewer,
		"box": model.RoleAgent, "far": model.RoleAgent, "root": model.RoleAdmin} {
		c.token("rc_"+name, name, role, 0)
	}
	c.joinCode("rc_c4-code", "c4", model.RoleController)
	code, token := sha256.Sum256([]byte("rc_c4-code")), sha256.Sum256([]byte("rc_c4"))
	c.must(&command.TokenExchange{Code: code[:], Hash: token[:]})
	n := c.nodes["c2"]
	n.submitAs("rc_ann", submitHold)
	n.submitAs("rc_ann", strings.Replace(submitTerminal, "{", `{"env":{"KEY":"planted"},`, 1))
	c.start(1)
	c.start(2)

	a := &accessCheck{cluster: c}
	a.method, a.path, a.body, a.headers = sample(r)
	job := uint64(2)
	for word := range strings.SplitSeq(special, "+") {
		switch word {
		case "":
		case "inside":
			a.body = strings.Replace(a.body, `"device_id":"box:gpu1"`, `"hold":"j-1"`, 1)
		case "service":
			c.finish(1, model.EndExited, 0, "")
			c.allowServices()
			n.setService("rc_ann", "qwen", "")
			job = 3
			c.start(job)
			a.path = strings.Replace(a.path, "j-1", "j-3", 1)
		case "write":
			a.path += "?take_over=true"
		case "resume":
			a.path += "?writer=1"
		case "tail":
			a.path += "?tail=5&follow=false"
		case "ended":
			c.finish(job, model.EndExited, 0, "")
		default:
			if word == "stdin" { // it needs the device
				c.finish(2, model.EndExited, 0, "")
			}
			n.submitAs("rc_ann", streamJobs[word])
			job = 3
			c.start(job)
			a.path = strings.NewReplacer("j-1", "j-3", "j-2", "j-3").Replace(a.path)
		}
	}
	if strings.HasPrefix(a.path, "/v1/arrays") {
		c.allowBundles()
		fetchAs[wire.Array](n, "rc_ann", "POST", "/v1/arrays", arrayOf(strings.Replace(submitTrue, "{", `{"env":{"KEY":"planted"},`, 1)))
	}
	if strings.HasPrefix(a.path, "/v1/services") {
		c.allowServices()
		c.allowServiceChanges()
		a.renew = func() { n.setService("rc_ann", "qwen", "") }
		a.renew()
	}
	if isSignInRoute(r) {
		c.addIssuer()
	}
	if strings.HasPrefix(a.path, "/v1/groups") {
		c.allowGroups()
		c.must(&command.GroupSet{Name: "vision"})
	}
	switch r.pattern {
	case "POST /v1/jobs/{id}/again":
		a.path, a.body = "/v1/jobs/j-2/again", `{"stdio":"tty"}`
	case "POST /v1/jobs/{id}/requeue":
		c.allowBundles()
	case "POST /v1/jobs/{id}/change":
		c.allowBundles()
		n.submitAs("rc_ann", submitTrue)
		a.path = "/v1/jobs/j-3/change"
	case "GET /v1/jobs/{id}":
		a.path = "/v1/jobs/j-2"
	case readRoute:
		c.allowBundles()
		n.step("PUT", objectPath, "rc_ann", "", sampleObject)
		n.submitAs("rc_ann", strings.Replace(submitBundle, `"device_id":"box:gpu1"`, `"hold":"j-1"`, 1))
		a.path = strings.Replace(a.path, "j-1", "j-3", 1)
	case beginResultsRoute, putResultsRoute, storeResultsRoute, reportRoute, deleteResultsRoute, fetchedRoute:
		c.wantUpload("rc_ann")
	case releaseResultsRoute:
		c.wantRelease("rc_ann")
	case listResultsRoute, layersRoute, servedRoute, readResultsRoute:
		c.wantUpload("rc_ann")
		n.storeResults(3, 0, firstResults)
		n.submitAs("rc_ann", submitAfter(`"from":["j-3"]`))
		a.path = strings.Replace(a.path, "j-1", "j-4", 1)
		if r.pattern == readResultsRoute {
			a.path += "?of=j-3"
		}
	case "DELETE /v1/tokens/{id}":
		a.path = "/v1/tokens/bob"
	case "POST /v1/streams/{id}":
		ctx, cancel := context.WithCancel(context.Background())
		c.t.Cleanup(cancel)
		resp, err := n.try(ctx, "GET", "/v1/jobs/j-2/attach?take_over=true", "rc_ann", "", "Accept", wire.StreamMediaType)
		if err != nil {
			c.t.Fatal(err)
		}
		a.path = "/v1/streams/" + resp.Header.Get(wire.HeaderStream)
	}
	return a
}

// invalid sends the request with credentials that are not valid for any request.
func (a *accessCheck) invalid(kind string) {
	a.t.Helper()
	for _, who := range []string{"", "expired" + kind, "revoked" + kind, "of-another-cluster"} {
		a.refused(who, 401, wire.CodeUnauthorized)
	}
	if kind == "" {
		a.refused("code", 401, wire.CodeUnauthorized)
	}
}

// check sends the request and compares the response with a cell.
func (a *accessCheck) check(who, cell string) {
	a.t.Helper()
	if cell != "ok" {
		want, known := refusedAs[cell]
		if !known {
			a.t.Fatalf("unknown cell %q", cell)
		}
		a.refused(who, want.status, want.code)
		return
	}
	status, raw := a.send(who)
	if a.renew != nil {
		a.renew()
	}
	if slices.Contains([]int{401, 403, 404, 405}, status) {
		a.t.Errorf("%s: %d %s, want a permitted request", who, status, raw)
	}
	if strings.Contains(raw, "planted") && who != "ann" && a.path != "/v1/backup" {
		a.t.Errorf("%s gets the environment of a job of ann: %s", who, raw)
	}
}

func (a *accessCheck) refused(who string, status int, code string) {
	a.t.Helper()
	before := a.machine.Digest()
	got, raw := a.send(who)
	if got != status || !strings.Contains(raw, fmt.Sprintf(`"error":%q`, code)) {
		a.t.Errorf("%q: %d %s, want %d %s", who, got, raw, status, code)
	}
	if a.machine.Digest() != before || a.nodes["c1"].lastHeartbeat() != 0 {
		a.t.Errorf("%q: the refused request changed something", who)
	}
}

// send returns the status and what the response contains within 10 seconds.
func (a *accessCheck) send(who string) (status int, raw string) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	token := ""
	if who != "" {
		token = "rc_" + who
	}
	resp, err := a.nodes["c2"].try(ctx, a.method, a.path, token, a.body, a.headers...)
	if err != nil {
		a.t.Fatalf("%s: %v", who, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == 101 {
		return 101, ""
	}
	body, _ := io.ReadAll(resp.Body) // some responses do not end
	return resp.StatusCode, string(body)
}
