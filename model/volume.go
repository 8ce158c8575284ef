package model

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"rcd/internal/text/slashpath"
)

// Limits on the volumes of one job. They bound the size of its stored record and of its selector.
const (
	MaxVolumes     = 16
	MaxVolumeHosts = 64
	maxVolumePath  = 1024 // bytes
)

// VolumeUser is the placeholder for the submitter's name in Volume.Dir. Clients expand it with
// Volume.ForUser before they submit a job.
const VolumeUser = "{user}"

// VolumeMode is how a job uses a volume.
type VolumeMode string

// The modes of a volume.
const (
	VolumeReadWrite VolumeMode = ""
	VolumeReadOnly  VolumeMode = "ro"
	// VolumeOutputs is a writable volume for a job's output. Clients download its small files
	// automatically, and each member of a job array gets its own subdirectory.
	VolumeOutputs VolumeMode = "outputs"
)

// Volume is a directory on a host that is mounted into a job's project. rc never syncs or evicts
// it, and the cluster has no record of it apart from the jobs that use it.
type Volume struct {
	// Path is the mount point: a clean, slash-separated path, relative to the project's root. In a
	// job submitted with --mirror, it can also be absolute or begin with "../".
	Path string `json:"path" cbor:"1,keyasint"`
	// Hosts are the hosts that have Dir. If the list is empty, every host has it.
	Hosts []string `json:"hosts,omitempty" cbor:"2,keyasint,omitempty"`
	// Dir is the directory on the host: absolute, or relative to the home of the job's account.
	Dir  string     `json:"dir" cbor:"3,keyasint"`
	Mode VolumeMode `json:"mode,omitempty" cbor:"4,keyasint,omitempty"`
}

// ParseVolume parses and validates PATH=[HOST,...:]DIR[:ro|:outputs]. It cleans both paths, and
// removes "~/" from the start of DIR.
func ParseVolume(text string) (Volume, error) {
	mountPoint, source, _ := strings.Cut(text, "=")
	v := Volume{Path: path.Clean(mountPoint)}
	for _, mode := range []VolumeMode{VolumeReadOnly, VolumeOutputs} {
		if rest, found := strings.CutSuffix(source, ":"+string(mode)); found {
			source, v.Mode = rest, mode
			break
		}
	}
	if hosts, dir, found := strings.Cut(source, ":"); found && !strings.Contains(hosts, "/") {
		v.Hosts, source = strings.Split(hosts, ","), dir
	}
	if mountPoint == "" || source == "" || strings.Contains(source, ":") {
		return Volume{}, fmt.Errorf("invalid volume %q; use PATH=[HOST,...:]DIR[:ro|:outputs], such as data=box:/data/imagenet:ro", text)
	}
	if source == "~" || strings.HasPrefix(source, "~/") {
		source = "." + source[1:]
	}
	v.Dir = path.Clean(source)
	return v, v.Validate()
}

// String returns the volume in the syntax of ParseVolume.
func (v Volume) String() string {
	text := v.Path + "=" + v.Location()
	if v.Mode != VolumeReadWrite {
		text += ":" + string(v.Mode)
	}
	return text
}

// Location returns the hosts and the directory, as in "box,box2:/data".
func (v Volume) Location() string {
	dir := v.Dir
	if dir == "~" || strings.HasPrefix(dir, "~/") {
		dir = "./" + dir // a directory named ~ would be read as the home
	}
	if len(v.Hosts) == 0 {
		return dir
	}
	if mode := VolumeMode(dir); mode == VolumeReadOnly || mode == VolumeOutputs {
		dir = "./" + dir // "box:outputs" would be read as a directory and a mode
	}
	return strings.Join(v.Hosts, ",") + ":" + dir
}

