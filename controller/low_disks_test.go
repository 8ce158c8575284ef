package controller

import (
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/session"
	"rcd/wire"
)

const megabyte = 1_000_000

func jobsOfBob(number uint64) *model.Job {
	if number != 7 {
		return nil
	}
	return &model.Job{Number: 7, State: model.JobSucceeded, JobSpec: model.JobSpec{Submitter: "bob", Kind: model.KindJob}}
}

func TestALowDiskNamesItsLargestUserAndSuggestsNoDeletion(t *testing.T) {
	volumes, weights := wire.StorageUse{User: "ann", VolumeBytes: 345 * megabyte}, wire.StorageUse{User: "bob", ResultBytes: 8 * megabyte}
	eviction := &wire.LowDisk{ID: "data", Free: 47 * megabyte, Reserve: 40 * megabyte, AtRisk: 8 * megabyte, Jobs: 1, Largest: &wire.JobBytes{Job: 7, Bytes: 8 * megabyte}}
	protected := &wire.LowDisk{Protected: &wire.ProtectedJobs{Jobs: 3, Bytes: 6 << 30, Largest: []wire.JobBytes{{Job: 7, Bytes: 3 << 30}, {Job: 9, Bytes: 2 << 30}}}}
	host := func(name, share string, low *wire.LowDisk, usage ...wire.StorageUse) session.Contact {
		disk := wire.Disk{ID: "data", Mount: "/data", Share: share, Usage: usage, Space: &wire.DiskSpace{Bytes: 400 * megabyte, FreeBytes: 47 * megabyte, Low: true}}
		return session.Contact{Host: name, Attached: true, LowDisk: low, Storage: &wire.StorageReport{Disks: []wire.Disk{disk}}}
	}
	outdated := host("box", "", eviction, weights)
	outdated.Storage.Disks[0].Space = &wire.DiskSpace{Bytes: 400 * megabyte, FreeBytes: 392 * megabyte}
	for name, c := range map[string]struct {
		contacts []session.Contact
		want     []string
		told     string
	}{
		"volumes beside a model": {[]session.Contact{host("box", "", eviction, volumes, weights)}, []string{"ann uses the most space: 345", "volumes", "1 finished job"}, "ann"},
		"only volumes":           {[]session.Contact{host("box", "", nil, volumes)}, []string{"/data on box", "ann uses the most"}, "ann"},
		"a share":                {[]session.Contact{host("a", "nas:/home", nil, volumes), host("b", "nas:/home", nil, volumes)}, []string{"the share nas:/home at /data on a, b is", ": 345"}, "ann"},
		"other files":            {[]session.Contact{host("box", "", eviction, weights)}, []string{"does not manage take 345"}, ""},
		"outdated usage":         {[]session.Contact{outdated}, []string{"has not measured take 345"}, ""},
		"an old agent":           {[]session.Contact{{Host: "box", Attached: true, LowDisk: protected}}, []string{"bob's j-7 (3", "j-9 (2", "1 more"}, ""},
	} {
		disks := lowDisks(c.contacts)
		text, warnings := lowDisksText(disks, jobsOfBob), userWarnings(disks, jobsOfBob)
		alarm, first := lowDisksAlarm(disks, jobsOfBob, time.Time{}), c.contacts[0].Host
		if alarm.Command != "rc describe "+first || (alarm.Host == first) != (len(c.contacts) == 1) {
			t.Errorf("%s: got %+v, want a command for %s, and a host only if there is no other", name, alarm, first)
		}
		for _, want := range c.want {
			if !strings.Contains(text, want) {
				t.Errorf("%s: %q lacks %q", name, text, want)
			}
		}
		if len(disks) != 1 || strings.Contains(text, "--delete") || strings.Contains(text, "j-7 uses") {
			t.Errorf("%s: want one disk, and neither blame nor a deletion for j-7: %q", name, text)
		}
		if warnings["bob"] != "" || (c.told != "" && !strings.Contains(warnings[c.told], "rc volume list --all")) {
			t.Errorf("%s: got the warnings %q, want one for %q", name, warnings, c.told)
		}
	}
}

func TestOnlyTheOwnerOfAJobIsToldHowToDeleteItsFiles(t *testing.T) {
	cause := (&lowDisk{eviction: &wire.LowDisk{Largest: &wire.JobBytes{Job: 7, Bytes: megabyte}}}).cause(jobsOfBob)
	for reader, want := range map[string]bool{"bob": true, "ann": false, "": false} {
		if text := cause.remedyFor(reader); strings.Contains(text, "rc files j-7 --delete") != want {
			t.Errorf("%q reads %q", reader, text)
		}
	}
}

func TestALowDiskNamesTheOwnersOfResultsAtRisk(t *testing.T) {
	for want, endangered := range map[string]*wire.ProtectedJobs{
		"They belong to bob,": {Jobs: 1, Largest: []wire.JobBytes{{Job: 7}}},
		"Some belong to bob.": {Jobs: 2, Largest: []wire.JobBytes{{Job: 9}, {Job: 7}}},
		"Their owners can":    nil,
	} {
		disk := &lowDisk{eviction: &wire.LowDisk{Jobs: 2, Endangered: endangered}}
		if text := strings.Join(disk.riskSentences(jobsOfBob), ". "); !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

func TestNobodyIsAskedToFreeSpaceWhileMostOfTheDataHasNoKnownOwner(t *testing.T) {
	space := &wire.DiskSpace{Bytes: 400 * megabyte, FreeBytes: 47 * megabyte, Low: true}
	bob := wire.StorageUse{User: "bob", ResultBytes: 45 * megabyte}
	for want, disk := range map[string]*lowDisk{
		"owners are unknown take 300": {disk: wire.Disk{Space: space, Usage: []wire.StorageUse{bob, {ResultBytes: 300 * megabyte}}}},
		"has not measured take 308":   {disk: wire.Disk{Space: space, Usage: []wire.StorageUse{bob}, Partial: true}},
		"may take more":               {eviction: &wire.LowDisk{Largest: &wire.JobBytes{Job: 7, Bytes: 8 * megabyte}}}, // an older agent
	} {
		disk.hosts = []string{"box"}
		text, warnings := lowDisksText([]*lowDisk{disk}, jobsOfBob), userWarnings([]*lowDisk{disk}, jobsOfBob)
		if !strings.Contains(text, want) || strings.Contains(text, "Ask bob") || len(warnings) > 0 {
			t.Errorf("got %q and the warnings %q, want %q and no request to bob", text, warnings, want)
		}
	}
}
