package main

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
)

// logFormat is a value of --log-format.
type logFormat string

const (
	logText logFormat = "text"
	logJSON logFormat = "json"
)

// logFormatOf returns the format for the command line of a daemon, from its flag, its variable or its
// configuration file. It does not use the parser, because errors of the parser need the format too.
func logFormatOf(args []string) logFormat {
	var file struct {
		LogFormat string `yaml:"log_format"`
	}
	path := flagValue(args, "--config", "-c")
	switch {
	case slices.Contains(args, serveRun):
		path = cmp.Or(path, controllerFile)
	case slices.Contains(args, "agent"):
		path = cmp.Or(path, agentFile)
	default:
		return logText
	}
	// A pipe can be read only once.
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		data, _ := textfile.ReadFile(path, yamlconf.MaxSize) // the daemon reports both errors
		_ = yamlconf.DecodeLoose(path, data, &file)
	}
	if strings.EqualFold(cmp.Or(flagValue(args, "--log-format"), os.Getenv("RCD_LOG_FORMAT"), file.LogFormat), string(logJSON)) {
		return logJSON
	}
	return logText
}

// flagValue returns the last value of a flag with one of the names, or "".
func flagValue(args []string, names ...string) (value string) {
	for i, arg := range args {
		name, attached, has := strings.Cut(arg, "=")
		if len(arg) > 2 && arg[0] == '-' && arg[1] != '-' { // -cFILE
			name, attached, has = arg[:2], arg[2:], true
		}
		switch {
		case !slices.Contains(names, name):
		case has:
			value = attached
		case i+1 < len(args):
			value = args[i+1]
		}
	}
	return value
}

// logger returns a logger that writes the records from level on; nil means info.
func (f logFormat) logger(w io.Writer, level slog.Leveler) *slog.Logger {
	if f != logJSON {
		return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level}))
	}
	return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText}))
}

// asInText gives durations and enumerations the value that they have in the text format. In JSON, they
// would be numbers without a unit.
func asInText(_ []string, a slog.Attr) slog.Attr {
	switch value := a.Value.Any().(type) {
	case time.Time, error:
	case fmt.Stringer:
		a.Value = slog.StringValue(fmt.Sprint(value)) // unlike String, it accepts a nil pointer
	}
	return a
}

// fatal prints the error that ends the process.
func (f logFormat) fatal(err error) {
	if f == logJSON {
		f.logger(os.Stderr, nil).Error("rcd exits", "err", err)
		return
	}
	fmt.Fprintln(os.Stderr, "rcd:", err)
}