// ForUser returns the volume with VolumeUser expanded. The name is percent-encoded where necessary,
// so that it is always one path element, and different users get different directories.
func (v Volume) ForUser(name string) Volume {
	var element strings.Builder
	for i, c := range []byte(name) {
		alphanumeric := c < utf8.RuneSelf && (unicode.IsLetter(rune(c)) || unicode.IsDigit(rune(c)))
		punctuation := i > 0 && strings.IndexByte("._-@+", c) >= 0
		if alphanumeric || punctuation {
			element.WriteByte(c)
		} else {
			fmt.Fprintf(&element, "%%%02X", c)
		}
	}
	v.Dir = path.Clean(strings.ReplaceAll(v.Dir, VolumeUser, element.String()))
	return v
}

// InProject reports whether the mount point is below the project's root.
func (v Volume) InProject() bool { return fs.ValidPath(v.Path) }

// Contains reports whether name is the volume's mount point or a path below it. name must be clean,
// and written like Path, which is normally relative to the project's root.
func (v Volume) Contains(name string) bool { return slashpath.Within(name, v.Path) }

// IsOn reports whether a host has the volume.
func (v Volume) IsOn(host string) bool { return len(v.Hosts) == 0 || slices.Contains(v.Hosts, host) }

// Validate returns an error for the submitter if no job can have this volume.
func (v Volume) Validate() error {
	switch {
	case !isVolumePath(v.Path) || strings.ContainsAny(v.Path, `=\`):
		return fmt.Errorf(`invalid volume path %.100q; use a clean path of at most %d bytes, without "=" or "\"`, v.Path, maxVolumePath)
	case v.Path == "." || v.Path == "/" || path.Base(v.Path) == "..":
		return fmt.Errorf("a volume at %q would hide the whole project; choose a subdirectory, such as data", v.Path)
	case slices.ContainsFunc(strings.Split(v.Path, "/"), isMetadataDir):
		return fmt.Errorf("a volume cannot be mounted at %q, because .git and .rc are reserved; choose another path", v.Path)
	case !isVolumePath(v.Dir) || strings.Contains(v.Dir, ":"):
		return fmt.Errorf(`invalid directory %.100q for volume %q; use a clean path of at most %d bytes, without ":"`, v.Dir, v.Path, maxVolumePath)
	case v.Mode != VolumeReadWrite && v.Mode != VolumeReadOnly && v.Mode != VolumeOutputs:
		return fmt.Errorf("unknown mode %.100q for volume %q; use ro or outputs, or omit the mode", v.Mode, v.Path)
	case v.Mode == VolumeOutputs && !v.InProject():
		return fmt.Errorf("output volume %q is outside the project, where rc does not download files; use a plain volume, or a path inside the project", v.Path)
	case len(v.Hosts) > MaxVolumeHosts:
		return fmt.Errorf("volume %q lists more than %d hosts; omit the hosts, and choose them with a selector", v.Path, MaxVolumeHosts)
	}
	for i, host := range v.Hosts {
		if !isVolumeHost(host) || slices.Contains(v.Hosts[:i], host) {
			return fmt.Errorf("volume %q has the invalid or repeated host name %.100q; see: rc devices", v.Path, host)
		}
	}
	return nil
}

func isVolumePath(name string) bool {
	printable := utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
	return printable && len(name) <= maxVolumePath && name == path.Clean(name)
}

func isMetadataDir(name string) bool {
	return strings.EqualFold(name, ".git") || strings.EqualFold(name, ".rc")
}

// isVolumeHost reports whether a host name is safe to put into a selector.
func isVolumeHost(name string) bool {
	special := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune("=!<>(),:/", r) }
	return name != "" && len(name) <= MaxNameBytes && !strings.ContainsFunc(name, special)
}

// Volumes are the volumes of one job. Job records share the slice, so it is never modified.
type Volumes []Volume

// Hosts returns the sorted hosts that have all the volumes. If no volume lists any hosts,
// restricted is false and every host qualifies.
func (all Volumes) Hosts() (hosts []string, restricted bool) {
	for _, v := range all {
		if !restricted && len(v.Hosts) > 0 {
			hosts, restricted = slices.Sorted(slices.Values(v.Hosts)), true
		}
		hosts = slices.DeleteFunc(hosts, func(host string) bool { return !v.IsOn(host) })
	}
	return hosts, restricted
}

