package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const (
	tableJob  = `"job":{"submitter":"ann@box","device_id":"box:gpu1","command":["train","{m}","{f}","{s}"]}`
	tableAxes = `{"name":"m","values":["a","b"],"table":5},{"name":"f","values":["-x",""],"table":5,"omit_empty":true}`
	seedAxis  = `{"name":"s","values":["0","1"]}`
)

func TestATableArrayHasOneMemberPerRowEvenWhenResubmitted(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		want := func(sent wire.Resubmitted, members string) {
			t.Helper()
			if got := c.membersOf(sent); got != members {
				t.Errorf("members %s, want %s", got, members)
			}
		}
		first := n.submitArray(`{` + tableJob + `,"each":[` + tableAxes + `,` + seedAxis + `]}`)
		want(wire.Resubmitted{Array: &first}, "0[train a -x 0]1[train a -x 1]2[train b 0]3[train b 1]")
		c.runAll(1, 0, 1, 1, 0)
		const table = "job,array,state,exit_code,m,f,s\nj-1,a-1,succeeded,0,a,-x,0\nj-2,a-1,failed,1,a,-x,1\nj-3,a-1,failed,1,b,,0\nj-4,a-1,succeeded,0,b,,1\n"
		if got := (&view{View: c.machine.View()}).membersTable(&model.Job{JobSpec: model.JobSpec{From: []model.Dependency{{Job: 1, Array: true}}}}); got != table {
			t.Errorf("members.csv:\n%s", got)
		}
		want(n.againArray("a-1", `"failed":true`), "1[train a -x 1]2[train b 0]")
		for each, members := range map[string]string{
			`{"name":"s","values":["7"]}`: "0[train a -x 7]1[train b 7]",
			// A table is a set of parameters (columns) that vary together. Here a new table
			// replaces the original table, although its column names differ in case and order.
			`{"name":"F","values":["-y"],"table":1},{"name":"m","values":["c"],"table":1}`: "0[train c -y 0]1[train c -y 1]",
			`{"name":"m","values":["c"]},{"name":"f","values":["-y"]}`:                     "0[train c -y 0]1[train c -y 1]",
			// A new table must stay separate from the original table, even though both have the ID
			// 5.
			`{"name":"s","values":["7","8"],"table":5},{"name":"t","values":["7","8"],"table":5}`: "0[train a -x 7]1[train a -x 8]2[train b 7]3[train b 8]",
		} {
			want(n.againArray("a-1", `"each":[`+each+`]`), members)
		}
		n.notAgain("a-1", arrayChanges("", `"each":[{"name":"m","values":["c","d"]}]`), 400, wire.CodeBadRequest, "all its columns")
		if j := n.again("j-3", ""); len(j.Command) != 3 {
			t.Errorf("a single member has the command %q", j.Command)
		}
	})
}

func TestAnOlderClusterRefusesTablesAndOmittedValues(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		c.nodes["c1"].heldLevel = command.LevelArrays
		for _, axis := range []string{`{"name":"m","values":["a"],"table":1}`, `{"name":"m","values":[""],"omit_empty":true}`} {
			n.refuses(command.FeatureRefused, "POST", "/v1/arrays", clientToken, `{`+tableJob+`,"each":[`+axis+`]}`)
		}
	})
}
