package volume

import (
	"testing"

	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/model"
	"rcd/wire"
)

func TestTheSourceOfAnUnfinishedMoveIsKeptWhileItIsTheOnlyCopy(t *testing.T) {
	home := t.TempDir()
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"} {
		t.Setenv(name, home)
	}
	const dir, retired = "rc-volumes/ann/yolo/out", "rc-volumes/ann/yolo/.out.retired-1"
	store, err := volumestate.Open("cluster", "ann")
	if err == nil {
		err = store.UpdateCopies(t.Context(), dir, func(c *volumestate.Copies) { c.Outdated = []string{"behind"} })
	}
	if err != nil {
		t.Fatal(err)
	}
	row := func(host, state, stored, inode string) StoredRow {
		return StoredRow{Host: host, State: state, StoredVolume: &wire.StoredVolume{Dir: stored, VolumeDir: dir, State: state, Inode: inode}}
	}
	source, twin := row("box", wire.VolumeMoving, retired, "1"), row("twin", wire.VolumeMoving, retired, "2")
	for name, c := range map[string]struct {
		other     StoredRow
		deleteToo bool
		allowed   bool
	}{
		"staged copy":        {other: row("far", wire.VolumeIncomplete, "rc-volumes/ann/yolo/.out.rc-part", "2")},
		"retired copy":       {other: row("far", wire.VolumeRetired, retired, "2")},
		"outdated copy":      {other: row("behind", wire.VolumeLive, dir, "2")},
		"unreachable target": {other: StoredRow{Host: "far", State: string(Unknown)}},
		"shared home":        {other: row("nfs", wire.VolumeMoving, retired, "1")},
		"both sources":       {other: twin, deleteToo: true},
		"second source":      {other: twin, allowed: true},
		"delivered copy":     {other: row("far", wire.VolumeLive, dir, "1"), allowed: true},
	} {
		doomed := []StoredRow{source}
		if c.deleteToo {
			doomed = append(doomed, c.other)
		}
		err := (&Session{store: store}).checkNotOnlySource(source, doomed, []StoredRow{source, c.other})
		if (err == nil) != c.allowed {
			t.Errorf("%s: got %v, want allowed: %v", name, err, c.allowed)
		}
	}
}

func TestAVolumeIsNotDeletedThroughAnotherHostThatSharesIt(t *testing.T) {
	home := t.TempDir()
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"} {
		t.Setenv(name, home)
	}
	const dir = "rc-volumes/ann/yolo/out"
	store, err := volumestate.Open("cluster", "ann")
	if err == nil {
		err = store.UpdateCopies(t.Context(), dir, func(c *volumestate.Copies) { c.MoveTo([]string{"box"}, []string{"far"}) })
	}
	if err != nil {
		t.Fatal(err)
	}
	row := func(host, inode string) StoredRow {
		return StoredRow{Host: host, State: wire.VolumeLive, StoredVolume: &wire.StoredVolume{Dir: dir, VolumeDir: dir, Inode: inode}}
	}
	away := func(host string) StoredRow { return StoredRow{Host: host, State: string(Unknown), Message: "away"} }
	usedByJobs := away("nfs")
	usedByJobs.recorded = []wire.RecordedVolume{{Dir: dir}}
	for name, c := range map[string]struct {
		others  []StoredRow
		named   []string
		allowed bool
	}{
		"shared home":             {others: []StoredRow{row("far", "1")}, named: []string{"box"}},
		"one host is not named":   {others: []StoredRow{row("far", "1"), row("nfs", "1")}, named: []string{"box", "far"}},
		"new host is unreachable": {others: []StoredRow{away("far")}, named: []string{"box"}},
		"jobs used a silent host": {others: []StoredRow{usedByJobs}, named: []string{"box"}},
		"partial listing":         {others: []StoredRow{row("far", "2"), away("far")}, named: []string{"box"}, allowed: true},
		"all hosts are named":     {others: []StoredRow{row("far", "1")}, named: []string{"box", "far"}, allowed: true},
		"separate copy":           {others: []StoredRow{row("far", "2"), away("nfs")}, named: []string{"box"}, allowed: true},
	} {
		all := append([]StoredRow{row("box", "1")}, c.others...)
		markShared(all)
		err := (&Session{store: store}).checkNotShared(all[0], model.Volume{Hosts: c.named, Dir: dir}, "", all)
		if (err == nil) != c.allowed {
			t.Errorf("%s: got %v, want allowed: %v", name, err, c.allowed)
		}
	}
}