// At returns the volume that is mounted at or above the path name. name must be clean, and written
// like Volume.Path, which is normally relative to the project's root.
func (all Volumes) At(name string) (Volume, bool) {
	for _, v := range all {
		if v.Contains(name) {
			return v, true
		}
	}
	return Volume{}, false
}

// HasOutputs reports whether any volume has the mode VolumeOutputs, whose small files clients
// download.
func (all Volumes) HasOutputs() bool {
	return slices.ContainsFunc(all, func(v Volume) bool { return v.Mode == VolumeOutputs })
}

// Bytes estimates the memory that the volumes occupy.
func (all Volumes) Bytes() int {
	const structBytes, stringBytes = 72, 16 // on 64-bit systems
	n := 0
	for _, v := range all {
		n += structBytes + len(v.Path) + len(v.Dir)
		for _, host := range v.Hosts {
			n += stringBytes + len(host)
		}
	}
	return n
}

// Validate returns an error for the submitter if one job cannot have all these volumes.
func (all Volumes) Validate() error {
	if len(all) > MaxVolumes {
		return fmt.Errorf("a job can have at most %d volumes; mount a common parent directory instead", MaxVolumes)
	}
	for i, v := range all {
		if err := v.Validate(); err != nil {
			return err
		}
		for _, earlier := range all[:i] {
			if earlier.Contains(v.Path) || v.Contains(earlier.Path) {
				return fmt.Errorf("volumes %q and %q overlap; remove one of them", earlier.Path, v.Path)
			}
		}
		if hosts, restricted := all[:i+1].Hosts(); restricted && len(hosts) == 0 {
			others, _ := all[:i].Hosts()
			return fmt.Errorf("no host has all the volumes: %q is on %s, but the others are on %s; to put them on one host, run: rc volume move %s",
				v.Path, strings.Join(v.Hosts, ", "), strings.Join(others, ", "), v.Hosts[0])
		}
	}
	return nil
}

// MemberSubdir returns the subdirectory of an output volume that a new array member writes to
// (JobSpec.VolumeSubdir), such as "a-12/j-13".
func MemberSubdir(array, job uint64) string { return ArrayID(array) + "/" + JobID(job) }

func isMemberSubdir(dir string) bool {
	array, job, _ := strings.Cut(dir, "/")
	_, isArray := parseID(array, "a-")
	_, isJob := ParseJobID(job)
	return isArray && isJob
}

func (s *JobSpec) checkVolumes() error {
	if s.VolumeSubdir != "" && !isMemberSubdir(s.VolumeSubdir) {
		return fmt.Errorf("invalid volume subdirectory %.100q; use that of an array member, such as a-12/j-13", s.VolumeSubdir)
	}
	if len(s.Volumes) == 0 {
		return nil
	}
	if err := s.Volumes.Validate(); err != nil {
		return err
	}
	if s.Bundle == nil && !s.Files {
		return errors.New("volumes are mounted into a project; add --mirror or --sync")
	}
	for _, v := range s.Volumes {
		if !v.InProject() && s.Mirror == nil {
			return fmt.Errorf("volume %q is outside the project, which requires --mirror; add that, or choose a path inside the project", v.Path)
		}
	}
	for _, name := range s.Results {
		if v, found := s.Volumes.At(name); found {
			return fmt.Errorf("--results does not cover %q, which is in volume %q and stays on its host; omit that path", name, v.Path)
		}
	}
	return nil
}

// selectorTerm returns the term that restricts a selector to the hosts of the volumes, with a
// leading comma. It returns "" if every host qualifies.
func (all Volumes) selectorTerm() string {
	hosts, restricted := all.Hosts()
	if !restricted {
		return ""
	}
	return "," + HostLabel + " in (" + strings.Join(hosts, ",") + ")"
}
