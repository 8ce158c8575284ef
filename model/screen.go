package model

import (
	"errors"
	"strings"
)

// Screen describes the submitter's terminal as COLSxROWS followed by an optional terminal type,
// such as "80x24 xterm-256color". See JobSpec.Screen.
type Screen string

// InteractiveEnv is the variable that is set to 1 in a job that gets a terminal through
// JobSpec.Screen.
const InteractiveEnv = "RC_INTERACTIVE"

// maxScreen limits a Screen, in bytes.
const maxScreen = 100

// Parts returns the values for TTYSizeEnv and TERM.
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

// CanUseScreen reports whether a job can get a terminal whose output is stored as logs. Containers
// are excluded because, when a wrapper shell exits, a program that is still saving its work would
// receive SIGHUP.
func (s *JobSpec) CanUseScreen() bool {
	return s.Kind == KindJob && s.Stdio == StdioLogs && s.Hosts <= 1 && s.Image == "" && !s.OwnProgram()
}
