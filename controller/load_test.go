package controller

import (
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api"
	"rcd/model"
	"rcd/wire"
)

func TestAnOverloadNamesItsCauseAndNotItsVictims(t *testing.T) {
	reads := func(user string, requests, rejected int, ms time.Duration) api.UserReads {
		return api.UserReads{User: user, Requests: requests, Rejected: rejected, Used: ms * time.Millisecond}
	}
	for name, test := range map[string]struct {
		users []api.UserReads
		want  []wire.RejectedUser // nil: no overload
	}{
		"a few rejections": {users: []api.UserReads{reads("ann", 900, 2, 900), reads("bob", 3, 3, 0)}},
		"dashboards whose retries succeed": {users: []api.UserReads{
			reads("ann", 150, 40, 9000), reads("bob", 140, 35, 9000), reads("cat", 150, 30, 8000), reads("dan", 120, 45, 8000), reads("eve", 150, 20, 7000),
		}},
		"a flood": {
			[]api.UserReads{reads("eve", 1500, 900, 50_000), reads("bob", 5000, 0, 9000), reads("ann", 9, 3, 10)},
			[]wire.RejectedUser{{Name: "eve", Rejected: 900, ReadMS: 50_000}},
		},
		"a flood that is mostly served": {
			[]api.UserReads{reads("eve", 9000, 900, 50_000)},
			[]wire.RejectedUser{{Name: "eve", Rejected: 900, ReadMS: 50_000}},
		},
		"a flood that waits for memory": {
			[]api.UserReads{reads("bob", 60, 0, 2000), reads("eve", 905, 900, 100)},
			[]wire.RejectedUser{{Name: "bob", ReadMS: 2000}, {Name: "eve", Rejected: 900, ReadMS: 100}},
		},
		"long reads that delay others": {
			[]api.UserReads{reads("ann", 40, 0, 55_000), reads("bob", 30, 20, 50), reads("cat", 25, 15, 40), reads("dan", 20, 9, 40)},
			[]wire.RejectedUser{{Name: "ann", ReadMS: 55_000}},
		},
	} {
		var rejected int
		for _, u := range test.users {
			rejected += u.Rejected
		}
		var want *wire.Overload
		if test.want != nil {
			want = &wire.Overload{Rejected: rejected, Users: test.want}
		}
		if got := overloadOf(false, rejected, test.users); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

// tableRows returns the cells of the rows in a page of the manual that begin with prefix.
func tableRows(t *testing.T, page, prefix string) (rows [][]string) {
	t.Helper()
	text, err := os.ReadFile("../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "| "+prefix) {
			rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
		}
	}
	if len(rows) == 0 {
		t.Fatalf("%s has no row %q", page, prefix)
	}
	return rows
}

func TestTheAdvisedSizesHoldTheDefaultHistory(t *testing.T) {
	number := func(cell string) float64 {
		digits, _, _ := strings.Cut(strings.TrimPrefix(cell, "Up to "), " ")
		n, err := strconv.ParseFloat(strings.ReplaceAll(digits, ",", ""), 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	bytesOf := func(record string) float64 { return 1000 * number(tableRows(t, "performance.md", record+" |")[0][1]) }
	defaults := model.DefaultSettings()
	history := float64(defaults.MaxFinished)*bytesOf("Finished job") + float64(defaults.MaxRequests)*bytesOf("Request ID")
	for _, row := range tableRows(t, "operate/overload.md", "Up to ") {
		gpus, queued, advised := number(row[0]), number(row[2]), number(row[4])*(1<<30)
		live := history + queued*bytesOf("Queued job") + gpus*(bytesOf("GPU with 20 labels")+bytesOf("Lease and its job"))
		if needed := 2 * live; advised < needed { // the heap doubles between garbage collections
			t.Errorf("%q: the state alone needs %.1f GiB", row, needed/(1<<30))
		}
	}
}

func TestOnlyRepeatedDelaysAreStarvation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s starvation
		for range 3 * lateWakes {
			s.record(time.Minute)
			for range 10 {
				s.record(time.Millisecond)
			}
		}
		if s.isRecent() {
			t.Error("occasional pauses count as starvation")
		}
		for range lateWakes {
			s.record(lateWake)
			s.record(0)
		}
		if !s.isRecent() {
			t.Error("repeated delays do not count as starvation")
		}
		time.Sleep(wire.OverloadWindow)
		if s.isRecent() {
			t.Error("the starvation has not ended")
		}
	})
}
