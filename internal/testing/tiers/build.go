package tiers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"rcd/internal/testing/base"
	"rcd/internal/testing/exe"
	"rcd/internal/testing/testbuild"
)

// A workspace is the temporary directory with everything that was built.
type workspace struct {
	dir  string
	race bool // the race detector works on this machine
}

// builds returns the directory in which tests find programs, see testbuild.Variable.
func (w workspace) builds() string { return filepath.Join(w.dir, "builds") }

// refusing returns a directory for PATH, in which a program of this name refuses to work.
func (w workspace) refusing(program string) string { return filepath.Join(w.dir, "no-"+program) }

func (w workspace) test2json() string {
	return filepath.Join(w.builds(), testbuild.Name("cmd/test2json"))
}

// program returns the path of the test program of a run.
func (w workspace) program(r run) string {
	kind := fmt.Sprint("race-", r.race)
	if r.fuzz {
		kind = "fuzzers" // the name of the tier is that of the directory with its logs
	}
	return filepath.Join(w.dir, kind, r.pkg, path.Base(r.pkg)+".test")
}

// refusals are the programs that a test can use only with a word in scripts/tiers, and their messages.
var refusals = map[string]string{
	"go":     "no compiler runs beside other tests; build the program in internal/testing/tiers/build.go, or mark the test with alone in scripts/tiers",
	"docker": "only tests that are marked with docker in scripts/tiers use the engine",
	"podman": "only tests that are marked with docker in scripts/tiers use the engine",
}

// prepare creates what all tiers need.
func (w workspace) prepare() error {
	if err := errors.Join(w.writeRefusals(), os.Mkdir(w.builds(), 0o755)); err != nil {
		return err
	}
	return testbuild.Program(w.test2json(), "cmd/test2json")
}

// writeRefusals creates the directories of refusing.
func (w workspace) writeRefusals() error {
	// Jobs of other users have the directories of refusing in their PATH.
	if err := os.Chmod(w.dir, 0o755); err != nil {
		return err
	}
	for program, message := range refusals {
		script := fmt.Sprintf("#!/bin/sh\necho '%s: %s' >&2\nexit 1\n", program, message)
		if err := errors.Join(os.Mkdir(w.refusing(program), 0o755), exe.Write(filepath.Join(w.refusing(program), program), script)); err != nil {
			return err
		}
	}
	return nil
}

// variants are the programs that tests get from testbuild.Program, with the first tier that needs each.
var variants = []struct {
	tier  tier
	pkg   string
	flags []string
}{
	{quick, "rcd/cmd/rc", nil},
	{quick, "rcd/cmd/rcd", nil},
	{full, "rcd/jepsen/image/try", []string{"-ldflags", "-s -w"}},
	{long, "rcd/cmd/rc", []string{"-tags", "defect"}},
	{long, "rcd/cmd/rcd", []string{"-tags", "defect"}},
}

// build builds the test programs of a tier, and the programs that its tests run. It keeps what an
// earlier tier has built.
func (w workspace) build(ctx context.Context, t tier, runs []run) error {
	if t == fuzzing {
		if err := w.buildFuzzers(ctx, runs); err != nil {
			return err
		}
		return w.buildVariants(quick) // a TestMain can need them
	}
	if err := w.buildVariants(t); err != nil {
		return err
	}
	for _, race := range []bool{false, true} {
		if err := w.buildTests(ctx, runs, race); err != nil {
			return err
		}
	}
	if t == quick {
		return nil
	}
	if err := w.buildRelease(ctx); err != nil {
		return err
	}
	return buildOldCommits(t)
}

// showProgress prints what is being built at regular times, until stop is called.
func showProgress(what func() string) (stop func()) {
	begun := time.Now()
	return every(10*time.Second, func() { out.Printf("     %6.0fs  building %s", time.Since(begun).Seconds(), what()) })
}

// writtenSince counts the files of a directory that were written after a time. go test also sets the time
// of a program that it need not link again.
func writtenSince(dir string, since time.Time) (n int) {
	entries, _ := os.ReadDir(dir) // it is created with the first file
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && info.ModTime().After(since) {
			n++
		}
	}
	return n
}

