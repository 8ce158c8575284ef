package samepath

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"rcd/model"
)

// volumesEnv has the volumes for runJob, as JSON.
const volumesEnv = "RC_TEST_VOLUMES"

func volumesOfJob(top string) (all []Volume) {
	_ = json.Unmarshal([]byte(strings.ReplaceAll(os.Getenv(volumesEnv), "$T", top)), &all) // most tests have none
	return all
}

// with returns a host whose jobs have volumes. Ann owns the job's directory and ann/set.
func (h host) with(volumes ...Volume) host {
	text, err := json.Marshal(volumes)
	if err != nil {
		h.Fatal(err)
	}
	h.volumes = string(text)
	h.run(root, "chown 4711 job")
	h.run(ann, "mkdir -p ann/set; touch ann/set/x")
	return h
}

func TestAVolumeCanBeTheDirectoryThatTheProjectHides(t *testing.T) {
	onHosts(t, "own data", func(h host) {
		h.run(ann, "mkdir -p ann/p/data; touch ann/p/data/x; ln -s p/data ann/link")
		s := h.with(Volume{Path: "a/data", Dir: "$T/ann/p/data"}, Volume{Path: "/rc-test/sets", Dir: "$T/ann/link"},
			Volume{Path: "../sets", Dir: "$T/ann/p/data"}).start(ann, "ann/p")
		s.sees("touch a/data/y; for d in a/data $T/job/a/data /rc-test/sets ../sets; do ls $d; done", "x y x y x y x y")
		h.want("ls ann/p/data; ls job/a/data; ls ann/sets", "x y")
	})
}

func TestAReadOnlyVolumeIncludesTheMountsBelowIt(t *testing.T) {
	onHosts(t, "nosuid", func(h host) {
		h = h.with(Volume{Path: "data", Dir: "$T/ann/set", Mode: model.VolumeReadOnly})
		agent := "./rcd"
		if h.rootless {
			agent = "setpriv --reuid 4711 --regid 4711 --clear-groups ./rcd"
		}
		h.want(`mount --make-rshared /; disk() { mount -t tmpfs -o nosuid,nodev,noexec,mode=777 disk $1; }
			disk ann/set; mkdir ann/set/sub ann/set/later; disk ann/set/sub; touch ann/set/sub/x; mkfifo -m 666 mounted
			`+accountEnv+`=4711 `+volumesEnv+`='`+h.volumes+`' `+agent+` agent $PWD/ann/p 'ls data/sub; read x <$T/mounted
				for d in data data/sub $T/job/data/sub; do touch $d/new 2>&- || echo refused; done; ls data/later' |
			{ read first; echo $first; [ "$first" = x ]; disk ann/set/later; touch ann/set/later/appeared; echo >mounted; cat; }; touch ann/set/new`,
			"x refused refused refused appeared")
	})
}

func TestAJobDoesNotStartWithoutItsVolume(t *testing.T) {
	member := Volume{Path: "out", Dir: "$T/ann/set", Subdir: "a-1/j-2", Mode: model.VolumeOutputs}
	at := func(path string) Volume { return Volume{Path: path, Dir: "$T/ann/set"} }
	const private = "mkdir -p bob/private/open; chmod 700 bob/private; ln -s ../bob/private/open ann/link"
	for name, c := range map[string]struct {
		before string
		volume Volume
		want   Problem
	}{
		"missing":             {"rm -r ann/set", member, DirMissing},
		"file":                {":", Volume{Path: "data", Dir: "$T/ann/set/x"}, DirUnusable},
		"private":             {private, Volume{Path: "data", Dir: "$T/bob/private"}, DirDenied},
		"link to private":     {private, Volume{Path: "data", Dir: "$T/ann/link"}, DirDenied},
		"unwritable outputs":  {":", Volume{Path: "out", Dir: "$T/bob", Mode: model.VolumeOutputs}, DirDenied},
		"job directory":       {"mkdir -p j-7/out", Volume{Path: "data", Dir: "$T/j-7/out"}, DirUnusable},
		"linked subdirectory": {"ln -s .. ann/set/a-1", member, DirUnusable},
		"linked mount point":  {"ln -s ../bob job/data", at("data"), BadMountPoint},
		"linked parent":       {"ln -s ../ann job/a", at("a/data"), BadMountPoint},
		"system directory":    {":", at("/etc"), BadMountPoint},
		"link to system":      {"ln -s /etc ann/link", at("../link"), BadMountPoint},
		"above the project":   {":", at("$T/ann"), BadMountPoint},
		"link into project":   {"ln -s p ann/link", at("../link/data"), BadMountPoint},
	} {
		onHosts(t, name, func(h host) {
			h = h.with(c.volume)
			h.run(root, c.before)
			h.submit(ann, "ann/p").expect(fmt.Sprint("volume problem ", c.want))
		})
	}
}

func TestVolumesSurviveARemount(t *testing.T) {
	for _, change := range []string{"mv ann/w/p ann/old; mkdir ann/w/p", "rmdir ann/w/sets; mkdir ann/w/sets", "mv ann/w ann/old; mv ann/new ann/w"} {
		onHosts(t, "replaced", func(h host) {
			h.run(ann, "mkdir -p ann/new/p ann/new/sets")
			s := h.with(Volume{Path: "data", Dir: "$T/ann/set"}, Volume{Path: "../sets", Dir: "$T/ann/set", Mode: model.VolumeReadOnly}).start(ann, "ann/w/p")
			h.run(ann, change)
			s.expect("remount: <nil>")
			s.sees("cd $T/ann/w/p; touch data/y ../sets/z 2>&- || echo data/* ../sets/*", "data/x data/y ../sets/x ../sets/y")
		})
	}
	onHosts(t, "source replaced", func(h host) {
		s := h.with(Volume{Path: "../set", Dir: "$T/ann/set"}).start(ann, "ann/p")
		h.run(ann, "mv ann/set ann/old; mkdir ann/set")
		s.expect(`remount: volume "../set": $T/ann/set is no longer the same directory`)
	})
}

func TestOtherUsersCannotReplaceAnOutsideVolume(t *testing.T) {
	onHosts(t, "team", func(h host) {
		h.run(ann, "mkdir team/p team/sets")
		s := h.with(Volume{Path: "../sets", Dir: "$T/ann/set"}, Volume{Path: "../new", Dir: "$T/ann/set"}).start(ann, "team/p")
		h.run(bob, "rmdir team/p team/sets; mkdir team/p team/sets team/new")
		s.sees("cd $T/team; echo */*", "new/x p/code sets/x")
	})
}

func TestTheTrialDetectsAnAgentThatCannotMount(t *testing.T) {
	newHost(t).want(`./rcd try; setpriv --reuid 4711 --regid 4711 --clear-groups ./rcd try
		setpriv --bounding-set -sys_admin ./rcd try`, "true true false")
}
