package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/windows"

	"rcd/cmd/rc/internal/cli/term"
)

// replaceProcess runs a program and exits with its exit code. Windows cannot replace a process.
func (a *app) replaceProcess(program string, argv []string) error {
	// The console sends Ctrl-C to both processes. It must end only the program.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	signal.Stop(a.signals)
	cmd := exec.Command(program, argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err := cmd.Run()
	if err == nil || errors.As(err, new(*exec.ExitError)) {
		os.Exit(cmd.ProcessState.ExitCode())
	}
	return fmt.Errorf("start %s: %w", program, err)
}

const leaveKey = "Ctrl-Break"

// notifyLeave handles Ctrl-Break, which Go reports as Ctrl-C.
func notifyLeave(signals chan os.Signal) {
	handler := windows.NewCallback(func(event uint32) uintptr {
		if event != windows.CTRL_BREAK_EVENT {
			return 0 // for the handler of Go
		}
		select {
		case signals <- syscall.SIGQUIT:
		default:
		}
		return 1
	})
	_, _, _ = term.SetConsoleCtrlHandler.Call(handler, 1) // otherwise Ctrl-Break is Ctrl-C
}

// endByInterrupt does nothing: the exit code is enough for the shells of Windows.
func endByInterrupt() {}

// terminate ends a process at once, because Windows has no signal that requests it.
func terminate(p *os.Process) { _ = p.Kill() }

func portTaken(err error) bool {
	return errors.Is(err, windows.WSAEADDRINUSE) || errors.Is(err, windows.WSAEACCES)
}
