package controller

import (
	"strings"
	"testing"

	"rcd/controller/diskcause"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

const (
	megabyte = 1_000_000
	terabyte = 1_000_000 * megabyte
)

// bobsCluster knows bob's finished job j-7. Its host box2 refuses jobs with files.
type bobsCluster struct{}

func (bobsCluster) Job(number uint64) *model.Job {
	if number != 7 {
		return nil
	}
	return &model.Job{Number: 7, State: model.JobSucceeded, JobSpec: model.JobSpec{Submitter: "bob", Kind: model.KindJob}}
}

func (bobsCluster) Inabilities(host string) []model.Inability {
	if host != "box2" {
		return nil
	}
	return []model.Inability{{Ability: model.AbilityFiles}}
}

var (
	annsVolumes = wire.StorageUse{User: "ann", VolumeBytes: 504 * megabyte}
	bobsModel   = wire.StorageUse{User: "bob", ResultBytes: 8 * megabyte}
)

// jobDisk returns a low disk of 602 MB with job directories.
func jobDisk(free int64, usage ...wire.StorageUse) wire.Disk {
	space := &wire.DiskSpace{Bytes: 602 * megabyte, FreeBytes: free, Low: true, Full: free < 60*megabyte}
	return wire.Disk{ID: "data", Mount: "/data", Holds: []string{wire.HoldsResults}, Usage: usage, Space: space}
}

// volumeDisk returns a disk with only volumes, which its host calls low.
func volumeDisk(share string, size, free int64, usage ...wire.StorageUse) wire.Disk {
	space := &wire.DiskSpace{Bytes: size, FreeBytes: free, Low: true, Full: free == 0}
	return wire.Disk{ID: "volumes", Mount: "/mnt", Share: share, Holds: []string{wire.HoldsVolumes}, Usage: usage, Space: space}
}

func hostWith(name string, low *wire.LowDisk, disks ...wire.Disk) session.Contact {
	return session.Contact{Host: name, Attached: true, LowDisk: low, Storage: &wire.StorageReport{Disks: disks}}
}

func modelWarning() *wire.LowDisk {
	return &wire.LowDisk{ID: "data", Free: 85 * megabyte, Largest: &wire.JobBytes{Job: 7, Bytes: 8 * megabyte}}
}

func diskAlarms(contacts ...session.Contact) (alarms []wire.Alarm) {
	for _, d := range lowDisks(contacts, bobsCluster{}) {
		alarms = append(alarms, d.alarm(bobsCluster{}.Job))
	}
	return alarms
}

func TestADiskAlarmHasOneCauseAndIsSeriousOnlyIfSomethingIsAtStake(t *testing.T) {
	const minor, serious = wire.AlarmDiskSpace, wire.AlarmHostDisk
	roomy := jobDisk(590*megabyte, bobsModel)
	roomy.Space.Low = false
	noInodes, cephInodes := volumeDisk("nas:/home", terabyte, terabyte/2), volumeDisk("mon:/", terabyte, terabyte/2)
	noInodes.Space.LowInodes, noInodes.Space.Full = true, true
	cephInodes.Space.LowInodes = true
	for name, c := range map[string]struct {
		host          session.Contact
		code, message string
		warned        string
	}{
		"full": {hostWith("box2", nil, jobDisk(266_000, annsVolumes)), serious,
			"box2's disk is full, so jobs with files cannot start. ann's volumes use 504 of 602 MB", "ann"},
		"refuses jobs just above the reserve": {hostWith("box2", nil, jobDisk(61*megabyte, annsVolumes)), serious,
			"box2's disk is full, so jobs with files cannot start. ann's volumes use 504 of 602 MB", "ann"},
		"low": {hostWith("box", nil, jobDisk(85*megabyte, annsVolumes)), minor,
			"box's disk is nearly full (85.0 MB free). ann's volumes use 504 of 602 MB", "ann"},
		"volumes beside a model": {hostWith("box", modelWarning(), jobDisk(85*megabyte, annsVolumes, bobsModel)), minor,
			"box's disk is nearly full (85.0 MB free). ann's volumes use 504 of 602 MB", "ann"},
		"other files":    {hostWith("box", modelWarning(), jobDisk(85*megabyte, bobsModel)), minor, ". Files that rc does not manage use 509 of 602 MB", ""},
		"outdated usage": {hostWith("box", modelWarning(), roomy), minor, ". rc has not yet attributed 509 of 602 MB", ""},
		"unknown owners": {hostWith("box", nil, jobDisk(85*megabyte, bobsModel, wire.StorageUse{ResultBytes: 500 * megabyte})), minor,
			"owners are unknown use 500 of 602 MB", ""},
		"a warning without a job": {hostWith("box", &wire.LowDisk{ID: "data", Free: 85 * megabyte}, jobDisk(85*megabyte)), minor,
			"box's disk is nearly full (85.0 MB free). ", ""},
		"no storage report": {session.Contact{Host: "box", Attached: true, LowDisk: modelWarning()}, minor, "free). bob's job j-7 uses 8.0 MB", ""},
		"a quota at 92%": {hostWith("box", nil, roomy, volumeDisk("nas:/home/ann", terabyte, terabyte*8/100)), minor,
			"the share nas:/home/ann is nearly full (80.0 GB free)", ""},
		"a full share": {hostWith("box", nil, roomy, volumeDisk("nas:/home", 510*megabyte, 0, annsVolumes)), serious,
			"the share nas:/home is full, so jobs that write to it can fail. ann's volumes use 504 of 510 MB", "ann"},
		"no inodes":  {hostWith("box", nil, roomy, noInodes), serious, "is out of inodes", ""},
		"few inodes": {hostWith("box", nil, roomy, cephInodes), minor, "low on inodes", ""},
	} {
		alarms := diskAlarms(c.host)
		if len(alarms) != 1 {
			t.Errorf("%s: got %+v, want one alarm", name, alarms)
			continue
		}
		a := alarms[0]
		if a.Code != c.code || !strings.Contains(a.Message, c.message) || a.Command != "rc describe "+c.host.Host {
			t.Errorf("%s: got %+v, want %s with %q", name, a, c.code, c.message)
		}
		if strings.Count(a.Message, ". ") > 1 || (wire.Problem{Code: a.Code}).Minor() != (c.code == minor) {
			t.Errorf("%s: %+v has more than two sentences, or the wrong impact", name, a)
		}
		warnings := userWarnings(lowDisks([]session.Contact{c.host}, bobsCluster{}), bobsCluster{}.Job)
		if warnings["bob"] != "" || (c.warned != "" && !strings.Contains(warnings[c.warned], "rc volume list --all")) {
			t.Errorf("%s: got the warnings %q, want one for %q", name, warnings, c.warned)
		}
	}
}

func TestEachDiskAndStageHasItsOwnAlarmButAShareHasOne(t *testing.T) {
	share := volumeDisk("nas:/home", 602*megabyte, 85*megabyte, annsVolumes)
	low := jobDisk(85 * megabyte)
	keys := map[string]bool{}
	for _, alarms := range [][]wire.Alarm{
		diskAlarms(hostWith("a", nil, low, share), hostWith("b", nil, low, share)),
		diskAlarms(hostWith("a", modelWarning(), low, share)),
		diskAlarms(hostWith("b", nil, low, share), hostWith("a", nil, jobDisk(0))),
	} {
		for _, a := range alarms {
			keys[a.Code+" "+a.Subject+": "+a.Headline] = true
			if a.Subject == share.Share && !strings.Contains(a.Message, "504 of 602 MB") {
				t.Errorf("want ann's volumes counted once: %q", a.Message)
			}
		}
	}
	if len(keys) != 4 {
		t.Errorf("got the alarms %v, want one for the share, one for b and two for a", keys)
	}
}

func TestStorageNamesTheOwnerOfTheLargestJob(t *testing.T) {
	host := hostWith("box2", modelWarning(), jobDisk(85*megabyte))
	want := wire.DiskJob{JobID: "j-7", User: "bob", Bytes: 8 * megabyte}
	if got := disksOf(host, bobsCluster{})[0].Cleanup.Largest; *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if d := host.Storage.Disks[0]; d.Cleanup != nil || d.IsFull() {
		t.Errorf("the host's report was modified: %+v", d)
	}
}

func TestOnlyTheOwnerOfAJobIsToldHowToDeleteItsFiles(t *testing.T) {
	disk := wire.Disk{Cleanup: &wire.DiskCleanup{Largest: &wire.DiskJob{JobID: "j-7", Bytes: megabyte}}}
	for reader, want := range map[string]bool{"bob": true, "ann": false, "": false} {
		if text := diskcause.Of(disk, bobsCluster{}.Job).RemedyFor(reader, "box").String(); strings.Contains(text, "rc files j-7 --delete") != want {
			t.Errorf("%q reads %q", reader, text)
		}
	}
}

func TestAFullDiskKeepsItsAlarmWhileItsAgentRestarts(t *testing.T) {
	warning := &wire.LowDisk{ID: "data", Dir: "/data/jobs"}
	measured := diskAlarms(hostWith("box2", warning, jobDisk(0)))[0]
	restarted := diskAlarms(session.Contact{Host: "box2", Attached: true, LowDisk: warning})[0]
	if restarted.Subject != measured.Subject || restarted.Headline != "box2's disk is full" {
		t.Errorf("got %+v, want the same problem as %+v", restarted, measured)
	}
}