func (w workspace) buildVariants(t tier) error {
	defer showProgress(func() string { return "rc and rcd" })()
	for _, v := range variants {
		if path := filepath.Join(w.builds(), testbuild.Name(v.pkg, v.flags...)); v.tier <= t && !exists(path) {
			if err := testbuild.Program(path, v.pkg, v.flags...); err != nil {
				return err
			}
		}
	}
	return nil
}

// linked is the directory in which test programs stay between runs. The cache of Go has no linked tests, but
// go test does not link one again if its output file is current. That saves a fifth of a second run.
const linked = "bin/tests"

func (w workspace) buildTests(ctx context.Context, runs []run, race bool) error {
	for call := 0; ; call++ {
		// go test -c names a program after the last part of its path, so equal names need two calls.
		batch, packages := map[string]run{}, []string{}
		for _, r := range runs {
			name := filepath.Base(w.program(r))
			if _, taken := batch[name]; r.race == race && !taken && !exists(w.program(r)) {
				batch[name], packages = r, append(packages, module+r.pkg)
			}
		}
		if len(batch) == 0 {
			return nil
		}
		dir := filepath.Join(linked, fmt.Sprint("race-", race, "-", call))
		args := []string{"test", "-c", "-vet=off", fmt.Sprint("-race=", race), "-o", dir + "/"}
		what, begun := "the tests", time.Now()
		if race {
			what += " with the race detector"
		}
		stop := showProgress(func() string { return fmt.Sprintf("%s: %d of %d packages", what, writtenSince(dir, begun), len(batch)) })
		_, err := goCommand(ctx, race, slices.Concat(args, packages)...)
		stop()
		if err != nil {
			return err
		}
		for name, r := range batch {
			if err := errors.Join(os.MkdirAll(filepath.Dir(w.program(r)), 0o755), linkOrCopy(filepath.Join(dir, name), w.program(r))); err != nil {
				return err
			}
		}
	}
}

// linkOrCopy gives a program a second path, which other users can reach and a later build does not change.
func linkOrCopy(from, to string) error {
	if os.Link(from, to) == nil {
		return nil
	}
	return exe.Copy(from, to)
}

// buildFuzzers builds test programs that measure the coverage of each input. go test does that for one
// package at a time.
func (w workspace) buildFuzzers(ctx context.Context, runs []run) error {
	for _, r := range runs {
		if !exists(w.program(r)) {
			if _, err := goCommand(ctx, false, "test", "-c", "-vet=off", "-fuzz=.", "-o", w.program(r), module+r.pkg); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w workspace) buildRelease(ctx context.Context) error {
	dir := filepath.Join(w.builds(), testbuild.Release)
	if exists(dir) {
		return nil
	}
	defer showProgress(func() string { return "a release" })()
	cmd := exec.CommandContext(ctx, "scripts/release", testbuild.ReleaseVersion, "linux/"+runtime.GOARCH)
	cmd.Env = append(os.Environ(), "RC_RELEASE_DIR="+dir)
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("scripts/release: %w\n%s", err, text)
	}
	return nil
}

// buildOldCommits fills the cache of package base.
func buildOldCommits(t tier) error {
	defer showProgress(func() string { return "the programs of older versions" })()
	previous, errPrevious := base.Previous()
	commits, errEarlier := base.Earlier()
	if err := cmp.Or(errPrevious, errEarlier); err != nil {
		return err
	}
	if t != long {
		commits = nil
	}
	commits = append(commits, previous)
	for _, commit := range commits {
		if _, err := base.Programs(commit); err != nil {
			return err
		}
	}
	return nil
}

// hasRace reports whether a C compiler can link programs, as the race detector needs.
func hasRace(ctx context.Context) bool {
	text, err := goCommand(ctx, true, "env", "CC")
	cc := strings.Fields(string(text)) // it may have flags
	if err != nil || len(cc) == 0 {
		return false
	}
	cmd := exec.CommandContext(ctx, cc[0], append(cc[1:], "-x", "c", "-", "-o", os.DevNull)...)
	cmd.Stdin = strings.NewReader("#include <stdlib.h>\nint main(void) { return 0; }\n")
	return cmd.Run() == nil
}

// goCommand runs the go command and returns its stdout.
func goCommand(ctx context.Context, cgo bool, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if cgo {
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
	}
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], err)
	}
	return text, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
