package job

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/envfile"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/internal/files/worktree"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// origin records the local paths from which a job or array was submitted. It is stored in the
// user's cache, because the cluster does not know these paths and later commands may run in another
// directory. It never contains secret values.
type origin struct {
	Sync    string                `json:"sync,omitempty"`    // absolute
	Secrets map[string]secretFile `json:"secrets,omitempty"` // by name
	// Dir is the working directory of a submit without Sync whose job has results.
	Dir string `json:"dir,omitempty"`
	// At is the time of the submit by the clock of this machine; zero for an rc of 0.5.0 or earlier.
	At time.Time `json:"at,omitzero"`
	// Request is the request ID of the submission.
	Request string `json:"request,omitempty"`
	// Mirror: Sync was sent with --mirror. Below feature level 7, a cluster does not record that.
	Mirror bool `json:"mirror,omitempty"`
	// LocalPackages is set if the job was submitted with --local-packages. GotPackages is set if
	// its uploaded files actually include a package list.
	LocalPackages bool `json:"local_packages,omitempty"`
	GotPackages   bool `json:"got_packages,omitempty"`
	// DeclinedPackages is set if the user turned local packages off explicitly.
	DeclinedPackages bool `json:"declined_packages,omitempty"`
	// Volumes were the defaults in .rc.yaml when Sync was sent, whether or not the job used them.
	Volumes []string `json:"volumes,omitempty"`
	// Sources are those of the job's declared volumes.
	Sources volumeentry.Sources `json:"sources,omitempty"`
	// Checkout and Inode identify Sync after a rename, if it has a checkout ID.
	Checkout string `json:"checkout,omitempty"`
	Inode    uint64 `json:"inode,omitempty"`
}

// Place is where and when a job was submitted. It is the zero value if that was on another machine.
type Place struct {
	// Dir corresponds to the top of the job's directory. It is absolute, or "" if it no longer exists.
	Dir       string
	Submitted time.Time // by the clock of this machine
	Mirror    bool
}

// PlaceOf returns the place of a job, or of its array or service.
func PlaceOf(j *wire.Job) Place { return originOf(j).place(j) }

// OwnPlaceOf is like PlaceOf, but ignores where the job's service was set.
func OwnPlaceOf(j *wire.Job) Place { return readOrigin(ownOriginPath(j)).place(j) }

func (o origin) place(j *wire.Job) Place {
	p := Place{Dir: cmp.Or(o.Sync, o.Dir), Submitted: o.At, Mirror: o.Mirror || j.Mirror != nil}
	if p.Dir != "" && p.Submitted.IsZero() {
		p.Submitted = j.SubmittedAt
	}
	if info, err := os.Stat(p.Dir); err != nil || !info.IsDir() {
		p.Dir = ""
	}
	if p.Dir == "" && p.Mirror {
		p.Dir = projectOf(j)
	}
	return p
}

// secretFile is the file with variables from which a secret was read.
type secretFile struct {
	Path string `json:"path"` // absolute, without links
	// Overrides is set if the file's value took precedence over an exported environment variable at
	// submission.
	Overrides bool `json:"overrides,omitempty"`
}

// originRetention is how long origins are stored. Unfetched results can be older. They are then
// fetched as on another machine, except that projectOf can still find the project of a --mirror job.
const originRetention = 90 * 24 * time.Hour

// originPath returns the cache file for a submission, or "". The timestamp distinguishes equal IDs
// from different clusters. Files are grouped by day so that whole directories can expire.
func originPath(id string, submitted time.Time) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	name := fmt.Sprintf("%s.%d", filepath.Base(id), submitted.UnixMilli())
	return filepath.Join(cache, "rc", "origins", submitted.UTC().Format(time.DateOnly), name)
}

// serviceOrigin returns the key of the origin that a service's jobs share, since each restart has a new ID.
func serviceOrigin(name string, files *wire.Bundle) (string, time.Time) {
	return name + "." + files.ID, time.UnixMilli(0)
}

