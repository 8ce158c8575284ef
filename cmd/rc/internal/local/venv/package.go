package venv

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/jobenv/condameta"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/jobenv/pipformat"
)

// maxRead limits how many bytes readSmall reads from a file.
const maxRead = 4 << 20

// Origin says where a package was installed from.
type Origin int

// The origins.
const (
	Index    Origin = iota // a package index or a find-links page
	Editable               // a directory, from which Python still imports it
	Direct                 // any other path, URL or repository
	Legacy                 // setup.py install, which records no origin
	Unknown                // its dist-info is too damaged to tell
	// Conda is a conda channel. Such a package is not private, but an index may have a stranger's
	// package of that name, so it gives only a constraint.
	Conda
)

// Package is an installed package.
type Package struct {
	Name     string // normalized
	Version  string // including any local suffix; "" if unknown
	Origin   Origin
	Dir      string // the source of a package that was installed from a directory or a local repository
	Requires []Requirement
	// MinPython is the oldest minor version of Python 3 that the package supports, or 0.
	MinPython int
	Modules   []string // from top_level.txt, which only setuptools writes
	// CondaName and CondaVersion identify the conda package that contains this one, if it is known.
	CondaName, CondaVersion string

	record string // path of the dist-info, egg-info, egg or egg-link
	owner  condameta.Package
	damage error
}

// Requested reports whether the user is known to have installed the package by name. Only pip
// records that: uv marks every package as requested.
func (p *Package) Requested() bool {
	return installerOf(p.record) == "pip" && localpath.Exists(filepath.Join(p.record, "REQUESTED"))
}

// installerOf returns the tool that a dist-info names as its installer, or "".
func installerOf(record string) string {
	installer, _ := readSmall(filepath.Join(record, "INSTALLER")) // the file is optional
	return strings.TrimSpace(installer)
}

// Portable reports whether the package's wheel installs on every platform.
func (p *Package) Portable() bool {
	wheel, _ := readSmall(filepath.Join(p.record, "WHEEL")) // without it, assume not
	return strings.Contains(wheel, "-none-any")
}

// readPackage returns the package that an entry of site-packages describes, or nil for other
// entries. A damaged one may have no name. buffer is scratch space.
func readPackage(record string, buffer []byte) *Package {
	base, suffix := filepath.Base(record), filepath.Ext(record)
	isRecord := suffix == ".dist-info" || suffix == ".egg-info" || suffix == ".egg-link" || suffix == ".egg"
	if !isRecord || strings.HasPrefix(base, ".") { // macOS writes ._NAME beside NAME on some disks
		return nil
	}
	p := &Package{record: record}
	if strings.HasPrefix(base, "~") {
		p.damage = errors.New("pip did not finish removing it")
		return p
	}
	stem := strings.TrimSuffix(base, suffix)
	name, version, _ := strings.Cut(stem, "-")
	switch suffix {
	case ".dist-info":
		p.setName(name, version) // a fallback in case METADATA is damaged
		metadataErr := p.readHeaders(filepath.Join(record, "METADATA"), buffer)
		p.damage = cmp.Or(metadataErr, p.readOrigin())
		// A missing direct_url.json normally means that the package is from an index. In a damaged
		// dist-info the file may have been lost, so RECORD must confirm that it never existed.
		if metadataErr != nil && p.Origin == Index && !listsNoURL(record) {
			p.Origin = Unknown
		}
		p.readModules(record)
	case ".egg-info":
		p.setName(name, "")
		p.Origin = Legacy
		p.readEggInfo(record, buffer)
	case ".egg": // NAME-VERSION-PYTHON.egg, a directory or a zip file from setup.py install
		version, _, _ = strings.Cut(version, "-")
		p.setName(name, version)
		p.Origin = Direct
		if info := filepath.Join(record, "EGG-INFO"); localpath.Exists(info) {
			p.readEggInfo(info, buffer)
		}
	case ".egg-link":
		p.setName(stem, "")
		p.readEggLink(buffer)
	}
	return p
}

func listsNoURL(record string) bool {
	files, _ := readSmall(filepath.Join(record, "RECORD")) // an unreadable file proves nothing
	return strings.Contains(files, "METADATA") && !strings.Contains(files, "direct_url.json")
}

// setName returns false, and changes nothing, if the name or the version is invalid.
func (p *Package) setName(name, version string) bool {
	public, local, _ := strings.Cut(version, "+")
	pin := packagelist.Package{Name: packagelist.Normalize(name), Version: public}
	if pin.Check() != nil || strings.TrimFunc(local, isNameRune) != "" {
		return false
	}
	p.Name, p.Version = pin.Name, version
	return true
}

