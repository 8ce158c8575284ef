package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/controller/api/journal"
	"rcd/fsm/command"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

// newestTexts fetches the newest lines of the Raft log with the given query parameters. It returns
// each line's text, with " [routine]" appended for background activity, and the whole response.
func (n *node) newestTexts(query string) (texts []string, page wire.RaftLog) {
	n.cluster.t.Helper()
	page = decode[wire.RaftLog](n.cluster.t, n.ask("GET", "/v1/raft/log?newest=true&"+query, "", 200))
	for _, e := range page.Entries {
		if e.Routine {
			e.Text += " [routine]"
		}
		texts = append(texts, e.Text)
	}
	return texts, page
}

func TestTheNewestEntriesOfTheLogAreSentencesWithoutRoutine(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowBundles() // called only to enable newer cluster features
		n.submit(`{"submitter":"ann","kind":"hold","device_id":"box:gpu0,box:gpu1","reason":"profiling","max_runtime_seconds":3600}`)
		c.start(1)
		c.request("k1", "eve", &command.JobKill{Job: 1, By: "eve"})
		for range 2 * entriesAtOnce {
			c.must(&command.JobPrune{Limit: 1})
		}
		c.finish(1, model.EndExited, 3, "")
		c.request("d1", "root", &command.HostDrain{Host: "box", Reason: "new fans"})
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Detected, Sets: []model.DeviceLabels{{Name: "gpu0"}}})
		want := []string{
			"ann requested hold j-1: profiling; ann's hold j-1 was assigned to box:gpu0-1",
			"ann's hold j-1 started on box",
			"eve asked to stop j-1 (refused: not job owner)",
			"ann's hold j-1 ended: failed with exit code 3",
			"root drained host box: new fans",
		}
		last, page := n.newestTexts("routine=false&n=3")
		earlier, _ := n.newestTexts(fmt.Sprintf("routine=false&n=2&index=%d", page.Next))
		if got := append(earlier, last...); !slices.Equal(got, want) || !page.More {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		for query, want := range map[string]string{"n=1": "box reported the labels of 1 device [routine]", "n=1&kind=job.start": want[1]} {
			if got, _ := n.newestTexts(query); !slices.Equal(got, []string{want}) {
				t.Errorf("%s: %q, want %q", query, got, want)
			}
		}
		all, page := n.newestTexts("routine=false")
		if forward := n.logLines("routine=false"); len(forward) != len(all) || page.More {
			t.Errorf("%d lines from the start, and %d from the end", len(forward), len(all))
		}
	})
}

func TestPeriodsHaveTheNameAndTheResultOfTheirJob(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowBundles() // called only to enable newer cluster features
		n.submit(`{"submitter":"ann","name":"warm-up","device_id":"box:gpu0","command":["true"]}`)
		c.start(1)
		period := func() wire.Period {
			return decode[wire.Timeline](t, n.ask("GET", "/v1/timeline", "", 200)).Devices[0].Periods[0]
		}
		if p := period(); p.Name != "warm-up" || p.State != "" {
			t.Errorf("while it runs: %+v", p)
		}
		c.finish(1, model.EndExited, 3, "")
		if p := period(); p.State != "failed" || p.Code != "exited" || p.Message != "failed with exit code 3" {
			t.Errorf("after its end: %+v", p)
		}
	})
}

func TestTheLogAndTheStatusHaveAHeadlineForEachSentence(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		c.allowServiceChanges()
		n.submit(`{"submitter":"ann","kind":"hold","device_id":"box:gpu0,box:gpu1","reason":"private","max_runtime_seconds":60}`)
		c.start(1)
		c.finish(1, model.EndExited, 3, "private")
		n.setService(clientToken, "qwen", "")
		n.ask("POST", qwenPath+"/stop", `{"reason":"private"}`, 200)
		n.ask("POST", "/v1/devices/box:gpu0/fault", `{"reason":"private"}`, 200)

		private := 0
		check := func(headline, sentence string) {
			t.Helper()
			private += strings.Count(sentence, "private")
			if want := oldtext.Headline("", sentence); headline != want || strings.Contains(headline, "private") {
				t.Errorf("the headline of %q is %q, want %q", sentence, headline, want)
			}
		}
		_, page := n.newestTexts("n=100")
		for _, e := range page.Entries {
			check(e.Headline, e.Text)
			for i, effect := range e.Effects {
				check(e.EffectHeadlines[i], effect)
			}
		}
		for _, change := range fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "").Changes {
			check(change.Headline, change.Message)
		}
		if private < 4 {
			t.Errorf("%d private texts, want each of the four", private)
		}
	})
}

func TestPathsInTheJournalOfAnOlderVersionAreHidden(t *testing.T) {
	for stored, want := range map[string]string{
		"jobs=[{from_paths=[{job=j-1 path=a} {job=j-1 path=b}] secrets=KEY}]": "jobs=[{from_paths secrets=KEY}]",
		"jobs=[{from_paths=[{job=j-1 path=out/priv...":                        "jobs=[{from_paths",
	} {
		lines, _ := LogFilter{}.lines(&journal.Entry{Lines: []journal.Line{{Kind: "job.enqueue", Summary: stored}}})
		if len(lines) != 1 || lines[0].Summary != want {
			t.Errorf("%q is shown as %+v, want %q", stored, lines, want)
		}
	}
}

func TestSetupInTheJournalOfAnOlderVersionIsHidden(t *testing.T) {
	for stored, want := range map[string]string{
		`jobs=[{name=a setup="pip install x" rebuild}] request=1`:     `jobs=[{name=a rebuild}] request=1`,
		`jobs=[{name=a setup=./in${X}stall}] request=1`:               `jobs=[{name=a}] request=1`,
		`spec={name=a setup="echo \"x y\" }] z\\"} share="bob"`:       `spec={name=a} share="bob"`,
		`jobs=[{name=a setup="x y"} {name=b setup=z}]`:                `jobs=[{name=a} {name=b}]`,
		`jobs=[{name=a setup="echo from_paths=[{ x }] y"}]`:           `jobs=[{name=a}]`,
		`jobs=[{name=a setup="pip install -i https://ann:pa…`:         `jobs=[{name=a`,
		`jobs=[{name=a setup="echo x \…`:                              `jobs=[{name=a`,
		`jobs=[{name=a setup=./inst… request=1`:                       `jobs=[{name=a request=1`,
		`jobs=[{command="train setup=fast"}]`:                         `jobs=[{command="train setup=fast"}]`,
		`jobs=[{command="train setup=" setup="x y"}]`:                 `jobs=[{command="train setup="}]`,
		`jobs=[{command="train" client_key=a"b setup="x y" rebuild}]`: `jobs=[{command="train" client_key=a"b rebuild}]`,
	} {
		lines, _ := LogFilter{}.lines(&journal.Entry{Lines: []journal.Line{{Kind: "job.enqueue", Summary: stored}}})
		if len(lines) != 1 || lines[0].Summary != want {
			t.Errorf("%q is shown as %+v, want %q", stored, lines, want)
		}
	}
}
