package web

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"unicode/utf16"

	"rcd/wire"
)

func TestTheHeadingOfAJobHasItsName(t *testing.T) {
	a, b := withResults(t, nil)
	a.job.Name = "<i>lora"
	b.shows("/jobs/j-3", 200, "&lt;i&gt;lora</bdi></h1>")
}

func TestALongTextShowsItsFirstRows(t *testing.T) {
	_, b := withResults(t, map[string]string{
		"all.csv":  "step,loss\n" + strings.Repeat("1,0.25\n", 60_000) + "last,row\n",
		"one.json": strings.Repeat("€", maxText/2), // the limit is inside a character
		"weights":  strings.Repeat("\x00", maxText+1),
	})
	b.shows("/jobs/j-3/results", 200, "step,loss", "1,0.25</pre>", "€</pre>", "first rows", "!last,row", "!UTF-8 text")
	b.shows("/jobs/j-3/results?path=weights", 200, "not UTF-8 text", "!first rows")
}

func TestAnEarlyLineBreakDoesNotEndAPreview(t *testing.T) {
	_, b := withResults(t, map[string]string{
		"bar.log":  "seed 7\n" + strings.Repeat("\rstep 1 of 9 done", maxText/8),
		"one.json": "{\n" + strings.Repeat("€", maxText/2),
	})
	b.shows("/jobs/j-3/results?path=bar.log", 200, "seed 7", "step 1 of 9 done", "first rows")
	b.shows("/jobs/j-3/results?path=one.json", 200, "{\n€€", "€</pre>")
}

// inUTF16 returns a text as PowerShell 5 writes it.
func inUTF16(text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\uFEFF" + text)) {
		data = binary.LittleEndian.AppendUint16(data, unit)
	}
	return string(data)
}

func TestAPreviewHasNoByteOrderMarkAndNoBrokenCharacter(t *testing.T) {
	for _, test := range []struct{ name, data, want string }{
		{"excel.csv", "\uFEFFstep,größe\r\n1,2\r\n", "\nstep,größe\n1,2\n</pre>"},
		{"joined.csv", "\uFEFFa\n\uFEFFb", "\na\nb</pre>"},
		{"colours.log", "\uFEFF\x1b[0mdone", "\ndone</pre>"},
		{"utf16.txt", inUTF16("größe\r\n完成"), "\ngröße\n完成</pre>"},
		{"big-endian.txt", "\xfe\xff\x00o\x00k", "\nok</pre>"},
		{"cut.txt", "\uFEFF" + strings.Repeat("😀", maxText/2), "😀</pre>"},
		{"cut-utf16.txt", inUTF16(strings.Repeat("😀", maxText/2)), "😀</pre>"}, // between the halves of a pair
		{"marks.txt", strings.Repeat("\uFEFF", maxText), "This file is empty"},
		{"mark.txt", "\uFEFF", "This file is empty"},
	} {
		_, b := withResults(t, map[string]string{test.name: test.data})
		b.shows("/jobs/j-3/results?path="+test.name, 200, test.want, `!\ufeff`, "!\uFEFF", "!\uFFFD")
	}
}

func TestAPreviewOmitsACharacterThatTheJobIsStillWriting(t *testing.T) {
	a, b := withResults(t, map[string]string{"train.log": "10 \xe2\x82"})
	b.shows("/jobs/j-3/results", 200, "not UTF-8 text")
	a.job.State = "running"
	b.shows("/jobs/j-3/results", 200, "\n10 </pre>")
}

func TestFirstRowsEndWithAWholeRowOrCharacter(t *testing.T) {
	for text, want := range map[string]string{
		"one\ntwo\nthr":         "one\ntwo",
		"a\n10%\r20%\r3":        "a\n10%\r20%",
		"a\nlong line \xe2\x82": "a\nlong line ",
		"":                      "",
	} {
		if got := string(firstRows([]byte(text))); got != want {
			t.Errorf("%q is cut to %q, want %q", text, got, want)
		}
	}
}

