package project

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/text/nearest"
	"rcd/model"
)

// Request is what a command line or a call of a tool sets for a job. Apply completes Options, Cwd, Env
// and Secrets.
type Request struct {
	// Dir is the absolute path of the directory in which the search begins. With "", there is no file.
	Dir     string
	Profile string
	Without []string // keys of the file to leave out

	Options
	// Zero has the keys whose flag is given with the zero value, such as --no-requeue. It can have others.
	Zero    []string
	Cwd     string
	Env     map[string]string // with the variables of Options.EnvFiles
	Secrets []string
	// VolumeFlags are the values of --volume. Apply merges them with the file into Volumes, whose
	// paths are relative to Sync.
	VolumeFlags   []string
	Volumes       model.Volumes
	VolumeSources volumeentry.Sources

	// In, Device, TTY, Each and NoResults are set if the job has this flag, and Stdin if it reads stdin.
	In, Device, TTY, Each, NoResults, Stdin bool
	// Slot is set if the named device is a CPU slot.
	Slot bool
	// Detach and From are set if the job has this flag.
	Detach, From bool
	// Service is set for the job of a service, and YieldAfter if that has this flag.
	Service, YieldAfter bool

	// Tool is set for MCP. Apply then adds no secret and no variable of the environment: the server itself
	// passes those in Listed to each job.
	Tool   bool
	Listed []string

	declined []string // see Declines
}

// merger is the state of Apply.
type merger struct {
	*Request
	*location
	file     *file
	sections []*section // of the file, strongest first
	report   *Report
	// from has the section of each key in Options, also if its value is zero.
	from map[string]*section
}

// Apply merges the file of the project into the request. The report is nil if no file applies. The
// warnings are for the user, also after an error. The error is a *failure.Usage.
func (r *Request) Apply(conf config.Config) (report *Report, warnings []string, err error) {
	m := &merger{Request: r, from: map[string]*section{}}
	if r.MirrorHome && !slices.Contains(r.Zero, keyMirror) {
		r.Mirror = true
	}
	if warnings, err = m.open(conf); err == nil && m.file != nil {
		err = m.merge()
		warnings = m.file.doc.Notices
	} else {
		m.implyByMirror()
	}
	if r.LocalPackages && r.Sync != "" {
		r.Setup = joboption.SetupForPackages(r.Setup, r.Image)
	}
	if err == nil {
		err = m.mergeVolumes(conf)
	}
	if usage, ok := errors.AsType[*failure.Usage](err); ok {
		return nil, warnings, usage
	}
	if err != nil {
		return nil, warnings, &failure.Usage{Text: err.Error()}
	}
	return m.report, warnings, nil
}

// flag returns the name of a flag or an argument, for messages.
func (r *Request) flag(name string) string {
	if r.Tool {
		return "the argument " + strings.ReplaceAll(name, "-", "_")
	}
	return "--" + name
}

// open reads the file, if one applies.
func (m *merger) open(conf config.Config) (warnings []string, err error) {
	for _, key := range m.Without {
		if !slices.Contains(Keys(), key) {
			return nil, fmt.Errorf("%s: %.40q is not a key of %s; use %s", m.flag("without"), key, FileName, cmp.Or(nearest.Word(key, Keys()), strings.Join(Keys(), ", ")))
		}
	}
	if m.Profile == NoProfile {
		return nil, nil
	}
	// The job has got its options at its own submit, and its copy contains the file.
	if _, inJob := jobtoken.Parse(conf.Token); inJob {
		if m.Profile != "" {
			warnings = []string{fmt.Sprintf("ignoring %s, because %s does not apply when using a job token", m.flag("profile"), FileName)}
		}
		return warnings, nil
	}
	m.location = &location{}
	if m.Dir != "" {
		if m.location, err = find(m.Dir); err != nil {
			return nil, fmt.Errorf("cannot look for %s: %w; to ignore it, set %s to %s", FileName, err, m.flag("profile"), NoProfile)
		}
	}
	if m.path == "" {
		return nil, m.checkWithoutFile()
	}
	name := m.shown(m.path)
	data, err := m.read()
	if err != nil {
		return nil, fmt.Errorf("%s %w; fix it, or ignore the file with %s %s", name, err, m.flag("profile"), NoProfile)
	}
	f, err := parse(name, data)
	if err == nil {
		m.file, m.report = f, &Report{File: m.path, Profile: m.Profile, Options: []Option{}, Variables: []Variable{}, name: name}
	}
	return nil, err
}

