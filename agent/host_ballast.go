package agent

import (
	"os"
	"path/filepath"
	"strconv"

	"rcd/agent/proc"
	"rcd/internal/disk/room"
	"rcd/model"
	"rcd/wire"
)

// A volume can fill the disk, and the agent never evicts it. rc volume move must then write a marker
// there, and a host without a tmpfs also the records of its copies (job_memory.go). So the agent keeps
// ballast files that it can delete for that.
// Errors are ignored: without ballast, the copy reports the full disk.

// The ballast has enough bytes and inodes for the records of several copies.
const (
	ballastFiles    = 128
	ballastFileSize = 8 << 10
)

var ballastSize = room.Space{Bytes: ballastFiles * ballastFileSize, Files: ballastFiles}

func (a *agent) ballastDir() string { return filepath.Join(a.config.DataDir, "ballast") }

func (a *agent) ballastFile(n int) string { return filepath.Join(a.ballastDir(), strconv.Itoa(n)) }

// releaseBallast deletes the ballast if a copy that may be a volume command finds the disk full. The
// first such copy turns the ballast on, since no volume can be added without one.
func (a *agent) releaseBallast(j *job, start *wire.StartJob) {
	if start.Kind != model.KindCopy || start.Of != 0 {
		return
	}
	_ = proc.Respond("data directory "+a.config.DataDir, diskTimeout, j.cancel, func() error {
		if disk, err := room.Stat(a.config.DataDir); err != nil || disk.Free.Covers(ballastSize) {
			if os.Mkdir(a.ballastDir(), 0o700) == nil {
				a.refillBallast() // immediately, since a new volume can fill the disk before the next check
			}
			return nil
		}
		for n := range ballastFiles {
			_ = os.Remove(a.ballastFile(n))
		}
		a.janitor.RemoveOldCopies(a.ctx) // otherwise the records of old copies would use up the freed space
		return nil
	})
}

// refillBallast writes the ballast if it is turned on, and the disk has space again.
func (a *agent) refillBallast() {
	if _, err := os.Stat(a.ballastFile(ballastFiles - 1)); err == nil {
		return
	}
	if disk, err := room.Stat(a.config.DataDir); err != nil || disk.Check(ballastSize) != nil {
		return
	}
	data := make([]byte, ballastFileSize)
	for n := range ballastFiles {
		if os.WriteFile(a.ballastFile(n), data, 0o600) != nil {
			return
		}
	}
}