func TestALogHasColoursButNoMarkupOfItsOwn(t *testing.T) {
	_, b := withResults(t, map[string]string{
		"train.log": "\x1b[32mINFO\x1b[0m <script>\u202e\n\x1b]8;;https://example.com\x1b\\link\x1b]8;;\x1b\\\n" +
			"\x1b]1338;url=x.png\a\n\x1b[31\"><u>m\n",
		"bar.log": "at 10%\rat 99%\n",
	})
	b.shows("/jobs/j-3/results", 200, `<span class="term-fg32">INFO</span>`, `&lt;script&gt;\u202e`, "link", "at 99%", "colours.css",
		"!<script>", "!example.com", "!<img", "!<u>", "!\x1b", "!\u202e", "!at 10%")
}

func TestOnlyAPictureOpensAtFullSize(t *testing.T) {
	_, b := withResults(t, map[string]string{"fake.png": "<script>", "loss.png": pngStart})
	b.shows("/jobs/j-3/results", 200, "&amp;inline")
	b.shows("/jobs/j-3/results/picture?stored&inline&path=fake.png", 415, "!<script>")
	for route, want := range map[string]string{"picture": "inline;", "download": "attachment;"} {
		resp, err := b.http.Get(b.url + "/jobs/j-3/results/" + route + "?stored&inline&path=loss.png")
		b.read(resp, err)
		if h := resp.Header; !strings.HasPrefix(h.Get("Content-Disposition"), want) || !strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox;") {
			t.Errorf("%s has the headers %v, want %s in a sandbox", route, h, want)
		}
	}
}

func TestADirectoryHasTheCommandThatDownloadsIt(t *testing.T) {
	_, b := withResults(t, map[string]string{"-x/a": "1", "a;b/c": "2"})
	b.shows("/jobs/j-3/results", 200, "rc fetch j-3 .<")
	b.shows("/jobs/j-3/results?path=-x", 200, "rc fetch j-3 ./-x<")
	b.shows("/jobs/j-3/results?path=a%3Bb", 200, "rc fetch j-3 &#39;a;b&#39;<")
	b.shows("/jobs/j-3/results?path=-x/a", 200, "!rc fetch")
}

// withSweep returns the array a-1. Its first member has not started, and all others are j-3.
func withSweep(t *testing.T) (*resultsAPI, *browser) {
	t.Helper()
	a, b := withResults(t, map[string]string{"<i>.png": pngStart, "loss.png": pngStart, "score": "1"})
	members := []wire.ArrayMember{{JobID: "j-2"}}
	for i := range 2 * picturesOnPage {
		members = append(members, wire.ArrayMember{JobID: "j-3", Values: []string{fmt.Sprint(i)}, Work: a.job.Work})
	}
	a.bodies["/v1/arrays/a-1/members"] = wire.ArrayMembers{
		Array: wire.Array{ID: "a-1", Submitter: "ann", Axes: []string{"seed"}, Size: 99}, Members: members, NextCursor: "j-14",
	}
	return a, b
}

func TestAnArrayShowsItsOwnerOnePictureOfEachMemberOnRequest(t *testing.T) {
	a, b := withSweep(t)
	b.shows("/arrays/a-1", 200, `href="/arrays/a-1/pictures"`, "rc fetch a-1", "!<img")
	b.shows("/arrays/a-1/pictures", 200, "seed=10", "has no results", "cursor=j-14", "&lt;i&gt;.png", "!<i>")
	b.shows("/arrays/a-1/pictures?path=score", 200, "has no score to show", "!<img")
	_, page := b.get("/arrays/a-1/pictures?path=loss.png")
	if got := strings.Count(page, `<img src="/jobs/j-3/results/picture?path=loss.png`); got != picturesOnPage-1 {
		t.Errorf("%d pictures, want %d", got, picturesOnPage-1)
	}
	for _, who := range []wire.Whoami{{Role: "admin", Name: "bob"}, {Role: "client", Name: "bob"}, {Role: "viewer", Name: "ann"}} {
		a.bodies["/v1/whoami"] = who
		b.shows("/arrays/a-1", 200, "!/pictures", "!rc fetch")
		b.shows("/arrays/a-1/pictures", 403, "!loss.png")
	}
}

