package e2e

import (
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/wire"
)

// fillDiskCompletely lets a job write to a volume until no block is free, and checks the sizes that
// rc then prints.
func (s *site) fillDiskCompletely() symptom {
	const file = "replay-buffer.bin"
	s.bob.must("rc volume add runs --on node2 --outputs")
	// The loop also takes the space that the agent frees for its own records.
	s.train(s.bob, "", "while :; do cat /dev/zero >>runs/"+file+"; sleep 0.2; done 2>/dev/null")
	s.Eventually("true sizes for a full disk", func() error { return s.checkFullDisk(s.Hosts[1], file) })
	return symptom{
		code: wire.AlarmHostDisk, subject: "node2", names: []string{"node2", "bob"},
		details: []string{"node2's disk is full, so jobs with files cannot start", "ready (disk"},
	}
}

var (
	usedInStatus   = regexp.MustCompile(`bob's volumes use (\d+) of (\d+) MB`)
	freeInDescribe = regexp.MustCompile(`Free ([\d.]+ k?M?B) of ([\d.]+) MB, full .* bob ([\d.]+) MB`)
)

// checkFullDisk compares what rc prints about a host's full disk with statfs, and with the blocks
// of the file that fills it.
func (s *site) checkFullDisk(host *Proc, file string) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(host.DataDir, &disk); err != nil {
		return err
	}
	size, free := float64(disk.Blocks)*float64(disk.Bsize), float64(disk.Bavail)*float64(disk.Bsize)
	volume := allocatedBytes(host.Path("/tmp/homes"), file)
	if free > 1e6 || volume == 0 {
		return fmt.Errorf("%.0f bytes are free, and the file takes %.0f", free, volume)
	}
	status, err := s.status()
	if err != nil {
		return err
	}
	refuses := slices.ContainsFunc(status.Problems, func(p wire.Problem) bool { return p.Code == wire.ProblemHostUnable })
	if len(status.OwnProblems()) != 1 || !refuses {
		return fmt.Errorf("want one problem for people, and host_unable for programs: %+v", status.Problems)
	}
	text := oneLine(s.observe("rc status").output + "\n" + s.observe("rc describe node2").output)
	alarm, details := usedInStatus.FindStringSubmatch(text), freeInDescribe.FindStringSubmatch(text)
	if alarm == nil || details == nil {
		return fmt.Errorf("no sizes in: %s", text)
	}
	for _, c := range []struct {
		printed         string
		real, tolerance float64 // the tolerance covers rounding and the volume's directories
	}{
		{alarm[1] + " MB", volume, 0.6e6}, {alarm[2] + " MB", size, 0.5e6},
		{details[1], free, 0.1e6}, {details[2] + " MB", size, 0.05e6}, {details[3] + " MB", volume, 0.15e6},
	} {
		number, unit, _ := strings.Cut(c.printed, " ")
		n, err := strconv.ParseFloat(number, 64)
		if bytes := n * map[string]float64{"B": 1, "kB": 1e3, "MB": 1e6}[unit]; err != nil || math.Abs(bytes-c.real) > c.tolerance {
			return fmt.Errorf("rc prints %s for %.0f bytes: %s", c.printed, c.real, text)
		}
	}
	return nil
}

// allocatedBytes returns the disk space of the files with a name below dir.
func allocatedBytes(dir, name string) (bytes float64) {
	const blockSize = 512
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // the callback returns no error
		var file unix.Stat_t
		if filepath.Base(path) == name && unix.Stat(path, &file) == nil {
			bytes += float64(file.Blocks) * blockSize
		}
		return nil
	})
	return bytes
}
