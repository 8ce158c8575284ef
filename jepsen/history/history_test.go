package history

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

const ms = time.Millisecond

func zero() *int { return new(int) }

// valid returns a history that breaks no law: a hold and then a job on one device, a job on the other, the leader killed, and
// an agent killed.
func valid() *History {
	state := func(node string, at time.Duration, devices ...Device) Read {
		return Read{Node: node, Call: at, Return: at + 5*ms, Devices: devices}
	}
	free := func(id string) Device { return Device{ID: id, State: "ready", Usable: true} }
	used := func(id, job string, lease uint64) Device {
		return Device{ID: id, State: "busy", Job: job, Lease: lease}
	}
	return &History{
		Length: time.Minute, Holdoff: 10 * time.Second, Nodes: []string{"c1", "c2"}, Devices: []string{"box:gpu0", "far:gpu0"},
		Faults: []Fault{
			{Name: "kill-leader", Target: "c1", Start: time.Second, End: 2 * time.Second, Leader: true},
			{Name: "kill-agent", Target: "box", Start: 20 * time.Second, End: 40 * time.Second, Silent: true},
		},
		Submits: []Submit{
			{Mark: "a", Call: 10 * ms, Return: 20 * ms, IDs: []string{"j-1", "j-1"}, Device: "box:gpu0", Lease: 1, Killed: true},
			{Mark: "b", Call: 15 * ms, Return: 25 * ms, IDs: []string{"j-2"}},
			{Mark: "c", Call: 16 * ms},
			// Its host could not be reached, so it returned to the queue, and ended there.
			{Mark: "d", Call: 400 * ms, Return: 410 * ms, IDs: []string{"j-6"}, Device: "lone:gpu0", Lease: 5, Killed: true},
		},
		Releases: []Release{{"j-1", 100 * ms}, {"j-6", 900 * ms}},
		Ends:     []End{{"j-1", 120 * ms}, {"j-2", 200 * ms}, {"j-6", 950 * ms}},
		Reads: []Read{
			state("c1", 5*ms, free("box:gpu0"), free("far:gpu0")),
			{Node: "c2", Call: 30 * ms, Return: 35 * ms, Devices: []Device{used("box:gpu0", "j-1", 1), used("far:gpu0", "j-9", 2)}, Waiting: []Waiting{{Job: "j-2"}}},
			state("c1", 150*ms, used("box:gpu0", "j-2", 3), free("far:gpu0")),
			state("c1", 300*ms, free("box:gpu0"), free("far:gpu0")),
			state("c2", 1500*ms, free("box:gpu0"), free("far:gpu0")),
			state("c2", 22*time.Second, Device{ID: "box:gpu0", State: "unknown"}, free("far:gpu0")),
			state("c2", 30*time.Second, Device{ID: "box:gpu0", State: "unhealthy", Quarantine: "worker_lost"}, free("far:gpu0")),
			state("c2", 50*time.Second, free("box:gpu0"), free("far:gpu0")),
			{Node: "c2", Call: 36 * ms, Return: 38 * ms, Waiting: []Waiting{{Job: "j-5", Count: 2}}, Devices: []Device{{ID: "idle:gpu0", State: "ready", Usable: true}}},
			state("c2", 800*ms, free("lone:gpu0")),
		},
		Outputs: []Output{
			{Job: "j-2", Want: 9, Ranges: [][2]int{{1, 9}}, Complete: true, Records: []Use{{Attempt: 1, What: Begin}, {Attempt: 1, What: Finish}}},
			{Job: "j-9", Want: 9, Ranges: [][2]int{{1, 3}, {7, 9}}, Gaps: 1, Complete: true},
		},
		OldOutputs: []Output{{Job: "j-2", Want: 9, Ranges: [][2]int{{1, 9}}, Complete: true, Records: []Use{{Attempt: 1, What: Begin}, {Attempt: 1, What: Finish}}}},
		Digests:    []Digest{{Node: "c1", Index: 7, Digest: "aa"}, {Node: "c2", Index: 7, Digest: "aa"}, {Node: "c2", Index: 8, Digest: "ab"}},
		Jobs: []Job{
			{ID: "j-1", Mark: "a", State: "killed", Code: "killed", Lease: 1, Devices: []string{"box:gpu0"}, Ended: true},
			{ID: "j-2", Mark: "b", Hosts: 2, State: "succeeded", Code: "exited", Exit: zero(), Lease: 3, Devices: []string{"box:gpu0"}, Ended: true},
			{ID: "j-6", Mark: "d", State: "killed", Code: "no_device", Ended: true},
			{ID: "j-4", Mark: "b", Hosts: 2, State: "succeeded", Code: "exited", Exit: zero(), Lease: 4, Devices: []string{"far:gpu0"}, Ended: true, Rank: 1},
		},
		Uses:     []Use{{"box:gpu0", Begin, "j-2", 3, 1}, {"box:gpu0", Finish, "j-2", 3, 1}, {"far:gpu0", Begin, "j-9", 2, 1}, {"far:gpu0", Begin, "j-4", 4, 1}},
		Rejected: []string{"d"},
	}
}