func TestAnArraySaysThatItOffersOnlySomePictures(t *testing.T) {
	_, b := withSweep(t)
	b.shows("/arrays/a-1/pictures", 200, "!other pictures")
	files := map[string]string{}
	for i := range shownPictures + 1 {
		files[fmt.Sprintf("%d.png", i)] = pngStart
	}
	a, b := withResults(t, files)
	a.bodies["/v1/arrays/a-1/members"] = wire.ArrayMembers{Array: wire.Array{ID: "a-1", Submitter: "ann"}, Members: []wire.ArrayMember{{JobID: "j-3", Work: a.job.Work}}}
	b.shows("/arrays/a-1/pictures", 200, "other pictures")
}

func TestResultsSayWhenTheyWereListed(t *testing.T) {
	a, b := withSweep(t)
	for _, path := range []string{"/jobs/j-3/results", "/arrays/a-1/pictures"} {
		b.shows(path, 200, "Listed at <time", "!before the") // they can still be deleted
	}
	list := a.bodies["/v1/arrays/a-1/members"].(wire.ArrayMembers)
	list.Array.Running, a.job.State = 1, "running"
	a.bodies["/v1/arrays/a-1/members"] = list
	for _, path := range []string{"/jobs/j-3/results", "/arrays/a-1/pictures"} {
		b.shows(path, 200, "Listed at <time", `data-show="ago"`, "Select Refresh", ">Refresh</a>")
	}
}

func TestAnArrayWithFailuresShowsItsOwnerTheCommandThatRepeatsThem(t *testing.T) {
	a, b := withResults(t, map[string]string{"score": "1"})
	has := func(array wire.Array, texts ...string) {
		t.Helper()
		array.ID, array.Submitter = "a-1", "ann"
		a.bodies["/v1/arrays/a-1/members"] = wire.ArrayMembers{Array: array, Members: []wire.ArrayMember{{JobID: "j-3"}}}
		b.shows("/arrays/a-1", 200, texts...)
	}
	has(wire.Array{Succeeded: 2}, "!rc again")
	has(wire.Array{Failed: 1}, "<code>rc again --failed a-1<", "<code>rc again --failed a-1 --resume<")
	has(wire.Array{Failed: 1, Cancelled: 1}, "failed and cancelled jobs")
	has(wire.Array{Failed: 1, Running: 1}, "<code>rc wait a-1; rc again --failed a-1<")
	a.job.Files, a.job.Secrets = true, []string{"HF_TOKEN"}
	has(wire.Array{Failed: 1}, "<code>rc again --failed a-1 --sync .<", "Set HF_TOKEN", "!--resume")
	a.bodies["/v1/whoami"] = wire.Whoami{Role: "admin", Name: "bob"}
	has(wire.Array{Failed: 1}, "!rc again")
}

func TestThePicturesOfAnArrayStartCopiesOnlyOnRequest(t *testing.T) {
	a, b := withSweep(t)
	a.job.Work.Stored = nil
	b.shows("/arrays/a-1", 200)
	request, err := http.NewRequest(http.MethodGet, b.url+"/arrays/a-1/pictures", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Sec-Fetch-Site", "same-site")
	b.read(b.http.Do(request))
	if copies := a.copies.Load(); copies != 0 {
		t.Errorf("%d copies, want none", copies)
	}
	b.shows("/arrays/a-1/pictures", 200, "box0 is not responding")
}

func TestARefusalInPlaceOfAPreviewHasNoCode(t *testing.T) {
	a, b := withSweep(t)
	a.job.Work.Stored = nil
	a.copyRefusal = codeNotOwner
	b.shows("/arrays/a-1/pictures", 200, "the copy is refused", "!"+codeNotOwner)
	a.copyRefusal = "queue_full"
	b.shows("/arrays/a-1/pictures", 200, "the copy is refused", "!queue_full")
	a.job.Work = nil
	b.shows("/arrays/a-1/pictures", 200, "j-3 has no results", "!: j-3 has no results")
}
