package controller

import (
	"context"
	"slices"
	"time"

	"rcd/controller/api"
	"rcd/controller/api/peer"
	"rcd/fsm"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// parts implements the interfaces that the packages under controller/internal require of a
// controller. It is a separate type so that Controller does not export these methods.
type parts struct{ c *Controller }

func (p parts) View() *fsm.View { return p.c.machine.View() }

func (p parts) Propose(ctx context.Context, body any) error {
	_, _, err := p.c.propose(ctx, body)
	return err
}

func (p parts) RaiseAlarm(code string, since time.Time, title, rest string) {
	p.c.alarms.raise(code, since, title, rest)
}

func (p parts) ClearAlarm(code string) { p.c.alarms.clear(code) }

func (p parts) Now() time.Time { return p.c.now(p.View()) }

func (p parts) Findings(ctx context.Context) (api.Findings, error) { return p.c.findings(ctx) }

func (p parts) Cluster() (id string, generation uint64) {
	self := p.c.identity.Self()
	if !slices.Contains(p.c.voters(), self.NodeID) {
		return "", 0
	}
	return self.ClusterID, self.Generation
}

func (p parts) Leader() api.Leader { return p.c.Leader() }

// Members returns the IDs of all controllers in the order in which to ask them for data.
// Tie-breakers (controllers that vote but avoid leading) come last.
func (p parts) Members() (ids []string) {
	var last []string
	for _, m := range p.c.node.Members() {
		if m.TieBreaker {
			last = append(last, m.ID)
		} else {
			ids = append(ids, m.ID)
		}
	}
	return append(ids, last...)
}

func (p parts) Attached(host string) bool { return p.c.hub.Attached(host) }

func (p parts) OutputLength(row *model.Job) (int64, bool) {
	return p.c.hub.OutputLength(row.Host, model.JobRef{Job: row.Number, Lease: row.Lease})
}

func (p parts) Furthest(job uint64, limit int64) int64 { return p.c.notify.furthest(job, limit) }

func (p parts) OpenSpool(ctx context.Context, row *model.Job, offset int64, follow bool) (relay.Conn, error) {
	return p.c.openSpool(ctx, row, offset, follow)
}

func (p parts) OpenAttempt(ctx context.Context, row *model.Job, host string, attempt uint32, offset int64) (relay.Conn, error) {
	return p.c.openOnHost(ctx, host, row.Submitter, offset, wire.StreamOpen{Job: row.ID(), Attempt: attempt})
}

func (p parts) OpenCopy(ctx context.Context, node string, want peer.CopyRequest) (relay.Conn, error) {
	return p.c.peerClient.Copy(ctx, node, want)
}

func (p parts) Spawn(f func(context.Context)) bool { return p.c.spawn(func() { f(p.c.life.ctx) }) }