// originOf returns the origin of a job, which is empty if this machine does not know it.
func originOf(j *wire.Job) origin {
	path := ownOriginPath(j)
	if j.Service != "" && j.Bundle != nil && !exists(path) {
		path = originPath(serviceOrigin(j.Service, j.Bundle))
	}
	return readOrigin(path)
}

// SyncedDir returns the local directory that was uploaded for a job, or "" if this machine does not
// know of one.
func SyncedDir(j *wire.Job) string { return originOf(j).Sync }

func ownOriginPath(j *wire.Job) string { return originPath(cmp.Or(j.Array, j.ID), j.SubmittedAt) }

func readOrigin(path string) (o origin) {
	data, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(data, &o) != nil {
		return origin{}
	}
	if dir := o.renamedTo(); dir != "" {
		o.moveTo(dir)
	}
	return o
}

// renamedTo returns the new path of the Sync directory if it has been renamed, or else "". It
// searches only the current directory and its parents.
func (o origin) renamedTo() string {
	if o.Checkout == "" {
		return ""
	}
	if localpath.Real(o.Sync) == o.Sync && worktree.Inode(o.Sync) == o.Inode {
		return ""
	}
	for dir := localpath.Real("."); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if !worktree.WasRenamed(o.Sync, o.Inode, dir) {
			continue
		}
		if id, _ := worktree.CheckoutID(dir); id == o.Checkout {
			return dir
		}
	}
	return ""
}

// moveTo replaces Sync with dir in all paths.
func (o *origin) moveTo(dir string) {
	moved := func(path string) string {
		if below, inside := localpath.Below(o.Sync, path); inside {
			return filepath.Join(dir, below)
		}
		return path
	}
	for name, from := range o.Sources {
		from.Checkout = moved(from.Checkout)
		o.Sources[name] = from
	}
	for name, file := range o.Secrets {
		file.Path = moved(file.Path)
		o.Secrets[name] = file
	}
	o.Sync = dir
}

// write stores an origin and deletes expired ones. It ignores errors: without an origin, the user
// only has to pass more flags to later commands.
func (o origin) write(id string, submitted time.Time) {
	path := originPath(id, submitted)
	empty := o.Sync+o.Dir == "" && len(o.Secrets) == 0
	if path == "" || empty {
		return
	}
	if exists(path) { // a request ID has returned an earlier job
		return
	}
	data, err := json.Marshal(o)
	if err != nil || os.MkdirAll(filepath.Dir(path), 0o700) != nil {
		return
	}
	_ = os.WriteFile(path, data, 0o600)
	removeExpired(filepath.Dir(filepath.Dir(path)), originRetention)
}

// recordOrigin runs after a submit.
func (r *Tracker) recordOrigin(o client.SubmitOptions) {
	secrets := o.Secrets
	r.origin = origin{Secrets: map[string]secretFile{}, At: time.Now(), Request: o.RequestID, Mirror: r.Mirror}
	r.origin.LocalPackages, r.origin.GotPackages = r.LocalPackages, r.sendsPackages()
	r.origin.DeclinedPackages = r.DeclinesPackages
	if r.again != nil {
		r.origin.Sync, r.origin.Dir, secrets = r.again.origin.Sync, r.again.origin.Dir, r.again.secrets
		r.origin.Volumes = r.again.origin.Volumes
		maps.Copy(r.origin.Secrets, r.again.reread)
	} else if r.Files == "" && usesResults(o) && !r.Elsewhere {
		r.origin.Dir = localpath.Real(".")
	}
	if r.Files != "" {
		r.origin.Sync = localpath.Real(r.Files)
		// Ignore errors, because the job may not have used .rc.yaml at all.
		defaults, _, _ := r.projectVolumes()
		r.origin.Volumes = volumeentry.Texts(defaults)
	}
	if r.origin.Sync != "" {
		r.origin.Checkout, _ = worktree.CheckoutID(r.origin.Sync) // only needed after a rename
		r.origin.Inode = worktree.Inode(r.origin.Sync)
	}
	r.origin.Sources = maps.Clone(r.VolumeSources)
	maps.DeleteFunc(r.origin.Sources, func(_ string, from volumeentry.Source) bool { return !from.Declared })
	for _, name := range secrets {
		if path := r.VariableFiles[name]; path != "" {
			_, exported := os.LookupEnv(name)
			r.origin.Secrets[name] = secretFile{Path: localpath.Real(path), Overrides: exported}
		}
	}
	if r.Service != nil && r.bundle != nil {
		_ = os.Remove(originPath(serviceOrigin(r.Service.Name, r.bundle))) // the same files may come from another checkout
		r.origin.write(serviceOrigin(r.Service.Name, r.bundle))
	}
	if r.Array != nil {
		r.origin.write(r.Array.ID, r.Array.SubmittedAt)
	} else if r.Job != nil {
		r.origin.write(r.Job.ID, r.Job.SubmittedAt)
	}
}