func TestAValidHistoryBreaksNoLaw(t *testing.T) {
	if found := valid().Check(); len(found) > 0 {
		t.Errorf("%+v", found)
	}
}

func TestEachBrokenLawIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		law    int
		text   string // in the violation or its steps
		steps  int
		broken func(*History)
	}{
		"two leases at once":           {1, "box:gpu0", 4, func(h *History) { h.Reads[2].Call, h.Reads[2].Return = 50*ms, 55*ms }},
		"stale read":                   {2, "c1 returned: no lease", 3, func(h *History) { h.Reads[0].Call, h.Reads[0].Return = 40*ms, 45*ms }},
		"lease after the end":          {2, "c2 returned: lease l-1", 3, func(h *History) { h.Reads[1].Call, h.Reads[1].Return = 130*ms, 135*ms }},
		"device used by two processes": {1, "while a process of another job", 0, func(h *History) { h.Uses = append(h.Uses, Use{"far:gpu0", Conflict, "j-2", 3, 1}) }},
		"lease started twice":          {1, "started twice", 0, func(h *History) { h.Uses = append(h.Uses, Use{"far:gpu0", Begin, "j-4", 4, 1}) }},
		"older lease started":          {1, "after lease", 0, func(h *History) { h.Uses = append(h.Uses, Use{"box:gpu0", Begin, "j-9", 2, 1}) }},
		"acknowledged job missing":     {2, "j-2 does not exist", 1, func(h *History) { h.Jobs = slices.Delete(h.Jobs, 1, 2) }},
		"two jobs of one request":      {3, "j-2, j-3", 1, func(h *History) { h.Jobs = append(h.Jobs, Job{ID: "j-3", Mark: "b"}) }},
		"another job was acknowledged": {3, "different jobs", 1, func(h *History) { h.Submits[0].IDs[1] = "j-7" }},
		"line missing":                 {8, "j-2", 0, func(h *History) { h.Outputs[0].Ranges = [][2]int{{1, 3}, {5, 9}} }},
		"line repeated":                {8, "j-2", 0, func(h *History) { h.Outputs[0].Ranges = [][2]int{{1, 3}, {3, 9}} }},
		"end missing":                  {8, "j-2", 0, func(h *History) { h.Outputs[0].Ranges = [][2]int{{1, 8}} }},
		"other text":                   {8, "j-9", 0, func(h *History) { h.Outputs[1].Other = "x" }},
		"wrong exit code":              {9, "j-2", 0, func(h *History) { *h.Jobs[1].Exit = 3 }},
		"wrong exit code of rc":        {9, "rc run returned 4", 0, func(h *History) { code := 4; h.Submits[1].Result = &code }},
		"healthy job lost": {9, "without a fault that ends jobs", 1, func(h *History) {
			h.Jobs[1].State, h.Jobs[1].Code, h.Jobs[1].Exit = "lost", "supervisor_died", nil
		}},
		"job lost by a fault of another host": {9, "without a fault that ends jobs", 1, func(h *History) {
			h.Jobs[1].State, h.Jobs[1].Code, h.Jobs[1].Exit = "lost", "supervisor_died", nil
			h.Faults = append(h.Faults, Fault{Target: "lone", End: time.Second, Ends: true})
		}},
		"lease on a silent host": {7, "got lease l-8", 3, func(h *History) {
			h.Reads[7] = Read{Call: 35 * time.Second, Return: 36 * time.Second, Devices: []Device{{ID: "box:gpu0", State: "busy", Job: "j-8", Lease: 8}}}
		}},
		"job ran with two leases":       {3, "j-2 ran twice", 0, func(h *History) { h.Uses = append(h.Uses, Use{"far:gpu0", Begin, "j-2", 7, 1}) }},
		"exit without a process":        {9, "j-4 has exited", 0, func(h *History) { h.Uses = h.Uses[:3] }},
		"job of rc missing":             {2, "rc run", 1, func(h *History) { h.Submits[2].Result = zero() }},
		"rejected job placed":           {10, "j-1", 0, func(h *History) { h.Rejected[0] = "a" }},
		"rejected job queued":           {10, "j-6", 0, func(h *History) { h.Jobs[2].Ended = false }},
		"incomplete, with a hole":       {8, "j-9", 0, func(h *History) { h.Outputs[1].Gaps, h.Outputs[1].Complete = 0, false }},
		"more holes than gaps":          {8, "j-9", 0, func(h *History) { h.Outputs[1].Ranges[0][0] = 2 }},
		"old output lost":               {0, "1 of 1 old outputs", 0, func(h *History) { h.OldOutputs[0].Ranges, h.OldOutputs[0].Gaps = nil, 1 }},
		"different lease tables":        {5, "index 7", 0, func(h *History) { h.Digests[1].Digest = "ff" }},
		"free device and queued job":    {6, "j-2 waited", 1, func(h *History) { h.Reads[4].Waiting = []Waiting{{Job: "j-2"}} }},
		"rank without devices":          {6, "1 of 2 hosts", 0, func(h *History) { h.Jobs[3].Devices = nil }},
		"device of a silent host ready": {7, "became ready", 3, func(h *History) { h.Reads[7].Call, h.Reads[7].Return = 35*time.Second, 36*time.Second }},
		"verdict within the holdoff of a prepared failover": {4, "worker_lost", 2, func(h *History) {
			h.Faults[0].Prepared, h.Faults[0].End = 9*time.Second, 11*time.Second
			h.Reads[5].Call, h.Reads[5].Return = 14*time.Second, 14*time.Second
			h.Reads[6].Call, h.Reads[6].Return = 15*time.Second, 15*time.Second
		}},
		"verdict within the holdoff": {4, "worker_lost", 2, func(h *History) {
			h.Reads[5].Call, h.Reads[5].Return = 4*time.Second, 4*time.Second
			h.Reads[6].Call, h.Reads[6].Return = 5*time.Second, 5*time.Second
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := valid()
			c.broken(h)
			found := h.Check()
			if len(found) != 1 {
				t.Fatalf("%d violations, want 1: %+v", len(found), found)
			}
			text, _ := json.Marshal(found[0])
			if found[0].Law != c.law || !strings.Contains(string(text), c.text) || len(found[0].Steps) != c.steps {
				t.Errorf("want law %d, %q and %d steps: %s", c.law, c.text, c.steps, text)
			}
		})
	}
}

