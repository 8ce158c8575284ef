package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"rcd/agent/samepath"
	"rcd/agent/shim"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/text/slashpath"
	"rcd/model"
	"rcd/wire"
)

const (
	zonesDir      = "/usr/share/zoneinfo"
	zoneEnv       = "TZ"
	extensionsEnv = "TORCH_EXTENSIONS_DIR"
	// sharedHomes keeps the users of a shared account from mixing their ~/data.
	sharedHomes = "rc-homes/" + model.VolumeUser
	// modprobeTimeout limits the wait for the driver, which loads a module within a second.
	modprobeTimeout = 10 * time.Second
)

// prepareMirror sets the Project of a job with --mirror, or of one that uses the directory of such a job.
func (a *agent) prepareMirror(j *job, spec *shim.Spec, ordered *wire.StartJob) {
	m, chosen := ordered.Mirror, ordered.Env
	delete(spec.Env, hostenv.MirrorEnv) // of the job that has submitted this one
	delete(spec.Env, hostenv.MirrorHomeEnv)
	if m != nil && j.directory != "" {
		spec.Project = &shim.Project{Mirror: *m, Offers: len(ordered.Results) == 0 && !ordered.NoResults && chosen[model.ArrayIDEnv] == ""}
		if m.Home != "" && spec.Env[jobtoken.SharedAccountEnv] != "" {
			spec.Project.HomeSubdir = model.Volume{Dir: sharedHomes}.ForUser(ordered.Submitter).Dir
		}
	} else if j.hold != 0 {
		outerDir := a.dirOf(key{j.hold, j.lease})
		outer, err := shim.Load(outerDir)
		if err == nil && outer.Project != nil && outer.Directory == j.directory {
			spec.Project, chosen = outer.Project.Inherit(outerDir), spec.Env
		}
	}
	p := spec.Project
	if p == nil {
		return
	}
	p.Program = a.deps.Exec
	p.Path, p.Home = model.HostPath(p.Path), model.HostPath(p.Home)
	spec.Site.Host = a.config.Host
	if !slashpath.Within(j.directory, p.Path) {
		spec.Cwd = samepath.Moved(spec.Cwd, p.Path, j.directory)
	}
	derive := func(name, value string) {
		if own, set := chosen[name]; !set || hostenv.In(chosen).Has(name, own) {
			spec.Env[name] = value
		}
	}
	if zone := namedZone(zonesDir, p.Mirror); zone != "" {
		p.Zones = zonesDir
		derive(zoneEnv, zone)
	} else {
		derive(zoneEnv, fixedZone(int(p.OffsetS)))
	}
	if p.Sources != "" {
		derive(extensionsEnv, extensionsDir(spec))
	}
	loadUnifiedMemory(a.ctx)
}

// fractionalZones have constant offsets, in minutes, for which no Etc/GMT zone exists.
var fractionalZones = map[int32]string{270: "Asia/Kabul", 330: "Asia/Kolkata", 345: "Asia/Kathmandu", 390: "Asia/Yangon", 570: "Australia/Darwin"}

// namedZone returns the submitter's zone or one with the same offset, or "" if dir has neither.
// Libraries such as tzlocal accept only names in TZ.
func namedZone(dir string, m model.Mirror) string {
	sameOffset := fractionalZones[m.OffsetS/60]
	if m.OffsetS%3600 == 0 {
		sameOffset = fmt.Sprintf("Etc/GMT%+d", -m.OffsetS/3600) // these names count to the west
	}
	for _, name := range []string{m.Zone, sameOffset} {
		if info, err := os.Stat(filepath.Join(dir, name)); filepath.IsLocal(name) && err == nil && !info.IsDir() {
			return name
		}
	}
	return ""
}

// fixedZone returns a value of TZ that needs no file. POSIX counts to the west.
func fixedZone(offsetS int) string {
	at := func(seconds int) time.Time { return time.Time{}.In(time.FixedZone("", seconds)) }
	return "<" + at(offsetS).Format("-0700") + ">" + at(-offsetS).Format("-07:00")
}

// extensionsDir returns where torch builds the extensions of a job. Jobs with other sources have the same
// paths, and ninja compares only times, so they need another directory.
func extensionsDir(spec *shim.Spec) string {
	cache := cmp.Or(spec.Env["XDG_CACHE_HOME"], filepath.Join(cmp.Or(spec.Env["HOME"], spec.Home), ".cache"))
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{spec.Project.Path, spec.Project.Sources, spec.Image}))
	return filepath.Join(cmp.Or(spec.Env[extensionsEnv], filepath.Join(cache, "torch_extensions")), fmt.Sprintf("rc-%x", sum[:8]))
}

// loadUnifiedMemory creates the device that CUDA would create with a setuid program, which the job cannot use.
func loadUnifiedMemory(ctx context.Context) {
	_, noDriver := os.Stat("/dev/nvidiactl")
	if _, missing := os.Stat("/dev/nvidia-uvm"); noDriver != nil || missing == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, modprobeTimeout)
	defer cancel()
	_ = exec.CommandContext(ctx, "nvidia-modprobe", "-u", "-c", "0").Run() // rcd doctor reports a missing device
}