// checkWithoutFile returns an error if the user expects a project file to apply, although there is none.
func (m *merger) checkWithoutFile() (err error) {
	switch {
	case m.near != "":
		err = fmt.Errorf("rc does not read %s; rename it to %s, or ignore it with %s %s", m.shown(m.near), FileName, m.flag("profile"), NoProfile)
	case m.Profile == "":
	case m.Dir == "":
		err = fmt.Errorf("%s requires a project directory; add %s", m.flag("profile"), m.flag(keySync))
	case m.root == m.start:
		err = fmt.Errorf("no profile %.40q, because %s has no %s; create the file, or change to the project directory", m.Profile, m.start, FileName)
	default:
		err = fmt.Errorf("no profile %.40q, because no directory from %s up to %s has %s; create the file, or change to the project directory", m.Profile, m.start, m.root, FileName)
	}
	return err
}

// shown returns a path for messages. The caller of a tool has no current directory.
func (m *merger) shown(path string) string {
	if short, err := filepath.Rel(m.start, path); err == nil && !m.Tool {
		return short
	}
	return path
}

// Profiles returns the sorted names of the profiles for a directory, or nil after any error.
func Profiles(dir string) []string {
	m := &merger{Request: &Request{Dir: dir}}
	if _, err := m.open(config.Config{}); err != nil || m.file == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(m.file.profiles))
}

// SyncedDir returns the absolute directory that rc run uploads by default from dir. It returns ""
// if there is none, and after any error.
func SyncedDir(conf config.Config, dir string) string {
	m := &merger{Request: &Request{Dir: dir}, from: map[string]*section{}}
	if _, err := m.open(conf); err != nil || m.file == nil {
		return ""
	}
	m.sections = []*section{m.file.defaults}
	m.mergeOptions()
	if err := m.placeSync(); err != nil {
		return ""
	}
	return m.Sync
}

func (m *merger) merge() error {
	m.sections = []*section{m.file.defaults}
	if m.Profile != "" {
		profile := m.file.profiles[m.Profile]
		if profile == nil {
			names := append(slices.Sorted(maps.Keys(m.file.profiles)), NoProfile)
			return fmt.Errorf("%s has no profile %.40q; use one of: %s", m.report.name, m.Profile, strings.Join(names, ", "))
		}
		m.sections = []*section{profile, m.file.defaults}
	}
	m.mergeOptions()
	if err := m.followVersionFile(); err != nil {
		return err
	}
	if err := m.placeSync(); err != nil {
		return err
	}
	if err := m.mergeVariables(); err != nil {
		return err
	}
	for _, o := range options {
		s, value := m.from[o.key], o.show(&m.Options)
		if s == nil {
			continue
		}
		if o.key == keySync && s.source != Flags && value != "" {
			value = m.shown(value) // an absolute path would widen each row of the table
		}
		m.report.Options = append(m.report.Options, Option{Key: o.key, Value: value, Origin: s.origin(o.key)})
	}
	return nil
}

func (s *section) origin(key string) Origin { return Origin{From: s.source, Line: s.lines[key]} }

// mergeOptions takes each key from the strongest section that has it, unless a stronger one excludes it.
func (m *merger) mergeOptions() {
	have, decided := m.claimsOfFlags(), map[string]bool{}
	for _, s := range m.sections {
		for _, o := range options {
			if !s.has(o.key) || m.from[o.key] != nil || decided[o.key] {
				continue
			}
			decided[o.key] = true
			traits := traitsOf(o, &s.Options)
			if slices.Contains(m.Without, o.key) {
				m.leaveOut(o, s, m.flag("without"))
			} else if m.Service && o.key == keyRuntime && s.source == Defaults {
				// That limit is meant for jobs. At its end, a service would queue behind them.
				m.leaveOut(o, s, "a service")
			} else if other := have.against(traits); other != "" {
				m.leaveOut(o, s, other)
			} else {
				o.copy(&m.Options, &s.Options)
				m.from[o.key] = s
				have.add(o.key+" of the profile", traits...) // the keys of one section fit each other
			}
		}
	}
	m.implyByMirror()
	for _, o := range options {
		s := m.from[o.key]
		switch {
		case s == nil || s.source == Flags || o.show(&m.Options) == "":
			continue
		case o.key == keyPull && m.Image == "":
			m.leaveOut(o, s, "no image")
		case (o.key == keySetup || o.key == keyPackages || o.key == keyMirror) && m.Sync == "", o.key == keyFetch && m.Sync == "" && m.Results == nil && !m.From:
			m.leaveOut(o, s, "no sync")
		case o.key == keyCount && m.Select == "" && decided[keySelect]: // else the submit names the mistake
			m.leaveOut(o, s, "no select")
		case o.key == keyGrace && hasKey(m.Env, model.GraceSignalEnv):
			m.leaveOut(o, s, model.GraceSignalEnv)
		default:
			continue
		}
		o.copy(&m.Options, &Options{})
		delete(m.from, o.key)
	}
}