func TestOnlyALostHostExplainsAnExitCodeForMissingOutput(t *testing.T) {
	for name, c := range map[string]struct {
		found  int
		change func(*History)
	}{
		"host lost":       {0, func(*History) {}},
		"no gap":          {1, func(h *History) { h.Outputs = nil }},
		"short silence":   {1, func(h *History) { h.Faults[1].End = 30 * time.Second }},
		"another host":    {1, func(h *History) { h.Faults[1].Target = "far" }},
		"later fault":     {1, func(h *History) { h.Submits[1].Return = time.Second }},
		"before the loss": {1, func(h *History) { h.Submits[1].Return = 21 * time.Second }},
		"earlier fault":   {1, func(h *History) { h.Submits[1].Call, h.Submits[1].Return = 41*time.Second, time.Minute }},
		"nothing missing": {1, func(h *History) { h.Outputs[2].Ranges = [][2]int{{1, 9}} }},
		"success":         {1, func(h *History) { h.Submits[1].Result = new(0) }},
		"other exit code": {1, func(h *History) { h.Submits[1].Result = new(4) }},
		"job has failed":  {1, func(h *History) { h.Submits[1].Exit, h.Jobs[1].Exit, h.Jobs[3].Exit = 3, new(3), new(3) }},
	} {
		h := valid()
		h.Submits[1].Result, h.Submits[1].Return = new(outputMissing), 39*time.Second
		h.Outputs = append(h.Outputs, Output{Job: "b", Want: 9, Gaps: 1, Complete: true})
		c.change(h)
		if found := checkExits(h); len(found) != c.found {
			t.Errorf("%s: %+v, want %d violations", name, found, c.found)
		}
	}
}

