package model

import (
	"errors"
	"strings"
)

// Screen describes the submitter's terminal as COLSxROWS followed by an optional terminal type,
// such as "80x24 xterm-256color". See JobSpec.Screen.
type Screen string

// InteractiveEnv is the environment variable that is set to 1 in a job that runs in a
// pseudo-terminal modeled on the submitter's terminal (JobSpec.Screen).
const InteractiveEnv = "RC_INTERACTIVE"

// maxScreen limits a Screen, in bytes.
const maxScreen = 100

// Parts returns the terminal's size and type, for the environment variables TTYSizeEnv and TERM.
func (s Screen) Parts() (size, term string) {
	size, term, _ = strings.Cut(string(s), " ")
	return size, term
}

// Check returns an error for a screen that is neither empty nor valid.
func (s Screen) Check() error {
	size, term := s.Parts()
	_, _, ok := ParseTTYSize(size)
	if s != "" && (!ok || len(s) > maxScreen || strings.ContainsFunc(term, func(r rune) bool { return r <= ' ' || r > '~' })) {
		return errors.New(`invalid screen; use its size and its type, such as "80x24 xterm-256color"`)
	}
	return nil
}

// CanUseScreen reports whether a job can run in a pseudo-terminal whose output is stored as its
// logs. Jobs in containers cannot: when a shell that wraps the program exits, the program would
// receive SIGHUP, even if it is still saving its work.
func (s *JobSpec) CanUseScreen() bool {
	return s.Kind == KindJob && s.Stdio == StdioLogs && s.Hosts <= 1 && s.Image == "" && !s.OwnProgram()
}
