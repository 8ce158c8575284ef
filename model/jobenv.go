package model

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"rcd/internal/text/typed"
)

// GraceSignalEnv is the environment variable that requests a signal before the time limit of a job.
// If it is empty, there is no signal.
const GraceSignalEnv = "RC_GRACE_SIGNAL"

// DefaultGraceSignal is the value for the option --grace-signal without an argument.
const DefaultGraceSignal = "TERM@30s"

// defaultGraceBefore is how long before the limit the signal is sent by default.
const defaultGraceBefore = 30 * time.Second

// maxGraceBefore is the maximum runtime of a job (ten years).
const maxGraceBefore = 10 * 365 * 24 * time.Hour

// GraceSignal is a signal that is sent before the time limit.
type GraceSignal struct {
	Signal int           // Linux signal number, 1 to 31
	Before time.Duration // time before the limit, above 0
}

// linuxSignals are the names by number. They do not depend on the build platform, because jobs
// always run on Linux.
var linuxSignals = [...]string{
	1: "HUP", 2: "INT", 3: "QUIT", 4: "ILL", 5: "TRAP", 6: "ABRT", 7: "BUS", 8: "FPE", 9: "KILL", 10: "USR1", 11: "SEGV", 12: "USR2",
	13: "PIPE", 14: "ALRM", 15: "TERM", 16: "STKFLT", 17: "CHLD", 18: "CONT", 19: "STOP", 20: "TSTP", 21: "TTIN", 22: "TTOU", 23: "URG",
	24: "XCPU", 25: "XFSZ", 26: "VTALRM", 27: "PROF", 28: "WINCH", 29: "IO", 30: "PWR", 31: "SYS",
}

// ParseGraceSignal parses SIGNAL[@DURATION]. SIGNAL is a number or a name in any case, with or
// without SIG. DURATION is the time before the limit, 30s by default.
func ParseGraceSignal(text string) (GraceSignal, error) {
	name, ahead, timed := strings.Cut(text, "@")
	g := GraceSignal{Before: defaultGraceBefore}
	if timed {
		d, err := ParseDuration(ahead)
		if errors.Is(err, typed.ErrAmbiguous) {
			return GraceSignal{}, err
		}
		if err != nil || d <= 0 || d > maxGraceBefore {
			return GraceSignal{}, fmt.Errorf("%.40q is not a valid time before the limit; use a duration such as 30s or 2m", ahead)
		}
		g.Before = d
	}
	var ok bool
	if g.Signal, ok = signalNumber(name); !ok {
		return GraceSignal{}, fmt.Errorf("unknown signal %.40q; use a name such as TERM or USR1, or a number from 1 to 31", name)
	}
	switch linuxSignals[g.Signal] {
	case "KILL", "STOP":
		return GraceSignal{}, errors.New("a job cannot handle KILL and STOP; use TERM or USR1")
	}
	return g, nil
}

// SignalName returns the name of a Linux signal, such as SIGKILL.
func SignalName(n uint8) string {
	if int(n) < len(linuxSignals) && linuxSignals[n] != "" {
		return "SIG" + linuxSignals[n]
	}
	return strconv.Itoa(int(n))
}

func signalNumber(name string) (int, bool) {
	if n, err := strconv.Atoi(name); err == nil {
		return n, n >= 1 && n < len(linuxSignals)
	}
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	for n, known := range linuxSignals {
		if known != "" && known == name {
			return n, true
		}
	}
	return 0, false
}

// DetachTimeoutEnv is the environment variable that limits how long a job with a terminal or a pipe
// can run without an attached client. 0 means no limit.
const DetachTimeoutEnv = "RC_DETACH_TIMEOUT"

// DefaultDetachTimeout is the default. It is short because clients of the ancestor cannot attach
// again, and an interrupted copy must not keep the device.
const DefaultDetachTimeout = time.Minute

// CopyDetachTimeout is that of a copy. It is as long as a client retries after an outage.
const CopyDetachTimeout = 5 * time.Minute

// DetachTimeout parses the value of DetachTimeoutEnv: a duration of at least 1s, 0 for no limit, or
// "" for the default.
func DetachTimeout(text string) (time.Duration, error) {
	if text == "" {
		return DefaultDetachTimeout, nil
	}
	d, err := ParseDuration(text)
	if errors.Is(err, typed.ErrAmbiguous) {
		return 0, err
	}
	if err != nil || d < 0 || d > 0 && d < time.Second {
		return 0, fmt.Errorf("%.40q is not a valid timeout; use a duration of at least 1s, such as 30m, or 0 for no limit", text)
	}
	return d, nil
}

// TTYSizeEnv is the environment variable with the initial size of the terminal, such as 120x40.
// Invalid values are ignored.
const TTYSizeEnv = "RC_TTY_SIZE"

// ParseTTYSize parses COLSxROWS. Both numbers are from 1 to 65535.
func ParseTTYSize(text string) (cols, rows uint16, ok bool) {
	left, right, _ := strings.Cut(text, "x")
	c, err1 := strconv.ParseUint(left, 10, 16)
	r, err2 := strconv.ParseUint(right, 10, 16)
	if err1 != nil || err2 != nil || c == 0 || r == 0 {
		return 0, 0, false
	}
	return uint16(c), uint16(r), true
}
