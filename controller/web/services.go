package web

import (
	"context"
	"html/template"
	"slices"

	"rcd/model"
	"rcd/wire"
)

const servicesOnOverview = 8

// servicePage shows one service.
type servicePage struct {
	Service *wire.Service
	URL     string        // for callers, or "" if only its path is known
	Waiting *wire.Waiting // why its job is queued, or nil
	// LastLines is the end of the output of a job that has not become ready, for the owner.
	LastLines template.HTML

	MayStart, MayStop, MayRemove bool
}

func (v *visit) services() (any, error) {
	v.title = "Services"
	return v.listServices(v.ctx)
}

func (v *visit) listServices(ctx context.Context) ([]wire.Service, error) {
	all, err := v.Services(ctx)
	for i := range all {
		v.noteOutage(&all[i])
	}
	return all, err
}

// noteOutage marks a ready service on a page that shows the last known state, because calls need a leader.
func (v *visit) noteOutage(s *wire.Service) {
	s.NoContact = s.NoContact || (v.stale && s.Is(model.ServiceReady))
}

// withoutContact returns the names of the services that cannot be called because of an outage.
func withoutContact(all []wire.Service) (names []string) {
	for _, s := range all {
		if s.NoContact {
			names = append(names, s.Name)
		}
	}
	return names
}

func (v *visit) service() (any, error) {
	s, err := v.Service(v.ctx, v.r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	v.title = s.Name
	v.noteOutage(s)
	owner := v.name == s.Owner && (v.admin() || v.me.Role == model.RoleClient.String())
	p := servicePage{Service: s, URL: v.addressOf(s)}
	if !v.stale {
		p.MayStart = owner && (s.Off() || s.Is(model.ServiceSleeping))
		p.MayRemove = owner || v.admin()
		p.MayStop = p.MayRemove && !s.Off()
	}
	if s.JobState == "" || s.Is(model.ServiceReady) {
		return p, nil
	}
	if view, err := v.JobView(v.ctx, s.Job); err == nil { // the page is useful without it
		p.Waiting = view.Waiting
		if owner && s.Crashed() {
			p.LastLines, _ = v.tail(&view.Job)
		}
	}
	return p, nil
}

// addressOf returns the address at which programs call a service, or "".
func (v *visit) addressOf(s *wire.Service) string {
	switch {
	case v.serviceURL != nil:
		return v.serviceURL(s)
	case usesHTTPS(v.r):
		return "https://" + v.r.Host + s.Path
	}
	return "http://" + v.r.Host + s.Path
}

// serviceClass returns the class for the state of a service.
func serviceClass(s *wire.Service) string {
	switch {
	case s.Is(model.ServiceFailed):
		return "bad"
	case s.Is(model.ServiceRestarting), s.Unready != "", s.NoContact:
		return "warn"
	case s.Is(model.ServiceReady):
		return "good"
	}
	return "plain"
}

// overviewServices returns the first services that are not stopped, and how many services it leaves out. It returns
// none after an error, because the overview is useful without them.
func (v *visit) overviewServices(ctx context.Context) (first []wire.Service, more int) {
	all, _ := v.listServices(ctx)
	total := len(all)
	all = slices.DeleteFunc(all, func(s wire.Service) bool { return s.Is(model.ServiceStopped) })
	first = all[:min(len(all), servicesOnOverview)]
	return first, total - len(first)
}

// isService reports whether a service has this name.
func (v *visit) isService(name string) bool {
	if model.CheckServiceName(name) != nil {
		return false
	}
	_, err := v.Service(v.ctx, name)
	return err == nil
}

func (v *visit) startService() (string, error) {
	name := v.r.PathValue("name")
	_, err := v.StartService(v.ctx, name, v.name)
	return pathOf("services", name), err
}

func (v *visit) stopService() (string, error) {
	name := v.r.PathValue("name")
	_, err := v.StopService(v.ctx, name, v.name)
	return pathOf("services", name), err
}

func (v *visit) removeService() (string, error) {
	err := v.RemoveService(v.ctx, v.r.PathValue("name"), v.name)
	if hasCode(err, wire.CodeNotFound) { // as after a double click
		err = nil
	}
	return "/services", err
}
