package debug

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/wire"
)

// journalEntries is the most that a controller returns at once.
const journalEntries = 1000

// Options configure Collect.
type Options struct {
	// Client reaches the controllers. Stale is a client with client.Options.Stale, for the lease table.
	Client, Stale *client.Client
	Version       ClientVersion
	// Seconds is the length of the CPU profiles; 0: none.
	Seconds int
	// Progress receives messages for the user. Calls are not concurrent.
	Progress func(format string, args ...any)
}

// ClientVersion is the version of rc.
type ClientVersion struct {
	Version  string `json:"version"`
	Revision string `json:"revision"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// Missing names files that the archive lacks for the same reason.
type Missing struct {
	Controller string   `json:"controller,omitempty"` // omitted for files about the whole cluster
	Files      []string `json:"files"`
	Reason     string   `json:"reason"`
}

// Report is what Collect has gathered.
type Report struct {
	Missing []Missing // never nil

	mu    sync.Mutex // guards the files and Missing during Collect
	files map[string][]byte
}

// part is one file of the archive.
type part struct {
	name string
	read func() ([]byte, error)
}

// Collect requests all parts, from all controllers at once. It returns when each has arrived or failed.
func Collect(ctx context.Context, o Options) *Report {
	r := &Report{Missing: []Missing{}, files: map[string][]byte{}}
	peers, err := o.Client.RaftPeers(ctx, "")
	var ids []string
	for i, p := range peers {
		ids, peers[i].Alarms = append(ids, p.ID), redactAlarms(p.Alarms)
		if p.Overload != nil {
			p.Overload.Users = nil
		}
	}
	if err != nil { // a controller outside a cluster still reports why
		if status, err := o.Client.RaftStatus(ctx, ""); err == nil {
			ids = []string{status.Node}
		}
	}
	o.Progress("collecting from %s", cmp.Or(strings.Join(ids, ", "), "the cluster"))
	if o.Seconds > 0 {
		o.Progress("recording CPU profiles for %d s", o.Seconds)
	}
	var all sync.WaitGroup
	all.Go(func() {
		r.add("", append(o.clusterParts(ctx), part{"peers.json", func() ([]byte, error) { return encode(peers, err) }}))
	})
	for _, id := range ids {
		all.Go(func() {
			r.add(id, o.controllerParts(ctx, id))
		})
	}
	all.Wait()
	slices.SortStableFunc(r.Missing, func(a, b Missing) int { return cmp.Compare(a.Controller, b.Controller) })
	return r
}

// hostVersion is what the archive has of a host.
type hostVersion struct {
	Name    string         `json:"name"`
	State   wire.HostState `json:"state"`
	Version string         `json:"version"`
}

func (o Options) clusterParts(ctx context.Context) []part {
	return []part{
		{"versions/rc.json", func() ([]byte, error) { return encode(o.Version, nil) }},
		{"versions/controllers.json", func() ([]byte, error) { return encode(o.Stale.Members(ctx)) }},
		{"versions/hosts.json", func() ([]byte, error) {
			hosts, err := o.Stale.Hosts(ctx)
			versions := []hostVersion{}
			for _, h := range hosts {
				versions = append(versions, hostVersion{h.Name, h.State, h.Version})
			}
			return encode(versions, err)
		}},
		{"settings.json", func() ([]byte, error) { return encode(o.Stale.Settings(ctx)) }},
	}
}

func (o Options) controllerParts(ctx context.Context, id string) []part {
	profile := func(kind wire.Profile) func() ([]byte, error) {
		return func() ([]byte, error) { return o.Client.Profile(ctx, id, kind, o.Seconds) }
	}
	parts := []part{
		{"status.json", func() ([]byte, error) {
			s, err := o.Client.Status(ctx, id)
			if err != nil {
				return nil, err
			}
			redactStatus(s)
			return encode(s, nil)
		}},
		{"raft.json", func() ([]byte, error) {
			s, err := o.Client.RaftStatus(ctx, id)
			if err != nil {
				return nil, err
			}
			s.Alarms = redactAlarms(s.Alarms)
			return encode(s, nil)
		}},
		{"journal.json", func() ([]byte, error) {
			log, err := o.Client.RaftLog(ctx, id, client.LogOptions{N: journalEntries, Newest: true, NoRoutine: true})
			if err != nil {
				return nil, err
			}
			redactLog(log)
			return encode(log, nil)
		}},
		{"goroutines.txt", profile(wire.ProfileGoroutines)},
		{"heap.pprof", profile(wire.ProfileHeap)},
	}
	if o.Seconds > 0 {
		parts = append(parts, part{"cpu.pprof", profile(wire.ProfileCPU)})
	}
	return parts
}

// encode returns a value as JSON, or the error with which it was requested.
func encode[T any](value T, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	data, err := json.MarshalIndent(value, "", "  ")
	return append(data, '\n'), err
}

// add reads the parts of a controller, or with "" those of the cluster, all at once.
func (r *Report) add(controller string, parts []part) {
	data, errs := make([][]byte, len(parts)), make([]error, len(parts))
	var reading sync.WaitGroup
	for i, p := range parts {
		reading.Go(func() { data[i], errs[i] = p.read() })
	}
	reading.Wait()
	dir := ""
	if controller != "" {
		dir = "controllers/" + url.PathEscape(controller) + "/"
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, p := range parts {
		if errs[i] == nil {
			r.files[dir+p.name] = data[i]
			continue
		}
		reason := reasonOf(errs[i])
		at := slices.IndexFunc(r.Missing, func(m Missing) bool { return m.Controller == controller && m.Reason == reason })
		if at < 0 {
			at = len(r.Missing)
			r.Missing = append(r.Missing, Missing{Controller: controller, Reason: reason})
		}
		r.Missing[at].Files = append(r.Missing[at].Files, p.name)
	}
}

// reasonOf returns the cause of an error without the time that the request took, so that equal causes have
// equal texts.
func reasonOf(err error) string {
	if outage, ok := errors.AsType[*client.OutageError](err); ok && len(outage.Failures) == 1 {
		err = outage.Failures[0].Err
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	return err.Error()
}

// Names returns the sorted paths of the files that were collected.
func (r *Report) Names() []string { return slices.Sorted(maps.Keys(r.files)) }

// Archive returns the files and missing.json in the directory rc-debug of a tar file, compressed with gzip.
func (r *Report) Archive(now time.Time) ([]byte, error) {
	files := maps.Clone(r.files)
	var err error
	if files["missing.json"], err = encode(r.Missing, nil); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	zip := gzip.NewWriter(&out)
	archive := tar.NewWriter(zip)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		header := &tar.Header{Name: "rc-debug/" + name, Mode: 0o600, Size: int64(len(files[name])), ModTime: now.Truncate(time.Second)}
		if err := archive.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := archive.Write(files[name]); err != nil {
			return nil, err
		}
	}
	err = errors.Join(archive.Close(), zip.Close())
	return out.Bytes(), err
}
