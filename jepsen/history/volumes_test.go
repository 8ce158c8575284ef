package history

import (
	"slices"
	"testing"
	"time"
)

// volumeHistory returns a correct run of two jobs, with a fetch after the second.
func volumeHistory() *History {
	type files = map[string]string
	return &History{
		Volumes: []*VolumeProject{{Host: "box", Seed: files{"./data/x": "x", LatestOutput: "0"}, Jobs: []VolumeJob{
			{ID: "j-1", Mark: "a", Sum: "1", Call: 10 * ms, End: 20 * ms, Wrote: true},
			{ID: "j-2", Mark: "b", Sum: "2", Call: 30 * ms, End: 40 * ms, Wrote: true, Fetched: files{"./out/a": "1", "./out/b": "2", LatestOutput: "2"}},
		}}},
		Jobs: []Job{
			{ID: "j-1", Code: "exited", Devices: []string{"box:gpu0"}, Files: files{"./.rc.yaml": "y", "./data/x": "x", LatestOutput: "0"}},
			{ID: "j-2", Code: "exited", Devices: []string{"box:gpu1"}, Files: files{"./data/x": "x", "./out/a": "1", LatestOutput: "1"}},
		},
	}
}

func TestVolumeChecksTolerateOnlyWhatFaultsExplain(t *testing.T) {
	type edit = func(*History)
	set := func(files map[string]string, path, sum string) {
		files[path] = sum
		if sum == "" {
			delete(files, path)
		}
	}
	// These two change what the second job and its fetch saw.
	read := func(path, sum string) edit { return func(h *History) { set(h.Jobs[1].Files, path, sum) } }
	fetched := func(path, sum string) edit { return func(h *History) { set(h.Volumes[0].Jobs[1].Fetched, path, sum) } }
	// These two change the outcome of the first job.
	lost := func(h *History) { h.Jobs[0].Code, h.Jobs[0].Files = "host_lost", nil }
	unconfirmed := func(h *History) { h.Volumes[0].Jobs[0].Wrote = false }

	full := func(host string, at time.Duration) edit {
		return func(h *History) { h.Faults = []Fault{{Target: host, DiskFull: true, Start: at, End: at + ms}} }
	}
	failed := func(at time.Duration) edit {
		return func(h *History) { h.VolumeFailures = []Step{{From: at, To: at + ms}} }
	}
	idle := func(device string) edit {
		return func(h *History) {
			h.Reads = []Read{{Devices: []Device{{ID: device, Usable: true}}, Waiting: []Waiting{{Job: "j-1"}}}}
		}
	}
	for name, c := range map[string]struct {
		edits []edit
		want  string
	}{
		"correct":                  {},
		"lost data":                {[]edit{read("./data/x", ""), full("box", 0)}, "data/x is missing"},
		"corrupt data":             {[]edit{read("./data/x", "z")}, "data/x differs"},
		"writable data":            {[]edit{read("./data/new", "z")}, "data/new is unexpected"},
		"lost output":              {[]edit{read("./out/a", "")}, "out/a is missing"},
		"stale output":             {[]edit{read(LatestOutput, "0")}, "latest differs"},
		"incomplete fetch":         {[]edit{fetched("./out/b", "")}, "rc fetch j-2"},
		"stale fetch":              {[]edit{fetched(LatestOutput, "1")}, "rc fetch j-2"},
		"lost before writing":      {[]edit{lost, unconfirmed, read("./out/a", ""), read(LatestOutput, "0"), fetched("./out/a", "")}, ""},
		"lost while writing":       {[]edit{lost, unconfirmed, read("./out/a.tmp", "z")}, ""},
		"lost after writing":       {[]edit{lost, read("./out/a", "")}, "out/a is missing"},
		"late write":               {[]edit{lost, unconfirmed, read("./out/a", ""), fetched(LatestOutput, "1")}, ""},
		"corrupt late write":       {[]edit{lost, unconfirmed, read("./out/a", "z")}, "out/a is unexpected"},
		"observed write vanishes":  {[]edit{lost, unconfirmed, fetched("./out/a", "")}, "out/a is missing"},
		"full disk":                {[]edit{unconfirmed, full("box", 0)}, ""},
		"full disk elsewhere":      {[]edit{unconfirmed, full("far", 0)}, "could not write"},
		"full disk later":          {[]edit{unconfirmed, full("box", time.Minute)}, "could not write"},
		"wrong host":               {[]edit{func(h *History) { h.Jobs[0].Devices[0] = "far:gpu0" }}, "assigned far:gpu0"},
		"idle GPU elsewhere":       {[]edit{idle("far:gpu0")}, ""},
		"idle GPU on its host":     {[]edit{idle("box:gpu0")}, "j-1 waited"},
		"failure during a fault":   {[]edit{failed(0), full("box", 0)}, ""},
		"failure before the fault": {[]edit{failed(0), full("box", time.Minute)}, "without a fault"},
		"failure after recovery":   {[]edit{failed(time.Minute), full("box", 0)}, "without a fault"},
	} {
		t.Run(name, func(t *testing.T) {
			h := volumeHistory()
			for _, apply := range c.edits {
				apply(h)
			}
			wantViolation(t, slices.Concat(checkVolumeFiles(h), checkVolumeHosts(h), checkVolumeFailures(h), checkQueue(h)), c.want)
		})
	}
}