// A long history is checked in parts, each with the responses of its time.
func TestLongHistoriesAreCheckedCompletely(t *testing.T) {
	h := &History{Length: time.Hour}
	for i := range 10 * group {
		at, lease, id := time.Duration(i)*100*ms, uint64(i+1), "j-"+string(rune('a'+i))
		if i == group { // no client has seen this lease or its end
			h.Submits = append(h.Submits, Submit{Mark: id, Call: at})
			h.Jobs = append(h.Jobs, Job{ID: id, Mark: id, Lease: lease, Devices: []string{"d"}})
			for range 10 {
				h.Reads = append(h.Reads, Read{Node: "c1", Call: at, Return: at, Devices: []Device{{ID: "e"}}})
			}
			continue
		}
		h.Submits = append(h.Submits, Submit{Mark: id, Call: at, Return: at + 10*ms, IDs: []string{id}, Device: "d", Lease: lease})
		h.Releases = append(h.Releases, Release{id, at + 40*ms})
		h.Ends = append(h.Ends, End{id, at + 60*ms})
		for k := range 10 {
			r := Read{Node: "c1", Call: at + time.Duration(k)*10*ms + ms, Devices: []Device{{ID: "d"}}}
			if r.Return = r.Call + 5*ms; k > 0 && k < 5 {
				r.Devices[0].Job, r.Devices[0].Lease = id, lease
			}
			h.Reads = append(h.Reads, r)
		}
	}
	if found := checkLeases(h); len(found) > 0 {
		t.Fatalf("%+v", found)
	}
	for _, i := range []int{2, 413, 3999 - 7} {
		wrong := *h
		wrong.Reads = slices.Clone(h.Reads)
		wrong.Reads[i].Devices = []Device{{ID: "d"}}
		if found := checkLeases(&wrong); len(found) != 1 || len(found[0].Steps) > 4 {
			t.Errorf("response %d without the lease: %+v", i, found)
		}
	}
}

func TestAStaleReadIsFoundAtEachPlaceInAGroup(t *testing.T) {
	var reads []Read
	for lease := uint64(1); lease <= 2*group+1; lease++ {
		at := time.Duration(lease) * time.Second
		reads = append(reads, Read{Call: at, Return: at + ms, Devices: []Device{{ID: "d", Lease: lease}}})
	}
	for _, r := range reads[:len(reads)-1] {
		r.Call, r.Return = time.Hour, time.Hour+ms
		if found := checkLeases(&History{Reads: append(slices.Clone(reads), r)}); len(found) != 1 {
			t.Errorf("a late response with lease %d: %+v", r.Devices[0].Lease, found)
		}
	}
}

