//go:build defect

package slowdisk

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// poll is how soon a waiting sync notices that File is gone.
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
	_, _ = file.Write(make([]byte, syncs)) // without the count, the fault reports that it missed
	for time.Now().Before(end) {
		if _, err := os.Stat(path); err != nil {
			return
		}
		time.Sleep(min(poll, time.Until(end)))
	}
}