// readHeaders reads a METADATA or PKG-INFO file up to the empty line before its description.
func (p *Package) readHeaders(path string, buffer []byte) error {
	f, err := openRegular(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	m, err := pipformat.ReadMetadata(f, buffer)
	for specifier := range strings.SplitSeq(strings.ReplaceAll(m.Python, " ", ""), ",") {
		if rest, found := strings.CutPrefix(specifier, ">=3."); found {
			minor, _, _ := strings.Cut(rest, ".")
			p.MinPython, _ = strconv.Atoi(minor) // 0 if it is no number
		}
	}
	for _, text := range m.Requires {
		if r, ok := ParseRequirement(text); ok {
			p.Requires = append(p.Requires, r)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot read %s", filepath.Base(path))
	}
	if m.Version == "" || !p.setName(m.Name, m.Version) {
		return fmt.Errorf("%s has no valid name and version", filepath.Base(path))
	}
	return nil
}

// readOrigin reads direct_url.json. Its errors never quote the file, which may contain credentials.
func (p *Package) readOrigin() error {
	text, err := readSmall(filepath.Join(p.record, "direct_url.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	p.Origin = Direct
	var direct struct {
		URL          string `json:"url"`
		Subdirectory string `json:"subdirectory"`
		Dir          *struct {
			Editable bool `json:"editable"`
		} `json:"dir_info"`
		VCS *struct{} `json:"vcs_info"`
	}
	if err != nil || json.Unmarshal([]byte(text), &direct) != nil || direct.URL == "" {
		return errors.New("cannot read direct_url.json")
	}
	if dir := pathOf(direct.URL); dir != "" && (direct.Dir != nil || direct.VCS != nil) {
		p.Dir = filepath.Join(dir, direct.Subdirectory)
		if direct.Dir != nil && direct.Dir.Editable {
			p.Origin = Editable
		}
	}
	return nil
}

// pathOf returns the path in a file URL, or "".
func pathOf(address string) string {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme != "file":
		return ""
	case u.Host != "" && u.Host != "localhost": // a Windows share
		return "//" + u.Host + u.Path
	case len(u.Path) > 2 && u.Path[2] == ':': // file:///C:/project
		return u.Path[1:]
	}
	return u.Path
}

func (p *Package) readModules(info string) {
	text, _ := readSmall(filepath.Join(info, "top_level.txt")) // the file is optional
	p.Modules = strings.Fields(text)
}

// readEggLink reads the record of setup.py develop, which older pip uses for editable installs. Its
// first line is the directory with the egg-info, and its second the path from there to setup.py.
func (p *Package) readEggLink(buffer []byte) {
	text, _ := readSmall(p.record) // reported below
	source, up, _ := strings.Cut(text, "\n")
	source = strings.TrimSpace(source)
	if !filepath.IsAbs(source) {
		p.Origin = Direct
		p.damage = errors.New("it names no directory")
		return
	}
	p.Origin = Editable
	p.Dir = filepath.Join(source, strings.TrimSpace(up))
	entries, _ := os.ReadDir(source) // callers report a missing source
	for _, entry := range entries {
		if packagelist.Normalize(entry.Name()) == p.Name+"-egg-info" {
			p.readEggInfo(filepath.Join(source, entry.Name()), buffer)
		}
	}
}

// readEggInfo reads the metadata that setuptools writes.
func (p *Package) readEggInfo(info string, buffer []byte) {
	if isRegular(info) { // distutils writes only the headers
		p.damage = p.readHeaders(info, buffer)
		return
	}
	p.damage = p.readHeaders(filepath.Join(info, "PKG-INFO"), buffer)
	p.readModules(info)
	if len(p.Requires) > 0 {
		return
	}
	text, _ := readSmall(filepath.Join(info, "requires.txt")) // absent without requirements
	var extra, marker string
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "[") { // [extra:marker]
			extra, marker, _ = strings.Cut(strings.Trim(line, "[]\r\n"), ":")
		} else if r, ok := ParseRequirement(line); ok {
			r.Under = Names(extra)
			condition, _ := ParseRequirement(r.Name + ";" + marker)
			r.Conditional, r.ByPlatform = marker != "", condition.ByPlatform
			p.Requires = append(p.Requires, r)
		}
	}
}

// openRegular refuses a pipe, for which rc would wait forever.
func openRegular(path string) (*os.File, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", filepath.Base(path), fs.ErrNotExist)
	}
	if err != nil || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a readable file", filepath.Base(path))
	}
	return os.Open(path)
}

func readSmall(path string) (string, error) {
	f, err := openRegular(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // it was only read
	data, err := io.ReadAll(io.LimitReader(f, maxRead))
	return string(data), err
}
