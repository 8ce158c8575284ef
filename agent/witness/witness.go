// Package witness records which jobs used each simulated device, so that rcd agent witness can show
// whether a device was ever allocated to two leases concurrently. Package devlock detects and
// prevents such conflicts; this package only logs them. A logging failure must never affect a job.
package witness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Event is what a line of a log records. The values are on disk.
type Event string

// The events of a job.
const (
	Begin  Event = "begin"  // it has locked the device
	End    Event = "end"    // its processes have ended
	Double Event = "DOUBLE" // it has found the device locked
)

const (
	logSuffix = ".log"
	oldSuffix = ".1" // after logSuffix, for the previous log
	// maxLog is the size at which a log replaces the previous one: about 10,000 jobs.
	maxLog = 1 << 20
)

// Log is the directory of the logs of one agent.
type Log string

// In returns the logs in the data directory of an agent.
func In(dataDir string) Log { return Log(filepath.Join(dataDir, "witness")) }

// Record appends an event to the logs of devices. Several processes can call it at the same time.
func (l Log) Record(event Event, lease uint64, job string, devices ...string) error {
	err := os.MkdirAll(string(l), 0o700)
	line := fmt.Sprintf("%s %s lease=%d job=%s pid=%d\n", time.Now().UTC().Format(time.RFC3339Nano), event, lease, job, os.Getpid())
	for _, device := range devices {
		err = errors.Join(err, appendLine(filepath.Join(string(l), device+logSuffix), line))
	}
	return err
}

func appendLine(path, line string) error {
	if info, err := os.Stat(path); err == nil && info.Size() >= maxLog {
		if err := os.Rename(path, path+oldSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(line)
	return errors.Join(err, file.Close())
}

// Device is the content of the log of one device.
type Device struct {
	Name   string
	Leases int  // that have begun
	Held   bool // a job of the last lease has no end in the log
	// Breaches are the lines that show a double use or cannot be read, each after the reason.
	Breaches []string
}

// Read returns the devices that have a log, sorted by file name.
func (l Log) Read() ([]Device, error) {
	entries, err := os.ReadDir(string(l))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var devices []Device
	for _, entry := range entries {
		name, ok := strings.CutSuffix(entry.Name(), logSuffix)
		if !ok {
			continue
		}
		var text []byte
		for _, suffix := range []string{oldSuffix, ""} {
			part, err := os.ReadFile(filepath.Join(string(l), entry.Name()+suffix))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			text = append(text, part...)
		}
		devices = append(devices, parse(name, string(text)))
	}
	return devices, nil
}

// parse reads the log of a device. A lease can begin without an end of the previous one, whose shim
// may have been killed: its lock shows that no process was left.
func parse(name, text string) Device {
	d := Device{Name: name}
	var last uint64              // the numbers of leases only increase
	running := map[string]bool{} // jobs of that lease
	for line := range strings.Lines(text) {
		var (
			at, job string
			event   Event
			lease   uint64
		)
		breach := func(why string) { d.Breaches = append(d.Breaches, why+": "+strings.TrimSpace(line)) }
		_, err := fmt.Sscanf(line, "%s %s lease=%d job=%s", &at, &event, &lease, &job)
		switch {
		case err != nil:
			breach("cannot be read")
		case event == Double:
			breach("used twice")
		case event == End:
			delete(running, job)
		case event != Begin: // older agents log more events
		case lease < last:
			breach(fmt.Sprintf("began after the later lease %d", last))
		case lease == last:
			running[job] = true
		default:
			d.Leases++
			last, running = lease, map[string]bool{job: true}
		}
	}
	d.Held = len(running) > 0
	return d
}
