package mounttable

import (
	"maps"
	"testing"
)

const lab = `1 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw
3 2 0:41 / /my\040data rw master:3 - nfs4 files:/data rw
2 1 0:40 / /my\040data rw shared:2 - autofs systemd-1 rw
4 1 0:42 / /srv/sets rw - autofs auto.sets rw
5 4 0:43 / /srv/sets/coco rw - nfs files:/coco rw
damaged
`

func TestAPathIsInTheTopmostMountAboveIt(t *testing.T) {
	for path, want := range map[string]Mount{
		"/my data/x":      {ID: "3", Parent: "2", Device: "0:41", Point: "/my data", Type: "nfs4", Share: "files:/data", Receives: true},
		"/srv/sets/coco2": {ID: "4", Parent: "1", Device: "0:42", Point: "/srv/sets", Type: "autofs"},
		"/srv":            {ID: "1", Parent: "1", Device: "8:1", Point: "/", Type: "ext4", Receives: true},
	} {
		if got := Parse(lab).Containing(path); got != want {
			t.Errorf("%s is in %+v, want %+v", path, got, want)
		}
	}
}

func TestAnAutomounterCountsOnlyWhereItCanStillMount(t *testing.T) {
	for dir, want := range map[string]bool{"/srv": true, "/srv/sets": true, "/srv/sets/coco": false, "/my data": false, "/sr": false} {
		if got := Parse(lab).AutomountsIn(dir); got != want {
			t.Errorf("%s: got %v, want %v", dir, got, want)
		}
	}
}

func TestOnlyAUsersFUSEMountIsPersonal(t *testing.T) {
	for kind, want := range map[string]bool{
		"fuse.sshfs ann@far: rw,user_id=1000,group_id=1000": true,
		"fuse.glusterfs files:/a rw,user_id=0,group_id=0":   false,
		"fuse x,user_id=1,y rw,group_id=0,user_id=0":        false,
		"nfs files:/a rw": false,
	} {
		if got := Parse("2 1 0:40 / /mnt rw - " + kind + "\n")[0].Personal; got != want {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
}

func TestAShareOmitsCredentials(t *testing.T) {
	for source, want := range map[string]string{
		"curlftpfs#ftp://ann:p@ss/word@files/data": "curlftpfs#ftp://files/data",
		"//ann:secret@files/data":                  "//files/data",
		"10.0.0.1@tcp:/lustre":                     "10.0.0.1@tcp:/lustre",
	} {
		if got := Parse("2 1 0:40 / /mnt rw - fuse " + source + " rw\n")[0].Share; got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}

func TestFstabListsMountPoints(t *testing.T) {
	got := ParseFstab(`#files:/old /old nfs defaults
/swapfile none swap sw 0 0
files:/a	/my\040data/	nfs
files:/b /manual nfs ro,noauto 0 0
files:/c /lazy nfs noauto,x-systemd.automount
`)
	if want := map[string]bool{"/my data": true, "/manual": false, "/lazy": true}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFstabLinesCountCommentsAndBlanks(t *testing.T) {
	const text = "#files:/old /data nfs\n\nUUID=1 /data/ ext4 nofail 0 2\nfiles:/b /data/b nfs\n"
	for point, want := range map[string]int{"/data": 3, "/data/b": 4, "/other": 0} {
		if got := FstabLine(text, point); got != want {
			t.Errorf("%s: got line %d, want %d", point, got, want)
		}
	}
}

func TestAMountIsReadOnlyByItsOwnOptions(t *testing.T) {
	for line, want := range map[string]bool{
		"2 1 7:0 / /mnt ro,nodev,relatime shared:3 - squashfs /dev/loop0 ro,errors=continue": true,
		"2 1 8:1 / /mnt rw,relatime - ext4 /dev/sda1 rw,errors=remount-ro":                   false,
	} {
		if got := Parse(line + "\n")[0].ReadOnly; got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}