// pathWord is pathArgument, quoted for the user's shell.
func pathWord(path string) string { return textfmt.ShellWord(pathArgument(path)) }

// pathArgument returns a result of localpath.Real for a command: relative, if that is shorter.
func pathArgument(path string) string {
	if short, err := filepath.Rel(localpath.Real("."), path); err == nil && len(short) < len(path) {
		path = short
	}
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	return filepath.ToSlash(path)
}

// read returns the present value of a secret, or "".
func (f secretFile) read(name string) string {
	if info, err := os.Lstat(f.Path); err != nil || !info.Mode().IsRegular() { // a pipe would block
		return ""
	}
	file, err := envfile.Read(f.Path)
	if err != nil {
		return ""
	}
	return file.Variables[name]
}

// rereadSecret returns a secret of the earlier job from its file, or "". A variable that the user has exported
// since the submit has precedence.
func (r *Tracker) rereadSecret(a *Again, name string) string {
	file, known := a.origin.Secrets[name]
	_, exported := os.LookupEnv(name)
	environmentWins := exported && !file.Overrides
	if a.ProjectFile == nil || environmentWins {
		return ""
	}
	if !known && a.origin.Sync == "" {
		file.Path = a.ProjectFile(name)
	}
	value := file.read(name)
	if value != "" {
		a.reread[name] = file
		r.emit(CopyNote{Text: fmt.Sprintf("sending %s (secret) from %s", name, pathWord(file.Path))})
	}
	return value
}

// checkSameTree handles an rc again whose --sync is a subdirectory of the earlier one. It returns an error if
// the job would not find its files.
func (r *Tracker) checkSameTree(a *Again, earlier *wire.Job) error {
	dir := localpath.Real(r.Files)
	if dir == "" || dir == a.origin.Sync || a.Changes.Cwd != nil || earlier.Bundle == nil {
		return nil
	}
	top, isCwd := strings.CutSuffix(dir, filepath.FromSlash("/"+earlier.Cwd))
	if isCwd && !exists(filepath.Join(dir, earlier.Cwd)) {
		return &failure.Usage{Text: fmt.Sprintf("%s started in subdirectory %q, and %q contains only that part; use --sync %s to upload the whole project", a.ID, earlier.Cwd, r.Files, pathWord(top))}
	}
	if localpath.Within(dir, a.origin.Sync) {
		r.emit(Warning{Text: fmt.Sprintf("%q is only part of the directory synced for %s; to upload all of it, use --sync %s", r.Files, a.ID, pathWord(a.origin.Sync))})
	}
	return nil
}

// AddedBySubmission reports whether a job was submitted on this machine with a volume at a path
// that the project's defaults did not list.
func AddedBySubmission(j *wire.Job, mountPoint string) bool {
	o := originOf(j)
	for _, text := range o.Volumes {
		if strings.HasPrefix(text, mountPoint+"=") {
			return false
		}
	}
	return o.Sync != "" && !o.Sources[mountPoint].Declared
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return !errors.Is(err, fs.ErrNotExist)
}
