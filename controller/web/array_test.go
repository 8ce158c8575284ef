package web

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// labWithArray adds a-1, of whose 10,000 members j-1 runs and j-2 is the next.
func labWithArray() *fakeAPI {
	bodies := lab(1, 1, 4)
	a := wire.Array{
		ID: "a-1", Name: "lr", Submitter: "ann", State: wire.ArrayRunning, Command: []string{"train", "{seed}"}, Axes: []string{"seed"},
		Size: 10_000, Queued: 9_998, Running: 1, Failed: 1, AtOnce: 4, SubmittedAt: now,
	}
	bodies["/v1/arrays/a-1/members"] = wire.ArrayMembers{Array: a, NextCursor: "j-601", Members: slices.Repeat([]wire.ArrayMember{
		{JobID: "j-2", Values: []string{"<b>7\u202e"}, Result: wire.ArrayFailed, State: "failed", Message: "failed with exit code 3",
			StartedAt: at(-time.Hour), DurationMS: 90_000, LastLine: "<script>loss 0.25"},
		{JobID: "j-3", Values: []string{"8"}, Result: wire.ArrayRunning, LastLineMissing: true},
	}, membersOnPage/2)}
	next := bodies["/v1/jobs/j-2"].(wire.JobView)
	next.Job.Array, next.Job.Each = "a-1", map[string]string{"seed": "7"}
	bodies["/v1/jobs/j-2"] = next
	bodies["/v1/queue"] = wire.Queue{Total: a.Queued, Arrays: []wire.QueuedArray{{Array: a, Next: &next}}}
	for i := range bodies["/v1/timeline"].(wire.Timeline).Devices[0].Periods {
		bodies["/v1/timeline"].(wire.Timeline).Devices[0].Periods[i].Array = "a-1"
	}
	return &fakeAPI{bodies: bodies}
}

func TestAnArrayHasAPageToWhichItsLineAndItsMembersLink(t *testing.T) {
	b := open(t, labWithArray(), false)
	for path, wants := range map[string][]string{
		"/arrays/a-1?cursor=j-401": {
			`>seed</a></th>`, `&lt;b&gt;7\u202e`, "failed with exit code 3", "1 min", "&lt;script&gt;loss 0.25", "not available", "all 2 GPUs are busy",
			"9998 queued", `href="/arrays/a-1">First`, `cursor=j-201">Previous`, `cursor=j-601">Next`, `cursor=j-9801">Last`,
		},
		"/arrays/a-1?result=failed": {`aria-current="true">1 failed`, `href="/arrays/a-1?cursor=j-601&amp;result=failed">Next`},
		"/search?q=a-1":             {"Stop a-1"},
		"/jobs/j-2":                 {`href="/arrays/a-1"`, "seed=7"},
		"/":                         {`href="/arrays/a-1"`, "1 failed, 1 running, 9998 queued", "all 2 GPUs are busy"},
	} {
		status, page := b.get(path)
		for _, want := range wants {
			if status != 200 || !strings.Contains(page, want) {
				t.Errorf("%s: status %d, without %q", path, status, want)
			}
		}
	}
	_, page := b.get("/")
	if _, events, _ := strings.Cut(page, `id="recent"`); strings.Count(events, `href="/jobs/`) != 1 || strings.Contains(page, "No jobs are waiting") {
		t.Errorf("the overview does not show the array once:\n%s", events)
	}
}

func TestTheOverviewShowsFewArraysAndThoseThatWaitFirst(t *testing.T) {
	api := labWithArray()
	queue := api.bodies["/v1/queue"].(wire.Queue)
	var running []wire.QueuedArray
	for i := range 8 {
		running = append(running, wire.QueuedArray{Array: wire.Array{ID: fmt.Sprintf("a-%d", 20+i), Submitter: "bob", Size: 1, Running: 1}})
	}
	queue.Arrays, queue.MoreArrays = append(running, queue.Arrays...), 2
	api.bodies["/v1/queue"] = queue
	_, page := open(t, api, false).get("/")
	_, panel, _ := strings.Cut(page, `id="arrays"`)
	panel, _, _ = strings.Cut(panel, "</section>")
	var got []string
	for _, link := range regexp.MustCompile(`href="/arrays/([^"]+)"`).FindAllStringSubmatch(panel, -1) {
		got = append(got, link[1])
	}
	if want := []string{"a-1", "a-20", "a-21", "a-22", "a-23"}; !slices.Equal(got, want) {
		t.Errorf("the arrays are %q, want %q", got, want)
	}
	if want := `href="/jobs">and 6 more arrays`; !strings.Contains(panel, want) {
		t.Errorf("the panel lacks %q:\n%s", want, panel)
	}
}

