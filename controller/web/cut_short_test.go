package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestThePageOfAnArrayShowsMembersThatWereCutShort(t *testing.T) {
	api := labWithArray()
	list := api.bodies["/v1/arrays/a-1/members"].(wire.ArrayMembers)
	list.Array.CutShort = 1
	list.Members = []wire.ArrayMember{{JobID: "j-2", Values: []string{"7"}, Result: wire.ArraySucceeded, State: "succeeded", Message: "succeeded: cut short", CutShort: true}}
	api.bodies["/v1/arrays/a-1/members"] = list
	_, page := open(t, api, false).get("/arrays/a-1")
	for _, want := range []string{"1 of the jobs that succeeded was cut short", "--requeue", "succeeded: cut short"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
