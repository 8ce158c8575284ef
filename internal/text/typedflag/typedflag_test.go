package typedflag

import (
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
)

type flags struct {
	Role string        `short:"r" default:"" enum:"client,admin," env:"TYPEDFLAG_ROLE"`
	Wait time.Duration `env:"TYPEDFLAG_WAIT"`
	Fast bool          `negatable:"" env:"TYPEDFLAG_FAST"`
	Name string
}

func parse(t *testing.T, line string) (f flags, err error) {
	t.Helper()
	_, err = kong.Must(&f, Options()...).Parse(strings.Fields(line))
	return f, err
}

func TestFlagsAndVariablesAcceptOrdinarySpellings(t *testing.T) {
	for line, want := range map[string]flags{
		"--role Client --name Client": {Role: "client", Name: "Client"}, "-r=ADMIN": {Role: "admin"},
		"--wait 1-00:00:00": {Wait: 24 * time.Hour}, "--wait=90min": {Wait: 90 * time.Minute},
		"--fast": {Fast: true}, "--fast=On": {Fast: true}, "--fast=off": {}, "--no-fast": {},
	} {
		if got, err := parse(t, line); err != nil || got != want {
			t.Errorf("%s: %+v, %v, want %+v", line, got, err, want)
		}
	}
	for line, cause := range map[string]string{"--wait 24:00": "ambiguous", "--fast=maybe": "not a boolean", "--role Clint": "Clint"} {
		if _, err := parse(t, line); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: %v, want an error with %q", line, err, cause)
		}
	}
	t.Setenv("TYPEDFLAG_ROLE", "Admin")
	t.Setenv("TYPEDFLAG_WAIT", "7D")
	t.Setenv("TYPEDFLAG_FAST", "on")
	if got, err := parse(t, ""); err != nil || got != (flags{Role: "admin", Wait: 7 * 24 * time.Hour, Fast: true}) {
		t.Errorf("variables: %+v, %v", got, err)
	}
}