func TestOnlyItsOwnerGetsTheButtonThatStopsAnArray(t *testing.T) {
	api := labWithArray()
	b := open(t, api, false)
	if status, _ := b.post("/arrays/a-1/kill", nil); status != 200 || !slices.Equal(api.posted, []string{"/v1/arrays/a-1/kill"}) {
		t.Errorf("status %d, requests %q", status, api.posted)
	}
	api.bodies["/v1/whoami"] = wire.Whoami{Role: "client", Name: "bob"}
	if status, page := b.get("/arrays/a-1"); status != 200 || strings.Contains(page, "Stop a-1") {
		t.Errorf("for another user: %d\n%s", status, page)
	}
}

func TestCellsAreSortedWithNumbersAsNumbers(t *testing.T) {
	for _, want := range [][]string{
		{"-inf", "-10", "-2", "-1e-4", "0", "3e-5", "1e-4", "0.001", ".5", "2", "10", "1E3", "inf", "adam", "nan", "SGD"},
		{"18446744073709551614", "18446744073709551615"},
		{"7b", "13b", "70b"},
		{"node-2:gpu9", "node-2:gpu10", "node-10:gpu0"},
		{"loss -3", "loss -0.5", "loss 9e-3", "loss 0.01", "loss 0.25", "loss 0.3", "loss=-2", "loss=-1"},
	} {
		members := []wire.ArrayMember{{Values: []string{""}}}
		for _, cell := range slices.Backward(want) {
			members = append(members, wire.ArrayMember{Values: []string{cell}})
		}
		for _, descending := range []bool{false, true} {
			var got []string
			for _, i := range sortedBy(members, columnsOf(&wire.Array{Axes: []string{"x"}})[1], descending) {
				got = append(got, members[i].Values[0])
			}
			if !slices.Equal(got, append(want, "")) {
				t.Errorf("descending %t: %q, want %q and the empty cell", descending, got, want)
			}
			slices.Reverse(want)
		}
	}
}

func TestProgressBarsAreSortedByTheirScore(t *testing.T) {
	members := []wire.ArrayMember{
		{LastLine: "100%|###| 9/9 [00:01<00:00, 9.1it/s, acc=0.9]"},
		{LastLine: "100%|###| 9/9 [00:02<00:00, 4.5it/s, acc=0.5]"},
	}
	columns := columnsOf(&wire.Array{})
	if got := sortedBy(members, columns[len(columns)-1], false); !slices.Equal(got, []int{1, 0}) {
		t.Errorf("the order is %v, want [1 0]", got)
	}
}

func TestTheOrderOfAnArrayHoldsAcrossPagesAndFilters(t *testing.T) {
	const size = 450
	api := labWithArray()
	api.bodies["/v1/arrays/a-1/members"] = func(q url.Values) any {
		list := wire.ArrayMembers{Array: wire.Array{ID: "a-1", Axes: []string{"result"}, Size: size, Failed: size}}
		from, _ := model.ParseJobID(q.Get("cursor"))
		for n := max(int(from), 1); n <= size; n++ {
			m := wire.ArrayMember{
				JobID: fmt.Sprint("j-", n), Values: []string{fmt.Sprint(n*7%size - 100)}, Result: wire.ArrayFailed,
				DeviceID: fmt.Sprint("box:gpu", n%12), StartedAt: &now, DurationMS: int64(size - n),
			}
			if strconv.Itoa(len(list.Members)) == q.Get("limit") {
				list.NextCursor = m.JobID
				break
			}
			if q.Has("last_line") {
				m.LastLine = fmt.Sprintf("loss %de-3", (n+50)%size)
			}
			list.Members = append(list.Members, m)
		}
		return list
	}
	b := open(t, api, false)
	_, page := b.get("/arrays/a-1")
	for _, step := range []struct{ link, first, with string }{
		{"result", "j-450", "loss 50e-3"}, // the value -100
		{"Next", "j-350", "loss 400e-3"},
		{"450 failed", "j-450", `aria-sort="ascending"`},
		{"result", "j-257", `aria-sort="descending"`},
		{"Last", "j-7", "loss 57e-3"},
		{"Device", "j-12", `href="/devices/box:gpu0"`},
		{"Device", "j-11", ""},
		{"Duration", "j-450", ""},
		{"Last line", "j-400", "loss 0e-3"},
		{"Job", "j-1", ""},
		{"Job", "j-450", ""},
	} {
		link := regexp.MustCompile(`href="([^"]*)"[^>]*>` + step.link + `</a>`).FindStringSubmatch(page)
		if link == nil {
			t.Fatalf("no link %q in\n%s", step.link, page)
		}
		_, page = b.get(html.UnescapeString(link[1]))
		first := regexp.MustCompile(`href="/jobs/(j-\d+)"`).FindStringSubmatch(page)
		if first == nil || first[1] != step.first || !strings.Contains(page, step.with) || strings.Contains(page, "not available") {
			t.Fatalf("%s begins with %q, want %s, %q and all last lines", link[1], first, step.first, step.with)
		}
	}
	for _, query := range []string{"sort=none", "sort=device&from=-1", "sort=device&from=9999"} {
		if status, page := b.get("/arrays/a-1?" + query); status != 200 || !strings.Contains(page, `href="/jobs/j-`) {
			t.Errorf("%s: status %d, want a page with jobs", query, status)
		}
	}
}
