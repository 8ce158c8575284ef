package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/version"
	"rcd/model"
	"rcd/wire"
)

func (s *server) groupRoutes() []route {
	return []route{
		{
			pattern: "GET /v1/groups", role: model.RoleViewer, show: (*view).listGroups,
			summary: "List the groups by name, with their members, their hosts, and any jobs that non-members still run there.",
			query:   staleParams, response: []wire.Group{},
		}, {
			pattern: "PATCH /v1/groups/{id}", role: model.RoleAdmin, write: change(s.setGroup), large: true,
			summary: "Create a group with this name, or change the fields in the body. No running job is stopped.",
			request: wire.GroupRequest{}, response: wire.Group{},
			codes: []command.Code{command.HostOfGroup, command.LimitExceeded, command.FeatureRefused},
		}, {
			pattern: "DELETE /v1/groups/{id}", role: model.RoleAdmin, write: s.removeGroup,
			summary:  "Remove a group. Its hosts become available to everyone.",
			response: wire.GroupRemoved{}, codes: []command.Code{wire.CodeNotFound, command.FeatureRefused},
		},
	}
}

// viewWithGroups returns the current cluster state, or an error naming feature if the controllers
// are not all new enough to support groups and hard limits on a user's GPUs.
func (s *server) viewWithGroups(ctx context.Context, feature string) (*view, error) {
	return s.viewAtLevel(ctx, command.LevelGroups, feature)
}

// viewAtLevel returns the current cluster state. If the cluster's feature level, which rises only
// once all controllers support it, is below level, it returns an error that names the unavailable
// feature.
func (s *server) viewAtLevel(ctx context.Context, level uint32, feature string) (*view, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	if v.FeatureLevel() < level {
		return nil, refuse(string(command.FeatureRefused), "%s need %s and the cluster has %d; %s",
			feature, version.OfLevel(level), v.FeatureLevel(), cmp.Or(s.heldLevel(ctx), "upgrade all controllers")).with(steps.ShowVersions)
	}
	return v, nil
}

// setGroup creates or changes a group (a team that owns hosts), and responds with the updated
// group.
func (s *server) setGroup(ctx context.Context, c *call, in wire.GroupRequest) (any, error) {
	if !slices.Contains([]wire.Guests{"", wire.GuestsPreemptible, wire.GuestsNone}, in.Guests) {
		return nil, badRequest("guests is %q; use %s or %s", logtext.OneLine(string(in.Guests), logtext.MaxShownText), wire.GuestsPreemptible, wire.GuestsNone)
	}
	body := &command.GroupSet{Name: c.target, SetGuests: in.Guests != "", NoGuests: in.Guests == wire.GuestsNone}
	if in.Members != nil {
		body.SetMembers, body.Members = true, *in.Members
	}
	if in.Hosts != nil {
		body.SetHosts, body.Hosts = true, *in.Hosts
	}
	if in.Claim != nil {
		body.SetClaim, body.Claim, body.Issuer = true, *in.Claim, in.Issuer
	} else if in.Issuer != "" {
		return nil, badRequest("an issuer needs a claim; add it, such as groups=vision")
	}
	body.Add, body.Remove = *cmp.Or(in.Add, new([]string)), *cmp.Or(in.Remove, new([]string))
	level, feature := uint32(command.LevelGroups), "groups"
	if body.SetClaim || len(body.Add)+len(body.Remove) > 0 {
		level, feature = command.LevelSignIn, "claims and individual membership changes"
	}
	if _, err := s.viewAtLevel(ctx, level, feature); err != nil {
		return nil, err
	}
	if _, err := s.propose(ctx, c, body); err != nil {
		return nil, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // a local read already sees the change
	if err != nil {
		return nil, err
	}
	// Another request may already have removed the group.
	return v.groupView(cmp.Or(v.Group(c.target), &model.Group{Name: c.target}), v.submitters(c.who)), nil
}

func (s *server) removeGroup(ctx context.Context, c *call) (any, error) {
	before, err := s.viewWithGroups(ctx, "groups")
	if err != nil {
		return nil, err
	}
	out := wire.GroupRemoved{Removed: c.target}
	if g := before.Group(c.target); g != nil {
		out.Hosts = g.Hosts
	}
	_, err = s.propose(ctx, c, &command.GroupRemove{Name: c.target})
	return out, err
}

func (v *view) listGroups(_ *http.Request, who auth.Identity) (any, error) {
	out := []wire.Group{}
	submitters := v.submitters(who)
	for _, g := range v.Groups() {
		out = append(out, v.groupView(g, submitters))
	}
	return out, nil
}

// submitters returns the set of users who can submit jobs, because they have a token or join code
// or can sign in. It returns nil unless the caller is an administrator, since others cannot list
// tokens.
func (v *view) submitters(who auth.Identity) map[string]bool {
	if who.Role != model.RoleAdmin {
		return nil
	}
	names := map[string]bool{who.Name: true} // an administrator on a controller's own machine has no token
	for _, t := range v.Tokens() {
		if t.Role == model.RoleClient || t.Role == model.RoleAdmin {
			names[t.Name] = true
		}
	}
	for _, p := range v.People() {
		names[p.Name] = names[p.Name] || !p.Blocked
	}
	return names
}

// groupView converts a group to its API form. submitters is the set of users who can submit jobs.
// Members outside that set are listed in WithoutToken, unless the set is nil.
func (v *view) groupView(g *model.Group, submitters map[string]bool) wire.Group {
	out := wire.Group{Name: g.Name, Members: append([]string{}, g.Members...), Hosts: append([]string{}, g.Hosts...), Guests: wire.GuestsOf(g.NoGuests)}
	out.Issuer, out.Claim, out.SignedIn = g.Issuer, g.Claim, g.SignedIn
	for _, host := range g.Hosts {
		if v.Agent(host) == nil {
			out.NotJoined = append(out.NotJoined, host)
		}
	}
	for _, name := range g.Members {
		if submitters != nil && !submitters[name] {
			out.WithoutToken = append(out.WithoutToken, name)
		}
	}
	for _, j := range v.Foreign(g) {
		out.Foreign = append(out.Foreign, v.foreignJob(j))
	}
	return out
}

// groupName returns the name of the group that owns a host, or "".
func (v *view) groupName(host string) string {
	if g := v.GroupOf(host); g != nil {
		return g.Name
	}
	return ""
}

// accountOf returns the user name under which the caller would appear in a group's member list. It
// returns "" if the caller's token does not identify a user, since such a caller cannot be a
// member.
func accountOf(who auth.Identity) string {
	return (&model.Job{Identity: who.Scope, JobSpec: model.JobSpec{Submitter: who.Name}}).Account()
}

// isForeign reports whether a host belongs to a group that the caller is not a member of. It is
// always false for viewers, who cannot submit jobs.
func (v *view) isForeign(host string, who auth.Identity) bool {
	g := v.GroupOf(host)
	return g != nil && who.Role != model.RoleViewer && !g.Has(accountOf(who))
}

func (v *view) foreignJob(j *model.Job) wire.ForeignJob {
	out := wire.ForeignJob{ID: j.ID(), Kind: j.Kind.String(), Submitter: j.Submitter, Host: j.Host, Preemptible: j.Preemptible}
	if j.Serves != nil {
		out.Service, out.YieldAfterSeconds = j.Serves.Service, j.Serves.YieldAfterMS/1000
	}
	if j.MaxRuntimeS > 0 {
		out.EndsBy = optionalTime(cmp.Or(j.StartedAtMS, v.now.UnixMilli()) + j.MaxRuntimeS*1000)
	}
	return out
}
