package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/internal/clock"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// Session runs the commands for one project and user.
type Session struct {
	Cluster   job.Cluster
	File      *project.VolumeFile
	Profile   string
	Submitter string
	// Note, Warn and Progress can be called concurrently.
	Note, Warn func(suggest.Message)
	Progress   func(filecopy.Progress)
	// Confirm returns nil if the user agrees to an action, such as "delete out".
	Confirm func(action string) error

	hosts []wire.Host
	store *volumestate.Store // nil until the state method is called
}

var (
	showHosts      = suggest.RC("See", "hosts")
	showVolumes    = suggest.RC("See", "volume", "list")
	showAllVolumes = suggest.RC("See", "volume", "list", "--all")
)

var (
	errUnreachable = suggest.Text("is unreachable; try again when it is back").With(showHosts).Err()
	errUnknownHost = suggest.Text("is not in the cluster").With(showHosts).Err()
)

// hostNotFound returns the error for a host that the user has named, but that is not in the cluster.
func hostNotFound(host string) error {
	m := suggest.Of(errUnknownHost)
	return failure.NotFound(fmt.Sprintf("host %q %s", host, m.Text), m.Steps...)
}

// asText adapts Session.Note or Session.Warn for code whose messages have no steps.
func asText(report func(suggest.Message)) func(string) {
	return func(line string) { report(suggest.Text(line)) }
}

func refuse(format string, args ...any) error { return refusal(suggest.Textf(format, args...)) }

func refusal(m suggest.Message) error {
	return failure.Refusal(failure.ExitFailed, "volume_refused", m)
}

func (s *Session) loadHosts(ctx context.Context) (err error) {
	s.hosts, err = s.Cluster.Client.Hosts(ctx)
	return err
}

// hostsOf returns the hosts that a volume lists, or else all hosts that can run jobs.
func (s *Session) hostsOf(v model.Volume) (names []string) {
	if len(v.Hosts) > 0 {
		return v.Hosts
	}
	for _, h := range s.hosts {
		if len(h.Devices) > 0 {
			names = append(names, h.Name)
		}
	}
	return names
}

// dirOf returns a volume's directory with {user} expanded.
func (s *Session) dirOf(ctx context.Context, v model.Volume) (string, error) {
	store, err := s.state(ctx)
	if err != nil {
		return "", err
	}
	return store.Expand(v).Dir, nil
}

// onHost runs an operation of package filecopy on a host. The operation must be safe to repeat.
func (s *Session) onHost(ctx context.Context, host string, operation func(io.ReadWriteCloser, filecopy.Options) error) error {
	at := slices.IndexFunc(s.hosts, func(h wire.Host) bool { return h.Name == host && len(h.Devices) > 0 })
	if at < 0 {
		return fmt.Errorf("host %q %w", host, errUnknownHost)
	}
	if s.hosts[at].State == wire.HostUnreachable {
		return fmt.Errorf("host %q %w", host, errUnreachable)
	}
	o := client.CopyOptions{DeviceID: s.hosts[at].Devices[0], Submitter: s.Submitter}
	o.Options = filecopy.Options{Silence: client.DefaultCopySilence, Note: asText(s.Note), Progress: s.Progress}
	_, _, err := client.ResumeCopy(ctx, o, func() (string, filecopy.Result, error) {
		opened, err := s.Cluster.Client.OpenCopy(ctx, o)
		if err != nil {
			return "", filecopy.Result{}, err
		}
		if err = operation(opened, o.Options); err != nil {
			err = opened.Explain(ctx, err)
		}
		return opened.JobID, filecopy.Result{}, err
	})
	switch {
	case err == nil:
		return nil
	case failure.HasCode(err, "host_silent"):
		return fmt.Errorf("host %q %w", host, errUnreachable)
	}
	return fmt.Errorf("%s: %w", host, err)
}

// hostPoll is how often a slow query checks whether its host is still reachable.
const hostPoll = 3 * time.Second

// whileReachable runs a query, and cancels it if the cluster reports that its host is unreachable.
// Otherwise, the query would wait minutes for a host that has lost power or its network. Such a
// long wait is worthwhile only for an upload.
func (s *Session) whileReachable(ctx context.Context, host string, query func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	isLost := func(h wire.Host) bool { return h.Name == host && h.State == wire.HostUnreachable }
	watcher.Go(func() {
		for clock.Sleep(ctx, hostPoll) == nil {
			if hosts, err := s.Cluster.Client.Hosts(ctx); err == nil && slices.ContainsFunc(hosts, isLost) {
				cancel(fmt.Errorf("host %q %w", host, errUnreachable))
			}
		}
	})
	err := query(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errUnreachable) {
		return cause
	}
	return err
}

func (s *Session) inspect(ctx context.Context, host, dir string, q filecopy.VolumeQuery) (status filecopy.VolumeStatus, err error) {
	err = s.whileReachable(ctx, host, func(ctx context.Context) error {
		return s.onHost(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) (err error) {
			status, err = filecopy.InspectVolume(ctx, conn, dir, q, o)
			return err
		})
	})
	return status, err
}

// localPath returns the absolute path on this machine for a path in the notation of model.Volume.
func (s *Session) localPath(name string) string { return volumeentry.LocalPath(s.File.Root, name) }

// shown returns such a path as the user would type it in the current directory.
func (s *Session) shown(name string) string {
	if relative, err := filepath.Rel(s.File.Here, s.localPath(name)); err == nil && !path.IsAbs(name) {
		name = filepath.ToSlash(relative)
	}
	if strings.HasPrefix(name, "-") {
		return "./" + name
	}
	return name
}

// command returns the argument list of an rc command, for suggest.Sequence.
func command(args ...string) []string { return append([]string{"rc"}, args...) }

// volumeCommand returns an rc volume command for a path, with the session's profile.
func (s *Session) volumeCommand(verb, name string, flags ...string) []string {
	return s.commandInProfile(s.Profile, verb, name, flags...)
}

// commandInProfile is like volumeCommand, for any profile.
func (s *Session) commandInProfile(profile, verb, name string, flags ...string) []string {
	words := []string{"volume", verb, s.shown(name)}
	if profile != "" {
		words = append(words, "--profile", profile)
	}
	return command(append(words, flags...)...)
}
