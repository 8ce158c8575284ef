// Command guest runs inside the test VM. It reads scripts from a serial port, runs them
// concurrently, and responds with each script's output and exit code.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"log"
	"os"
	"os/exec"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/jepsen/internal/vm/serial"
)

func main() {
	port, err := openRaw(serial.Port)
	if err != nil {
		log.Fatal(err)
	}
	var mu sync.Mutex // guards writes to port
	respond := func(r serial.Response) {
		line, _ := json.Marshal(r)
		mu.Lock()
		defer mu.Unlock()
		// The first line break ends a line that a reboot has cut.
		if _, err := port.WriteString("\n" + string(line) + "\n"); err != nil {
			log.Fatal(err)
		}
	}
	respond(serial.Response{Booted: true})
	for lines := bufio.NewReader(port); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			log.Fatal(err)
		}
		var request serial.Request
		if err := json.Unmarshal(line, &request); err != nil {
			log.Print(err)
			continue
		}
		go func() { respond(run(request)) }()
	}
}

func run(request serial.Request) serial.Response {
	cmd := exec.Command("/bin/bash", "-e", "-c", request.Script)
	cmd.WaitDelay = time.Second // a process in the background may keep the output open
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		out = []byte(err.Error())
	}
	return serial.Response{ID: request.ID, Output: string(out), Code: cmd.ProcessState.ExitCode()}
}

// openRaw opens a serial port that neither echoes nor changes bytes.
func openRaw(path string) (*os.File, error) {
	port, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, err
	}
	mode := unix.Termios{Cflag: unix.CS8 | unix.CREAD | unix.CLOCAL | unix.B115200}
	mode.Cc[unix.VMIN] = 1
	if err := unix.IoctlSetTermios(int(port.Fd()), unix.TCSETS, &mode); err != nil {
		return nil, errors.Join(err, port.Close())
	}
	return port, nil
}