func TestALossOfPowerExplainsOnlyTheEndOfJobsThatRanInTheRack(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		host             string
		submitted, ended time.Duration
		powerOff, legal  bool
	}{
		"ran in the rack":         {"box", 9 * s, 25 * s, true, true},
		"ran in another rack":     {"far", 9 * s, 25 * s, true, false},
		"ended before":            {"box", 8 * s, 9 * s, true, false},
		"submitted without power": {"box", 15 * s, 25 * s, true, false},
		"the rack was only cut":   {"box", 9 * s, 25 * s, false, false},
	} {
		h := &History{
			Racks:   map[string]string{"box": "r1", "far": "r2"},
			Faults:  []Fault{{Target: "r1", Start: 10 * s, End: 18 * s, Silent: true, PowerOff: c.powerOff}},
			Submits: []Submit{{Mark: "a", Call: c.submitted, IDs: []string{"j-1"}}},
			Ends:    []End{{"j-1", c.ended}},
			Jobs:    []Job{{ID: "j-1", Mark: "a", State: "lost", Code: "host_lost", Devices: []string{c.host + ":gpu0"}, Ended: true}},
		}
		if found := checkLosses(h); (len(found) == 0) != c.legal {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestNoDeviceOfASilentRackBecomesReady(t *testing.T) {
	h := valid()
	h.Racks, h.Faults[1].Target = map[string]string{"box": "r1", "far": "r2"}, "r1"
	h.Reads[7].Call, h.Reads[7].Return = 35*time.Second, 36*time.Second
	if found := checkSilence(h); len(found) != 1 {
		t.Errorf("%+v", found)
	}
}

func TestOnlyALeaseWithoutAProcessCanEndOnASilentHost(t *testing.T) {
	busy := func(at time.Duration, lease uint64) Read {
		return Read{Call: at, Return: at + ms, Devices: []Device{{ID: "box:gpu0", State: "busy", Lease: lease}}}
	}
	h := &History{Faults: []Fault{{Target: "box", End: time.Minute, Silent: true}}, Reads: []Read{busy(2*inFlight, 1), busy(3*inFlight, 2)}}
	wantViolation(t, checkSilence(h), "")
	h.Uses = []Use{{"box:gpu0", Begin, "j-1", 1, 1}}
	wantViolation(t, checkSilence(h), "got lease l-2")
}

// wantViolation requires one violation that contains the text, or none for "".
func wantViolation(t *testing.T, found []Violation, text string) {
	t.Helper()
	if len(found) != min(len(text), 1) || text != "" && !strings.Contains(found[0].Text, text) {
		t.Errorf("want %q: %+v", text, found)
	}
}

func TestSetsAndReservationsAreChecked(t *testing.T) {
	var (
		free, out       = Device{Usable: true}, Device{}
		kept, awaited   = Device{Usable: true, Reserved: "set"}, Device{Reserved: "set"}
		ofEve, half     = Device{User: "eve"}, Device{Job: "pair", Count: 2}
		set, wide       = Waiting{Job: "set", Count: 2}, Waiting{Job: "set", Count: 2, Hosts: 2}
		one, eve        = Waiting{Job: "one"}, Waiting{Job: "one", User: "eve"}
		endless, filler = Device{Reserved: "set", Unlimited: true}, Waiting{Job: "filler", Preemptible: true}
		large           = Waiting{Job: "set", Count: 2, User: "eve"}
	)
	for name, c := range map[string]struct {
		devices [4]Device // two on each host
		queue   []Waiting
		want    string
	}{
		"free set":                    {[4]Device{free, free}, []Waiting{set}, "set waited"},
		"free reserved set":           {[4]Device{kept, kept, kept, kept}, []Waiting{wide}, "set waited"},
		"free devices on two hosts":   {[4]Device{kept, awaited, free}, []Waiting{set}, ""},
		"too few hosts":               {[4]Device{free, free, free}, []Waiting{wide}, ""},
		"job behind the reservation":  {[4]Device{kept, awaited}, []Waiting{set, one}, ""},
		"job before the reservation":  {[4]Device{kept, awaited}, []Waiting{eve, set}, ""},
		"job beside the reservation":  {[4]Device{kept, awaited, free}, []Waiting{set, one}, "one waited"},
		"background, unknown start":   {[4]Device{kept, endless}, []Waiting{set, filler}, "filler waited"},
		"background that fetches":     {[4]Device{kept, endless}, []Waiting{set, {Job: "filler", Preemptible: true, Fetches: true}}, ""},
		"background, known start":     {[4]Device{kept, awaited, {Unlimited: true}}, []Waiting{set, filler}, ""},
		"the same above its quota":    {[4]Device{kept, awaited, ofEve}, []Waiting{eve, set}, ""},
		"idle because of a quota":     {[4]Device{free, ofEve}, []Waiting{eve}, "one waited"},
		"claim after a known start":   {[4]Device{kept, awaited, free, {Claimable: true}}, []Waiting{set}, ""},
		"claim before an unknown one": {[4]Device{kept, endless, free, {Claimable: true}}, []Waiting{set}, "set waited"},
		"free set beside its own":     {[4]Device{kept, awaited, free, free}, []Waiting{set}, "set waited"},
		"reservation without a job":   {[4]Device{kept, awaited}, nil, "not queued"},
		"reservation of one device":   {[4]Device{awaited}, []Waiting{{Job: "set"}}, "not queued"},
		"quota exceeded later":        {[4]Device{kept, awaited, ofEve}, []Waiting{large, {Job: "other", Count: 2}}, ""},
		"the same with a free set":    {[4]Device{kept, kept, ofEve}, []Waiting{large}, "set waited"},
		"behind a hidden reservation": {[4]Device{free, out, ofEve}, []Waiting{large, eve}, ""},
		"the same within its quota":   {[4]Device{free, out, ofEve}, []Waiting{large, one}, "one waited"},
		"before a hidden reservation": {[4]Device{free, out, ofEve}, []Waiting{eve, large}, "one waited"},
		"beside a shown reservation":  {[4]Device{kept, awaited, ofEve, free}, []Waiting{large, eve}, "one waited"},
		"set that is not reserved":    {[4]Device{free, out, ofEve}, []Waiting{set, eve}, "one waited"},
		"reservation too large":       {[4]Device{kept, awaited, kept}, []Waiting{set}, "did not match"},
		"reservation on two hosts":    {[4]Device{kept, out, kept}, []Waiting{set}, "did not match"},
		"two reservations":            {[4]Device{kept, {Reserved: "other"}}, []Waiting{set}, "another job"},
		"complete set":                {[4]Device{half, half}, nil, ""},
		"partial set":                 {[4]Device{half, out, half}, nil, "requested 2"},
	} {
		t.Run(name, func(t *testing.T) {
			for i, id := range []string{"a:0", "a:1", "b:0", "b:1"} {
				c.devices[i].ID = id
			}
			h := &History{Quotas: map[string]int{"eve": 1}, Reads: []Read{{Devices: c.devices[:], Waiting: c.queue}}}
			wantViolation(t, checkQueue(h), c.want)
		})
	}
}

func TestAJobAboveItsQuotaMustStartLast(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*History)
		want   string
	}{
		"it started first":                   {func(*History) {}, "j-3 started above the quota of eve while j-4 waited"},
		"it started last":                    {func(h *History) { h.Jobs[1].Lease, h.Jobs[3].Lease = 8, 6 }, ""},
		"it was within the quota":            {func(h *History) { h.Reads[1].Devices[0].Lease = 9 }, ""},
		"it has a time limit":                {func(h *History) { h.Jobs[2].Limit = time.Minute }, ""},
		"a preemptible job started before":   {func(h *History) { h.Submits = []Submit{{IDs: []string{"j-2"}, Preemptible: true}} }, ""},
		"the other job needs a set":          {func(h *History) { h.Reads[0].Waiting[1].Count = 2 }, ""},
		"the other job waits at a gate":      {func(h *History) { h.Reads[0].Waiting[1].Claims = true }, ""},
		"the other job may have been placed": {func(h *History) { h.Jobs[1].Lease = 0 }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := &History{
				Quotas: map[string]int{"eve": 1},
				Reads: []Read{
					{Devices: []Device{{User: "eve", Lease: 5}}, Waiting: []Waiting{{Job: "j-3", User: "eve"}, {Job: "j-4", User: "ann"}}},
					{Devices: []Device{{User: "eve", Lease: 5}, {User: "eve", Lease: 7}}},
				},
				Jobs: []Job{{ID: "j-1", Lease: 5}, {ID: "j-2", Lease: 6}, {ID: "j-3", Lease: 7}, {ID: "j-4", Lease: 8}},
			}
			c.change(h)
			wantViolation(t, checkQuotas(h), c.want)
		})
	}
}

