package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/wire"
)

func TestJobListCollapsesArraysOnlyOnRequest(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitTrue)
		n.do("POST", "/v1/arrays", clientToken, submitFour)
		n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+submitTrue+","+submitTrue+`]}`)
		n.submit(submitTrue)
		c.runAll(1, 0, 1, 0)
		for query, want := range map[string]string{
			"limit=5":               "[[j-8 j-7 j-6 j-5 j-4] [j-3 j-2 j-1]]",
			"by_array=true":         "[[j-8 j-7 j-5 j-1]]",
			"by_array=true&limit=1": "[[j-8] [j-7] [j-5] [j-1]]",
			"by_array=true&limit=3&submitter=ann@box": "[[j-8 j-7 j-5] [j-1]]",
			"by_array=true&limit=1&state=failed":      "[[j-2]]",
			"by_array=true&limit=1&array=a-2":         "[[j-5]]",
		} {
			if got := fmt.Sprint(n.pages(query, func(int) {})); got != want {
				t.Errorf("%s: %s, want %s", query, got, want)
			}
		}
		list := decode[wire.JobList](t, n.ask("GET", "/v1/jobs?by_array=true", "", 200))
		if a := list.ArrayOf(&list.Jobs[2]); len(list.Arrays) != 2 || a.Array.Size != 4 || a.Array.Failed != 1 || a.StartedAt == nil {
			t.Errorf("%+v", list.Arrays)
		}
		if raw := n.ask("GET", "/v1/jobs", "", 200); strings.Contains(raw, `"arrays"`) {
			t.Errorf("without the parameter: %s", raw)
		}
		n.keepFinished(1)
		if got := fmt.Sprint(n.pages("by_array=true&limit=1", func(int) {})); got != "[[j-8] [j-7] [j-5]]" {
			t.Errorf("without the first member: %s", got)
		}
	})
}
