//go:build defect

package slowdisk

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// poll is how often a delayed sync checks whether File has been removed.
const poll = 10 * time.Millisecond

// Wait simulates a number of slow syncs, each with the delay that File in dir specifies. It returns
// early if the file is missing or is removed.
func Wait(dir string, syncs int) {
	path := filepath.Join(dir, File)
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		return
	}
	defer func() { _ = file.Close() }()
	line, _ := bufio.NewReader(file).ReadString('\n')
	delay, err := time.ParseDuration(strings.TrimSpace(line))
	if err != nil {
		return // the file is still being written
	}
	end := time.Now().Add(time.Duration(syncs) * delay)
	// These bytes count the delayed syncs. If the write fails, the fault injector reports that the
	// fault had no effect.
	_, _ = file.Write(make([]byte, syncs))
	for time.Now().Before(end) {
		if _, err := os.Stat(path); err != nil {
			return
		}
		time.Sleep(min(poll, time.Until(end)))
	}
}