// Declines reports whether a flag or the file has turned off sync, fetch or local-packages. Call it
// after Apply.
func (r *Request) Declines(key string) bool { return slices.Contains(r.declined, key) }

// implyByMirror sets sync and fetch for a mirror, unless they are turned off.
func (m *merger) implyByMirror() {
	for key, set := range map[string]bool{keySync: m.Sync != "", keyFetch: m.Fetch, keyPackages: m.LocalPackages} {
		if !set && (m.from[key] != nil || slices.Contains(m.Zero, key) || slices.Contains(m.Without, key)) {
			m.declined = append(m.declined, key)
		}
	}
	at := slices.IndexFunc(m.sections, func(s *section) bool { return s.Mirror })
	switch {
	case at < 0 && !m.Mirror:
		return
	case m.Sync != "":
	case at >= 0 && !m.Declines(keySync): // also with --no-mirror
		m.Sync, m.from[keySync] = ".", m.sections[at]
	case m.Mirror && m.ofFile(keyMirror) == nil:
		m.Sync, m.from[keySync] = ".", m.from[keyMirror]
	}
	if m.Sync != "" && !m.Declines(keyFetch) && !m.Detach && !m.Service {
		m.Fetch = true
	}
}

func hasKey[V any](m map[string]V, key string) bool {
	_, ok := m[key]
	return ok
}

// claimsOfFlags returns the traits of the flags, and adds their keys to m.from.
func (m *merger) claimsOfFlags() (have claims) {
	if m.Service { // first, because a service is detached without that flag
		have.add("a service", service)
	}
	for _, mode := range []struct {
		name string
		set  bool
	}{{"in", m.In}, {"device", m.Device}, {"tty", m.TTY}, {"each", m.Each}, {"no-results", m.NoResults}, {"detach", m.Detach}, {"yield-after", m.YieldAfter}} {
		if mode.set {
			have.add(m.flag(mode.name), trait(mode.name))
		}
	}
	if m.Slot {
		have.add(m.flag("device"), noGPU)
	}
	if m.Stdin {
		have.add("the job reads stdin; add -n", stdin)
	}
	flags := newSection(Flags)
	for _, o := range options {
		if o.show(&m.Options) != "" || slices.Contains(m.Zero, o.key) {
			m.from[o.key] = flags
			have.add(m.flag(o.key), traitsOf(o, &m.Options)...)
		}
	}
	return have
}

func (m *merger) leaveOut(o option, s *section, cause string) {
	origin := s.origin(o.key)
	origin.LeftOut = cause
	m.report.Options = append(m.report.Options, Option{Key: o.key, Value: o.show(&s.Options), Origin: origin})
}

// ofFile returns the section of the file from which a key has its value, or nil.
func (m *merger) ofFile(key string) *section {
	if s := m.from[key]; s != nil && s.source != Flags {
		return s
	}
	return nil
}

// pathError returns the error for a path of the file.
func (m *merger) pathError(s *section, key, name string, err error) error {
	return m.file.doc.Errorf(s.lines[key], "%s: %.100q %v; fix the path, or skip this key with %s %s", key, name, err, m.flag("without"), key)
}

// placeSync resolves the directory that the file sends. The job starts in the copy of the current directory,
// and its relative paths begin there, as they would after --sync . in that directory.
func (m *merger) placeSync() error {
	s := m.ofFile(keySync)
	if s == nil || m.Sync == "" {
		return nil
	}
	dir, err := m.resolve(m.Sync)
	if info, statErr := os.Stat(dir); err == nil && (statErr != nil || !info.IsDir()) {
		err = errors.New("is not a directory")
	}
	if err != nil {
		return m.pathError(s, keySync, m.Sync, err)
	}
	m.Sync = dir
	here, inside := localpath.Below(dir, m.start)
	if !inside || here == "." {
		return nil
	}
	m.report.Here = here
	if !path.IsAbs(m.Cwd) && !model.InImage(m.Cwd) {
		m.Cwd = path.Join(here, filepath.ToSlash(m.Cwd))
		m.report.Cwd = m.Cwd
	}
	m.Results = slices.Clone(m.Results)
	for i, name := range m.Results {
		// The submit refuses the other paths, or . keeps its meaning: all results.
		if name = filepath.ToSlash(name); path.Clean(name) != "." && !path.IsAbs(name) && !strings.HasPrefix(name, "~") {
			m.Results[i] = path.Join(here, name)
		}
	}
	return nil
}