func TestOnlyDigestsOfDifferentControllersCountAsCompared(t *testing.T) {
	h := valid()
	h.Digests = append(h.Digests, h.Digests...)
	if n := h.DigestComparisons(); n != 1 {
		t.Errorf("%d comparisons, want 1", n)
	}
}

func TestALongOutageIsAnError(t *testing.T) {
	h := History{Rate: 100, Faults: []Fault{{Name: "first", Start: 2 * time.Second}, {Name: "second", Start: 6 * time.Second}, {Name: "later", Start: time.Minute}}}
	for _, at := range []time.Duration{1, 2, 6, 5, 53} { // not in order, like those of several readers
		h.Reads = append(h.Reads, Read{Return: at * time.Second})
	}
	want := []Outage{{6 * time.Second, 47 * time.Second, h.Faults[1]}, {2 * time.Second, 3 * time.Second, h.Faults[0]}}
	if got := h.Outages(); !slices.Equal(got, want) {
		t.Errorf("outages: %v, want %v", got, want)
	}
	if found := h.Check(); len(found) != 1 {
		t.Errorf("violations: %v, want only the long outage", found)
	}
}

// earlyEnd returns a history in which a hold is submitted at 2,000 s and released at 4,000 s, but another
// job has its device at 3,000 s. The fault lasts for a second.
func earlyEnd(code string, f Fault) *History {
	f.End = f.Start + time.Second
	return &History{
		Length:   5000 * time.Second,
		Faults:   []Fault{f},
		Submits:  []Submit{{Mark: "a", IDs: []string{"j-1"}, Call: 2000 * time.Second, Return: 2001 * time.Second}},
		Jobs:     []Job{{ID: "j-1", Mark: "a", Code: code, Lease: 1, Devices: []string{"box:gpu0"}}},
		Reads:    []Read{{Call: 3000 * time.Second, Return: 3001 * time.Second, Devices: []Device{{ID: "box:gpu0", Job: "j-2", Lease: 2}}}},
		Releases: []Release{{"j-1", 4000 * time.Second}},
	}
}

// earlyEndFaults lists where and when a fault occurs, and the expected number of violations in earlyEnd.
var earlyEndFaults = []struct {
	host  string
	start time.Duration
	want  int
}{
	{"box", 2500 * time.Second, 0},
	{"other", 2500 * time.Second, 1},
	{"box", 10 * time.Second, 1},
	{"box", 3500 * time.Second, 1},
}

func TestAHoldEndsBeforeItsReleaseOnlyIfAFaultKilledItsShim(t *testing.T) {
	for _, c := range earlyEndFaults {
		h := earlyEnd("supervisor_died", Fault{Target: c.host, Start: c.start, Ends: true})
		if found := checkLeases(h); len(found) != c.want {
			t.Errorf("with a fault on %s at %v: %+v, want %d violations", c.host, c.start, found, c.want)
		}
	}
}

func TestAHoldFailsToStartOnlyDuringAFaultOfItsHost(t *testing.T) {
	for _, c := range earlyEndFaults {
		h := earlyEnd("not_started", Fault{Target: c.host, Start: c.start, DiskFull: true})
		if found := checkLeases(h); len(found) != c.want {
			t.Errorf("with a full disk on %s at %v: %+v, want %d violations", c.host, c.start, found, c.want)
		}
	}
}
