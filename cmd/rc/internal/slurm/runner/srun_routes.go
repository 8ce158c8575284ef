package runner

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// routeKind is where a standard stream of the tasks leads.
type routeKind uint8

const (
	toSrun       routeKind = iota // the same stream of srun
	toNothing                     // none
	toSharedFile                  // one file, which srun opens
	toHostFiles                   // files that the hosts of the tasks open
)

// route is a value of --input, --output or --error.
type route struct {
	kind    routeKind
	pattern string
	only    int // with toSrun, the only task that is connected; -1: all
	file    *os.File
	own     bool // the file is stdout or stderr of srun, such as /dev/stdout
}

// routeOf reads a value for a step with some tasks.
func routeOf(value string, tasks int) route {
	r := route{pattern: value, only: -1}
	task, err := strconv.Atoi(value)
	switch {
	case value == "" || value == "-" || strings.EqualFold(value, "all"):
	case strings.EqualFold(value, "none") || value == os.DevNull:
		r.kind = toNothing
	case err == nil && task >= 0 && task < tasks:
		r.only = task
	case patternValues{}.expand(value) != patternValues{host: "other", node: 1, task: 1}.expand(value):
		r.kind = toHostFiles
	default:
		r.kind = toSharedFile
	}
	return r
}

func (r route) connects(task int) bool { return r.kind != toNothing && (r.only < 0 || r.only == task) }

// routes are the standard streams of a step.
type routes struct {
	in     route
	out    [2]route
	source io.Reader // of the input that srun sends
	files  stepFiles
}

// open opens the files that all tasks share. Relative names begin in dir.
func (r *routes) open(c *Process, request *Step, tasks int, names patternValues, dir string) (err error) {
	path := func(pattern string) string {
		if name := names.expand(pattern); !filepath.IsAbs(name) {
			return filepath.Join(dir, name)
		}
		return names.expand(pattern)
	}
	if r.in, r.source = routeOf(request.Input, tasks), c.Stdin; r.in.kind == toSharedFile {
		file, err := os.Open(path(r.in.pattern))
		if err != nil {
			return fmt.Errorf("%w; check --input", err)
		}
		r.source = file // open until srun exits
	}
	for stream, value := range []string{request.Outputs[0], cmp.Or(request.Outputs[1], request.Outputs[0])} {
		if r.out[stream] = routeOf(value, tasks); r.out[stream].kind != toSharedFile {
			continue
		}
		if r.out[stream].file, err = r.files.open(path(value), request.Append); err != nil {
			return fmt.Errorf("%w; choose another file with --output or --error", err)
		}
		r.out[stream].own = sameFile(r.out[stream].file, c.Stdout) || sameFile(r.out[stream].file, c.Stderr)
	}
	return nil
}

// connect sets the streams of a task.
func (r *routes) connect(t *stepTask, names patternValues) {
	if r.in.kind == toHostFiles {
		t.StdinFile = []byte(names.expand(r.in.pattern))
	} else {
		t.Stdin = r.in.connects(t.ID)
	}
	for stream, out := range r.out {
		t.Masked[stream] = out.kind != toSrun
		if out.kind == toHostFiles {
			t.Files[stream] = []byte(names.expand(out.pattern))
		}
	}
}
