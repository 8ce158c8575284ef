package web

import (
	"cmp"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"rcd/wire"
)

// collect follows the links with a label from a page on. It returns the first group of each match of a
// pattern, and the number of pages.
func (b *browser) collect(path, label, pattern string) (found []string, pages int) {
	b.Helper()
	link, row := regexp.MustCompile(`href="([^"]*)">`+label+`<`), regexp.MustCompile(pattern)
	for pages = 1; pages < 100; pages++ {
		_, page := b.get(path)
		for _, match := range row.FindAllStringSubmatch(page, -1) {
			found = append(found, match[1])
		}
		next := link.FindStringSubmatch(page)
		if next == nil {
			break
		}
		path = html.UnescapeString(next[1])
	}
	return found, pages
}

func TestASearchLeadsToEveryHitOnce(t *testing.T) {
	const jobs = searchedJobs + 250
	api := &fakeAPI{bodies: lab(1, 1, 1)}
	api.bodies["/v1/jobs"] = func(q url.Values) any {
		var list wire.JobList
		n, _ := strconv.Atoi(cmp.Or(q.Get("cursor"), strconv.Itoa(jobs)))
		for ; n > 0 && strconv.Itoa(len(list.Jobs)) != q.Get("limit"); n-- {
			list.Jobs = append(list.Jobs, wire.Job{ID: fmt.Sprint("j-", n), Kind: "job", Command: []string{fmt.Sprintf("fold%d-run%d.", n%7, n)}})
		}
		if n > 0 {
			list.NextCursor = strconv.Itoa(n)
		}
		return list
	}
	b := open(t, api, false)
	var want []string
	for n := jobs - jobs%7; n > 0; n -= 7 {
		want = append(want, fmt.Sprint("j-", n))
	}
	for text, want := range map[string][]string{"fold0": want, "run5.": {"j-5"}} {
		got, pages := b.collect("/jobs?q="+text, "Search older jobs", `href="/jobs/(j-\d+)"`)
		if !slices.Equal(got, want) || pages < 2 {
			t.Errorf("%s: %d hits on %d pages, want %d on several: %v", text, len(got), pages, len(want), got)
		}
	}
	b.shows("/jobs?q=fold0", 200, "Older jobs may match")
	b.shows("/jobs?q=run5.", 200, "No matching jobs in this part")
	b.shows("/jobs?q=run5.&cursor=10", 200, "!Older jobs may match")
}

func TestALongListOfResultsLeadsToEveryFileOnce(t *testing.T) {
	files, want := map[string]string{}, []string(nil)
	for i := range 2*maxFileRows + 1 {
		want = append(want, fmt.Sprintf("%03d.txt", i))
		files["a b/"+want[i]] = "text"
	}
	_, b := withResults(t, files)
	const first = "/jobs/j-3/results?path=a+b"
	if got, pages := b.collect(first, "Next", `aria-label="Download ([^"]*)"`); !slices.Equal(got, want) || pages != 3 {
		t.Errorf("%d pages have %v, want 3 with %v", pages, got, want)
	}
	b.shows(first, 200, "Rows 1 to 50 of 101", "rc files j-3 &#39;a b&#39;", "<figure")
	b.shows(first+"&from=999", 200, "Rows 101 to 101 of 101", `from=100">Refresh`, "!<figure")
	b.shows("/jobs/j-3/results", 200, "!Rows 1", "!Next")
}

func TestAHistoryThatIsCutNamesTheCommandForTheRest(t *testing.T) {
	for want, why := range map[string]wire.Why{
		"rc why -n 100":  {Steps: make([]wire.WhyStep, 20)},
		"!rc why -n 100": {Steps: make([]wire.WhyStep, 20), Complete: true},
		"!rc why -n":     {Steps: make([]wire.WhyStep, 2)}, // the controller has no more
	} {
		bodies := lab(1, 1, 1)
		bodies["/v1/why/j-1"], bodies["/v1/why/box0:gpu0"] = why, why
		b := open(t, &fakeAPI{bodies: bodies}, false)
		b.shows("/jobs/j-1", 200, want)
		b.shows("/devices/box0:gpu0", 200, want)
	}
	for first, want := range map[int]string{1: "!Only the last", 2: "Only the last 2 are shown"} {
		bodies := lab(1, 1, 1)
		bodies["/v1/jobs/j-1"] = wire.JobView{Job: wire.Job{ID: "j-1", Kind: "job", EarlierAttempts: []wire.Attempt{{Number: first}, {Number: first + 1}}}}
		open(t, &fakeAPI{bodies: bodies}, false).shows("/jobs/j-1", 200, want)
	}
}
