package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file tells the user how to continue without a host that stores their volumes. A job needs all
// volumes on one host, so the advice covers the whole checkout, not just the volume that was named.

// hostState returns a host's state, or "" if the host is not in the cluster.
func (s *Session) hostState(name string) wire.HostState {
	at := slices.IndexFunc(s.hosts, func(h wire.Host) bool { return h.Name == name && len(h.Devices) > 0 })
	if at < 0 {
		return ""
	}
	return s.hosts[at].State
}

func (s *Session) isHostLost(name string) bool {
	state := s.hostState(name)
	return state == "" || state == wire.HostUnreachable
}

func (s *Session) isHostDrained(name string) bool {
	state := s.hostState(name)
	return state == wire.HostDraining || state == wire.HostDrained
}

// isStuck reports whether a job is not running, and can start only on hosts that are drained,
// draining or unreachable. Advising the user to wait for such a job would not help.
func (s *Session) isStuck(u wire.VolumeUse) bool {
	acceptsJobs := func(host string) bool { return !s.isHostDrained(host) && s.hostState(host) != wire.HostUnreachable }
	return u.State != wire.UseRunning && len(u.Hosts) > 0 && !slices.ContainsFunc(u.Hosts, acceptsJobs)
}

// survivors returns the hosts that are still in the cluster and not unreachable.
func (s *Session) survivors(hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), s.isHostLost)
}

// isStranded reports whether every host of a volume is unreachable or no longer in the cluster.
func (s *Session) isStranded(v model.Volume) bool {
	return len(v.Hosts) > 0 && len(s.survivors(v.Hosts)) == 0
}

// recovery collects the commands that set up a checkout's volumes on another host. None of them
// deletes files.
type recovery struct {
	lost     []string // the hosts that are unreachable or not in the cluster
	replaced []string // quoted paths of the volumes to recreate from local files
	absent   []string // the replaced volumes that are read-only and have no local files

	// These are the suggested commands, in the order in which they must run. Lost volumes are
	// forgotten and the rest are relocated first, because rc refuses to create a volume that shares
	// no host with the checkout's other volumes.
	forget, relocate, create [][]string
}

// lostHostError returns an error that suggests the commands to set up the checkout's volumes on the
// host named by to, followed by any commands in the then argument. It returns err unchanged unless
// a lost host prevents the checkout's jobs from running on the new host.
func (s *Session) lostHostError(ctx context.Context, err error, to string, then ...[]string) error {
	volumes, _ := s.locate(ctx) // the caller has its own error to report
	var r recovery
	for _, v := range volumes {
		if !s.isHostLost(to) && !v.IsOn(to) && slices.ContainsFunc(v.Hosts, s.isHostLost) {
			s.planRecovery(ctx, &r, v, to)
		}
	}
	if len(r.lost) == 0 {
		return err
	}
	lost := strings.Join(slices.Compact(slices.Sorted(slices.Values(r.lost))), " and ")
	text := fmt.Sprintf("this checkout has volumes on %s, which rc cannot reach; try again when it is back", lost)
	if len(r.replaced) > 0 {
		text += fmt.Sprintf(", or create %s again from your local files, which may be older or incomplete", strings.Join(r.replaced, " and "))
	}
	if len(r.absent) > 0 {
		text += fmt.Sprintf("; first restore %s on this machine", strings.Join(r.absent, " and "))
	}
	commands := slices.Concat(r.forget, r.relocate, r.create, then)
	return refusal(suggest.Text(text).With(suggest.Sequence("Continue on "+to, commands...)))
}

// planRecovery adds to r the commands that make v available on the host named by to.
func (s *Session) planRecovery(ctx context.Context, r *recovery, v located, to string) {
	profile := s.File.SourceOf(v.entry).Profile
	hosts := append(s.survivors(v.Hosts), to)
	add := func(flags ...string) []string { return s.commandInProfile(profile, "add", v.Path, flags...) }
	on := strings.Join(hosts, ",")
	r.lost = append(r.lost, slices.DeleteFunc(slices.Clone(v.Hosts), func(host string) bool { return !s.isHostLost(host) })...)
	switch {
	case !job.IsOwnDir(v.entry.Dir):
		r.relocate = append(r.relocate, add("--on", on, "--dir", v.entry.Dir))
		return
	case len(hosts) > 1 || s.mover().trace(ctx, to, v.Dir, "").Exists: // a second copy, or a shared home
		r.relocate = append(r.relocate, add("--on", on))
		return
	}
	name := fmt.Sprintf("%q", s.shown(v.Path))
	r.replaced = append(r.replaced, name)
	if v.Mode == model.VolumeReadOnly && !s.hasLocalDir(v.Path) {
		r.absent = append(r.absent, name)
	}
	r.create = append(r.create, add("--on", on, "--no-results"))
	if v.declared {
		r.forget = append(r.forget, s.commandInProfile(profile, "remove", v.Path))
		return
	}
	// The entry names its directory in .rc.yaml. Remove that location, create the volume without
	// one, and only then write the new location to the file with --shared. The volume thus gets a
	// new directory name, to which the records of the lost volume do not apply.
	r.forget = append(r.forget, s.commandInProfile(profile, "remove", v.Path, "--yes"))
	r.create = append(r.create, add("--shared"))
}

// explainLostHost adds recovery commands to an rc volume add error about an unreachable host.
func (a *adder) explainLostHost(ctx context.Context, err error) error {
	targets := a.survivors(a.On)
	if !errors.Is(err, errUnreachable) || len(targets) == 0 {
		return err
	}
	return a.lostHostError(ctx, err, targets[0])
}

// checkOnApplies validates --on for rc volume add without a path. In that form, --on only chooses
// the hosts for new volumes, so it must not name a host that an existing volume is not on.
func (a *adder) checkOnApplies(ctx context.Context) error {
	at := slices.IndexFunc(a.On, func(host string) bool { return !a.listed.IsOn(host) })
	if at < 0 {
		return nil
	}
	to := a.On[at]
	step := suggest.Sequence("Name it", a.commandWith(func(*AddOptions) {}))
	if len(a.On) == 1 {
		step = suggest.RC("Move the volumes", "volume", "move", to)
	}
	err := refusal(suggest.Textf("volume %q is already on %s, and without a path, --on only applies to new volumes",
		a.shown(a.entry.Path), strings.Join(a.listed.Hosts, ", ")).With(step))
	return a.lostHostError(ctx, err, to)
}
